//! Runs the tasks that only the leader of a cluster has, as long as this node leads.

use super::{Home, HomeError, ignore_lost_leadership};
use crate::{chain::Chain, measure::OwnProfiles, peer_info_cache::PeerInfoCache};
use cluster::{Cluster, Leading};
use futures::StreamExt;
use identity::PublicKey;
use protocol::{Height, Profile, port::PeerEvent};
use std::collections::{BTreeMap, BTreeSet, btree_map::Entry};
use tokio::{
    sync::watch,
    task::{AbortHandle, JoinSet},
};
use work::{Input, Work};

/// How long the former leader may take to answer before it counts as gone.
const FORMER_LEADER_MS: u64 = 1_000;

impl Home {
    /// Starts the leader's tasks when this node is elected, and stops them when another member is.
    pub(super) async fn run_leader_tasks(
        self,
        own_profiles: OwnProfiles,
        peer_info: PeerInfoCache,
    ) -> Result<(), HomeError> {
        let mut leads = self.cluster.watch_leadership();
        let mut leader_tasks: Option<(u64, JoinSet<Result<(), HomeError>>)> = None;
        // The last leader that this node knows of.
        let mut former_leader = None;
        loop {
            match (leads.now(), &leader_tasks) {
                (Leading::Yes(term), Some((since, _))) if term == *since => {}
                (Leading::Yes(term), _) => {
                    leader_tasks = Some((
                        term,
                        self.start_leader_tasks(former_leader, &own_profiles, &peer_info),
                    ))
                }
                (Leading::No(leader), _) => {
                    leader_tasks = None;
                    former_leader = leader.or(former_leader);
                }
                (Leading::Ended, _) => return Ok(()),
            }
            let ended = async {
                match &mut leader_tasks {
                    Some((_, tasks)) => tasks.join_next().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                changed = leads.changed() => if !changed { return Ok(()) },
                Some(ended) = ended => {
                    ignore_lost_leadership(ended.map_err(super::resume_panic)?)?;
                    // The tasks start again if this node still leads.
                    leader_tasks = None;
                    self.clock.pause(super::LEADER_RETRY_MS).await;
                }
            }
        }
    }

    fn start_leader_tasks(
        &self,
        former_leader: Option<PublicKey>,
        own_profiles: &OwnProfiles,
        peer_info: &PeerInfoCache,
    ) -> JoinSet<Result<(), HomeError>> {
        let mut tasks = JoinSet::new();
        tasks.spawn(self.clone().watch_peers(former_leader));
        tasks.spawn(self.clone().watch_chain());
        tasks.spawn(watch_profiles(
            own_profiles.clone(),
            peer_info.clone(),
            self.chain.clone(),
            self.cluster.clone(),
        ));
        tasks.spawn(self.clone().fetch_missing_objects());
        tasks.spawn(self.clone().enable_heartbeats());
        tasks.spawn(self.clone().check_progress());
        tasks
    }

    /// Reports to `work` which admitted nodes connect and disconnect, also nodes that connected
    /// before their admission. A node counts as connected once it answers, because a connection can
    /// outlive its peer for seconds. If `former_leader` does not answer soon, this reports it as
    /// gone, so that `work` does not wait for its return.
    pub(super) async fn watch_peers(
        self,
        former_leader: Option<PublicKey>,
    ) -> Result<(), HomeError> {
        let (mut events, mut roster_changes) =
            (self.streams.events(), RosterWatcher::of(&self.chain));
        let mut reported: BTreeSet<PublicKey> = BTreeSet::new();
        let mut connecting: JoinSet<PublicKey> = JoinSet::new();
        let mut pending: BTreeMap<PublicKey, AbortHandle> = BTreeMap::new();
        let mut former_leader = former_leader.filter(|node| *node != self.key.public());
        let mut former_leader_timeout = self.clock.pause(FORMER_LEADER_MS);
        loop {
            let connected: Vec<PublicKey> = tokio::select! {
                Some(connected) = connecting.join_next() => {
                    let peer = match connected {
                        Ok(peer) => peer,
                        // The node disconnected meanwhile.
                        Err(ended) if ended.is_cancelled() => continue,
                        Err(ended) => return Err(super::resume_panic(ended)),
                    };
                    if pending.remove(&peer).is_some() {
                        reported.insert(peer);
                        self.cluster.propose(Input::Connected(peer)).await?;
                    }
                    continue;
                }
                () = &mut former_leader_timeout, if former_leader.is_some() => {
                    let gone = former_leader.take().filter(|node| !reported.contains(node));
                    if let Some(gone) = gone.filter(|_| self.cluster.read_local(Work::reads_heartbeats).0) {
                        tracing::info!(node = %gone.short(),
                            "the machine that led before does not answer");
                        self.cluster.propose(Input::Gone(gone)).await?;
                    }
                    continue;
                }
                event = events.next() => match event {
                    None => return Ok(()),
                    Some(PeerEvent::Up(peer)) => vec![peer],
                    Some(PeerEvent::Down(peer)) => {
                        if let Some(waiting) = pending.remove(&peer) {
                            waiting.abort();
                        }
                        if reported.remove(&peer) {
                            self.cluster.propose(Input::Disconnected(peer)).await?;
                        }
                        continue;
                    }
                },
                more = roster_changes.changed() => match more {
                    false => return Ok(()),
                    true => {
                        let peers = self.streams.peers().into_iter();
                        peers.filter(|peer| !reported.contains(peer)).collect()
                    }
                },
            };
            for peer in connected.into_iter().filter(|peer| self.chain.admits(peer)) {
                if let Entry::Vacant(entry) = pending.entry(peer) {
                    let home = self.clone();
                    entry.insert(connecting.spawn(async move {
                        home.wait_until_reachable(peer).await;
                        peer
                    }));
                }
            }
        }
    }
}

/// Reports to `work` what admitted nodes measured about themselves, this one included.
async fn watch_profiles(
    own: OwnProfiles,
    peers: PeerInfoCache,
    chain: Chain,
    cluster: Cluster<Work>,
) -> Result<(), HomeError> {
    let (mut own_profiles, mut peer_changes) = (own.watch(), peers.updates());
    let mut roster_changes = RosterWatcher::of(&chain);
    let mut reported: BTreeMap<PublicKey, Profile> = BTreeMap::new();
    loop {
        peer_changes.borrow_and_update();
        let mine = own_profiles.borrow_and_update().clone();
        let mine = mine.into_iter().map(|signed| (signed.by, (signed.payload, None)));
        let theirs = peers.profiles().into_iter().map(|(node, profile, rtt_ms)| {
            (node, (profile, Some(u32::try_from(rtt_ms).unwrap_or(u32::MAX))))
        });
        // This node's own profiles take precedence over those that peers sent.
        let mut known: BTreeMap<_, _> = theirs.collect();
        known.extend(mine);
        known.retain(|node, _| chain.admits(node));
        reported.retain(|node, _| known.contains_key(node));
        for (node, (profile, rtt_ms)) in known {
            if reported.get(&node) == Some(&profile) {
                continue;
            }
            reported.insert(node, profile.clone());
            let profile = Box::new(profile);
            cluster.propose(Input::Profile { node, profile, rtt_ms }).await?;
        }
        tokio::select! {
            changed = own_profiles.changed() => if changed.is_err() { return Ok(()) },
            changed = peer_changes.changed() => if changed.is_err() { return Ok(()) },
            more = roster_changes.changed() => if !more { return Ok(()) },
        }
    }
}

/// Waits for changes of the roster: the admitted owners and nodes.
struct RosterWatcher {
    chain: Chain,
    head: watch::Receiver<Height>,
    since: Height,
}

impl RosterWatcher {
    fn of(chain: &Chain) -> Self {
        let (head, since) = (chain.head(), chain.ledger().roster_since());
        Self { chain: chain.clone(), head, since }
    }

    /// Gives `false` when the chain has ended.
    async fn changed(&mut self) -> bool {
        while self.head.changed().await.is_ok() {
            let since = self.chain.ledger().roster_since();
            if since != self.since {
                self.since = since;
                return true;
            }
        }
        false
    }
}
