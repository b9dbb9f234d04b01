//! Tells `work` which nodes are online, and dials those that tasks need, while this node leads.
//!
//! Each round compares the log with the network. So a node also gets work again after another part
//! of the home has reported it as disconnected. An idle home reports only its neighbours.

use super::{Home, HomeError, leader_tasks::RosterWatcher, resume_panic};
use crate::peer_info_cache::PeerInfoCache;
use futures::{StreamExt, future::try_join_all};
use identity::PublicKey;
use protocol::port::{PeerEvent, Presence};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, sleep_until},
};
use work::{Input, Work};

/// Every version that follows these rules of the ledger can read [`Input::Unconnected`].
const ON_DEMAND_RULES: u32 = 8;
/// Under earlier rules `work` skips unconnected nodes, so a new leader dials all for this long.
const FIRST_DIALS: Duration = Duration::from_secs(10);
/// How long the former leader may take to answer before it counts as gone.
const FORMER_LEADER_MS: u64 = 1_000;
/// The pause between rounds, and between probes of one node, doubles from the first to the second.
const MIN_PAUSE: Duration = Duration::from_millis(50);
const MAX_PAUSE: Duration = Duration::from_secs(30);
/// The longest pause between probes of a node that is connected and does not answer.
const MAX_CONNECTED_PAUSE: Duration = Duration::from_secs(1);
/// After this long without tasks, an offline node may have returned unnoticed.
const OFFLINE_LIFETIME: Duration = Duration::from_secs(60);
const MAX_PROBES: usize = 256;

struct PeerWatcher {
    home: Home,
    peer_info: PeerInfoCache,
    /// Each gives its node, and whether it answered.
    probes: JoinSet<Result<(PublicKey, bool), HomeError>>,
    probing: BTreeSet<PublicKey>,
    retries: BTreeMap<PublicKey, Retry>,
    started: Instant,
    /// When tasks last needed nodes, or a node was lost.
    last_active: Instant,
}

struct Retry {
    due: Instant,
    pause: Duration,
}

/// What a round has to do.
#[derive(Default)]
struct DialPlan {
    probe: Vec<PublicKey>,
    disconnected: Vec<PublicKey>,
    unconnected: Vec<PublicKey>,
    is_active: bool,
}

impl Home {
    /// If `former_leader` does not answer soon, this reports it as gone, so that `work` does not
    /// wait for its return.
    pub(super) async fn watch_peers(
        self,
        former_leader: Option<PublicKey>,
        peer_info: PeerInfoCache,
    ) -> Result<(), HomeError> {
        let mut events = self.streams.events().ready_chunks(MAX_PROBES);
        let mut roster_changes = RosterWatcher::of(&self.chain);
        let mut applied = self.cluster.watch_applied();
        let mut former_leader = former_leader.filter(|node| *node != self.key.public());
        let mut former_leader_timeout = self.clock.pause(FORMER_LEADER_MS);
        let mut watcher = PeerWatcher::new(self.clone(), peer_info);
        let mut pause = MIN_PAUSE;
        let mut is_on_demand = false;
        loop {
            if !is_on_demand && self.chain.ledger().rules() >= ON_DEMAND_RULES {
                self.report_unconnected().await?;
                is_on_demand = true;
            }
            let now = Instant::now();
            applied.mark_unchanged();
            watcher.round().await?;
            let retries = watcher.retries.values().map(|retry| retry.due).filter(|due| *due > now);
            let next_round = retries.fold(now + pause, Instant::min);
            let log_changed = async {
                sleep(MIN_PAUSE).await;
                applied.changed().await
            };
            tokio::select! {
                Some(ended) = watcher.probes.join_next() => {
                    watcher.on_probe_ended(ended.map_err(resume_panic)??);
                }
                () = &mut former_leader_timeout, if former_leader.is_some() => {
                    if let Some(node) = former_leader.take() {
                        self.give_up_former_leader(node).await?;
                    }
                }
                events = events.next() => {
                    let Some(events) = events else { return Ok(()) };
                    for event in events {
                        watcher.on_event(event).await?;
                    }
                    // No event tells when a new peer becomes a neighbour.
                    pause = MIN_PAUSE;
                }
                more = roster_changes.changed() => {
                    if !more {
                        return Ok(());
                    }
                    pause = MIN_PAUSE;
                }
                changed = log_changed => if changed.is_err() { return Ok(()) },
                () = sleep_until(next_round) => pause = (2 * pause).min(MAX_PAUSE),
            }
        }
    }

