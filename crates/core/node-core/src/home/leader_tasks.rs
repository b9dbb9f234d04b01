//! Runs the tasks that only the leader of a cluster has, as long as this node leads.

use super::{Home, HomeError, ignore_lost_leadership};
use crate::{chain::Chain, measure::OwnProfiles, peer_info_cache::PeerInfoCache};
use cluster::{Cluster, Leading};
use identity::PublicKey;
use protocol::{Height, port::Presence};
use std::collections::BTreeMap;
use tokio::{sync::watch, task::JoinSet};
use work::{Input, Work};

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
            self.chain.set_leads_cluster(leader_tasks.is_some());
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
        tasks.spawn(self.clone().watch_peers(former_leader, peer_info.clone()));
        tasks.spawn(self.clone().watch_chain());
        tasks.spawn(watch_profiles(
            own_profiles.clone(),
            peer_info.clone(),
            self.chain.clone(),
            self.cluster.clone(),
        ));
        tasks.spawn(self.clone().fetch_missing_objects());
        tasks.spawn(self.clone().enable_heartbeats());
        tasks.spawn(self.clone().enable_wide_area());
        tasks.spawn(self.clone().check_progress());
        tasks.spawn(self.clone().continue_segments());
        tasks
    }
}

/// Reports to `work` what online nodes measured about themselves, this one included.
async fn watch_profiles(
    own: OwnProfiles,
    peers: PeerInfoCache,
    chain: Chain,
    cluster: Cluster<Work>,
) -> Result<(), HomeError> {
    let mut own_profiles = own.watch();
    let mut peer_changes = peers.updates();
    let mut roster_changes = RosterWatcher::of(&chain);
    loop {
        peer_changes.borrow_and_update();
        let mine = own_profiles.borrow_and_update().clone();
        let mine = mine.into_iter().map(|signed| (signed.by, (signed.payload, None)));
        let theirs = peers.profiles().into_iter().map(|(node, profile, rtt_ms)| {
            (node, (profile, Some(u32::try_from(rtt_ms).unwrap_or(u32::MAX))))
        });
        // This node's own profiles take precedence over those that peers sent.
        let mut known: BTreeMap<_, _> = theirs.collect();
        cluster.read_local(|work| known.retain(|node, _| work.presence(node) == Presence::Online));
        known.extend(mine);
        known.retain(|node, _| chain.admits(node));
        for (node, (profile, rtt_ms)) in known {
            if cluster.read_local(|work| work.profile(&node) == Some(&profile)).0 {
                continue;
            }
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
pub(super) struct RosterWatcher {
    chain: Chain,
    head: watch::Receiver<Height>,
    since: Height,
}

impl RosterWatcher {
    pub(super) fn of(chain: &Chain) -> Self {
        let head = chain.head();
        let since = chain.ledger().roster_since();
        Self { chain: chain.clone(), head, since }
    }

    /// Gives `false` when the chain has ended.
    pub(super) async fn changed(&mut self) -> bool {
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