    /// Makes `work` forget which nodes an earlier leader could not reach.
    async fn report_unconnected(&self) -> Result<(), HomeError> {
        let mut nodes = self.other_nodes();
        nodes.retain(|node| self.streams.presence(node) != Presence::Offline);
        let input = move |work: &Work| {
            nodes.retain(|node| work.presence(node) == Presence::Offline);
            (!nodes.is_empty() || !work.dials_on_demand()).then_some(Input::Unconnected(nodes))
        };
        if let Some(input) = self.cluster.read(input).await? {
            self.cluster.propose(input).await?;
        }
        Ok(())
    }

    async fn give_up_former_leader(&self, node: PublicKey) -> Result<(), HomeError> {
        if self.logged_presence(&node) != Presence::Online
            && self.cluster.read_local(Work::reads_heartbeats).0
        {
            tracing::info!(node = %node.short(), "the machine that led before does not answer");
            self.cluster.propose(Input::Gone(node)).await?;
        }
        Ok(())
    }

    /// Dials a node and reports the result. The node must also answer, because a connection can
    /// outlive its peer for seconds.
    async fn probe(&self, node: PublicKey, peer_info: &PeerInfoCache) -> Result<bool, HomeError> {
        let is_local = self.is_local(&node);
        let answers = self.chain.admits(&node)
            && (is_local || self.streams.connect(node).await)
            && self.workers.responds(node).await;
        if !answers {
            if self.logged_presence(&node) == Presence::Unknown {
                self.cluster.propose(Input::Gone(node)).await?;
            }
            return Ok(false);
        }
        // The profile comes first, because it decides which tasks the node may get.
        if !is_local {
            peer_info.refresh(vec![node]).await;
        }
        if let Some(info) = peer_info.of(&node)
            && let Some(profile) = info.profile.map(Box::new)
        {
            let rtt_ms = Some(u32::try_from(info.rtt_ms).unwrap_or(u32::MAX));
            self.cluster.propose(Input::Profile { node, profile, rtt_ms }).await?;
        }
        self.cluster.propose(Input::Connected(node)).await?;
        // A profile that arrived meanwhile was ignored, because the node was not online yet.
        peer_info.notify();
        Ok(true)
    }

    fn logged_presence(&self, node: &PublicKey) -> Presence {
        self.cluster.read_local(|work| work.presence(node)).0
    }

    fn other_nodes(&self) -> Vec<PublicKey> {
        let ledger = self.chain.ledger();
        let me = self.key.public();
        ledger.roster().nodes().map(|(node, _)| *node).filter(|node| *node != me).collect()
    }
}

impl PeerWatcher {
    fn new(home: Home, peer_info: PeerInfoCache) -> Self {
        Self {
            home,
            peer_info,
            probes: JoinSet::new(),
            probing: BTreeSet::new(),
            retries: BTreeMap::new(),
            started: Instant::now(),
            last_active: Instant::now(),
        }
    }

    async fn round(&mut self) -> Result<(), HomeError> {
        while let Some(ended) = self.probes.try_join_next() {
            self.on_probe_ended(ended.map_err(resume_panic)??);
        }
        let DialPlan { probe, disconnected, unconnected, is_active } = self.plan();
        if is_active {
            self.last_active = Instant::now();
        }
        for node in probe {
            if self.probing.len() < MAX_PROBES && self.probing.insert(node) {
                let home = self.home.clone();
                let peer_info = self.peer_info.clone();
                self.probes.spawn(async move { Ok((node, home.probe(node, &peer_info).await?)) });
            }
        }
        let mut inputs: Vec<_> = disconnected.into_iter().map(Input::Disconnected).collect();
        if !unconnected.is_empty() {
            inputs.push(Input::Unconnected(unconnected));
        }
        try_join_all(inputs.into_iter().map(|input| self.home.cluster.propose(input))).await?;
        Ok(())
    }

    fn plan(&self) -> DialPlan {
        let home = &self.home;
        let now = Instant::now();
        let neighbours = BTreeSet::from_iter(home.streams.neighbours());
        let nodes = home.other_nodes().into_iter().filter(|node| !self.probing.contains(node));
        let nodes: Vec<_> = nodes.map(|node| (node, home.streams.presence(&node))).collect();
        let compare = |work: &Work| {
            let is_active = work.needs_nodes();
            let on_demand = work.dials_on_demand();
            let dials_offline = is_active || (!on_demand && now < self.started + FIRST_DIALS);
            let forgets_offline = on_demand && now >= self.last_active + OFFLINE_LIFETIME;
            let probe = work.nodes_to_dial().into_iter().collect();
            let mut plan = DialPlan { probe, is_active, ..DialPlan::default() };
            for (node, actual) in nodes {
                let is_due = self.retries.get(&node).is_none_or(|retry| retry.due <= now);
                let stays = neighbours.contains(&node) || home.is_local(&node);
                match (work.presence(&node), actual) {
                    (Presence::Online, Presence::Offline) => plan.disconnected.push(node),
                    (Presence::Online, Presence::Unknown)
                        if on_demand && !work.is_in_use(&node) =>
                    {
                        plan.unconnected.push(node);
                    }
                    (Presence::Online, _) => {}
                    (_, Presence::Online) if is_active || stays => {
                        plan.probe.extend(is_due.then_some(node));
                    }
                    (Presence::Offline, _) if dials_offline || work.is_in_use(&node) => {
                        plan.probe.extend(is_due.then_some(node));
                    }
                    (Presence::Offline, Presence::Unknown | Presence::Online)
                        if forgets_offline =>
                    {
                        plan.unconnected.push(node);
                    }
                    (Presence::Offline | Presence::Unknown, _) => {}
                }
            }
            plan
        };
        home.cluster.read_local(compare).0
    }

    fn on_probe_ended(&mut self, (node, has_answered): (PublicKey, bool)) {
        self.probing.remove(&node);
        let max_pause = match self.home.streams.presence(&node) {
            Presence::Online => MAX_CONNECTED_PAUSE,
            Presence::Offline | Presence::Unknown => MAX_PAUSE,
        };
        // `work` ignores a node that answers if it has no room for it.
        if has_answered && self.home.logged_presence(&node) == Presence::Online {
            self.retries.remove(&node);
            return;
        }
        let pause = self.retries.get(&node).map_or(MIN_PAUSE, |last| max_pause.min(2 * last.pause));
        self.retries.insert(node, Retry { due: Instant::now() + pause, pause });
    }

    async fn on_event(&mut self, event: PeerEvent) -> Result<(), HomeError> {
        match event {
            // This node's own link may be back, so the workers that it waits for get a new probe.
            PeerEvent::Up(node) => {
                let (busy, _) = self.home.cluster.read_local(Work::nodes_with_replicas);
                self.retries.retain(|other, _| *other != node && !busy.contains(other));
            }
            // A round would miss a node that is back already and needs its messages again, and one
            // that has left the roster.
            PeerEvent::Down(node) => {
                let was_idle = self.home.streams.presence(&node) == Presence::Unknown
                    && self.home.chain.admits(&node);
                if !was_idle && self.home.logged_presence(&node) == Presence::Online {
                    self.last_active = Instant::now();
                    self.home.cluster.propose(Input::Disconnected(node)).await?;
                }
            }
        }
        Ok(())
    }
}
