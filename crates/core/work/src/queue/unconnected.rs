//! Unconnected nodes: the home has no connection to them, and no reason to think that they are
//! offline.
//!
//! A task waits for an unconnected candidate. The leader dials [`Work::nodes_to_dial`], and reports
//! each as [`crate::Input::Connected`] or [`crate::Input::Gone`].

use crate::{
    JobRecord, Work,
    state::{Link, NodeState, Timer},
    step::StepContext,
};
use identity::PublicKey;
use protocol::{NodeRequirements, Roster, TaskIndex, port::Presence};
use std::collections::BTreeSet;

/// Nodes that are dialled together for a job with requirements, which few of them may meet.
const SEARCH_WIDTH: usize = 16;

impl Work {
    /// Whether the log contains [`crate::Input::Unconnected`]. Until then, every node that is not
    /// connected counts as offline.
    pub fn dials_on_demand(&self) -> bool {
        self.workers.unconnected.is_some()
    }

    /// What the log says about a node.
    pub fn presence(&self, node: &PublicKey) -> Presence {
        match (self.workers.is_up(node), self.workers.is_unconnected(node)) {
            (true, _) => Presence::Online,
            (false, true) => Presence::Unknown,
            (false, false) => Presence::Offline,
        }
    }

    /// Whether a node has open replicas, or tasks wait for it.
    pub fn is_in_use(&self, node: &PublicKey) -> bool {
        let has_tasks =
            |state: &NodeState| !(state.open_replicas.is_empty() && state.queue.is_empty());
        self.workers.state(node).is_some_and(has_tasks)
    }

    /// Whether any task runs or waits for a node.
    pub fn needs_nodes(&self) -> bool {
        self.jobs.values().any(needs_nodes)
    }

    /// The unconnected nodes that the draw has named, and one for each task that any node could
    /// take.
    pub fn nodes_to_dial(&self) -> BTreeSet<PublicKey> {
        let mut wanted: BTreeSet<_> =
            self.unconnected().filter(|node| self.is_in_use(node)).copied().collect();
        let drawn = wanted.clone();
        for (job, record) in self.jobs.iter().filter(|(_, record)| needs_nodes(record)) {
            let all_tasks = (*job, TaskIndex(0))..=(*job, TaskIndex(u32::MAX));
            let mut count = self.tasks_lacking_candidates.range(all_tasks).count();
            if self.is_scored(record) {
                count += record.progress.waiting as usize + record.tasks_to_reassign.len();
            }
            if record.order.payload.terms.needs != NodeRequirements::default()
                && (count > 0 || drawn.iter().any(|node| self.workers.queued(node, job).is_some()))
            {
                count = count.max(SEARCH_WIDTH);
            }
            let eligible = self.unconnected().filter(|node| self.is_eligible(record, node));
            wanted.extend(eligible.take(count));
        }
        wanted
    }

    /// Begins after the home's own key, so that different homes prefer different nodes.
    fn unconnected(&self) -> impl Iterator<Item = &PublicKey> {
        let me = self.me;
        self.workers.unconnected.iter().flat_map(move |all| all.range(me..).chain(all.range(..me)))
    }

    /// Whether a first replica should wait for a dial, because all cores of `node` are busy.
    /// Otherwise a few connected nodes would queue up the tasks of a job while the others idle.
    pub(crate) fn prefers_to_dial(&self, record: &JobRecord, node: &PublicKey) -> bool {
        let is_busy = |state: &NodeState| {
            let cores = state.info.profile.as_ref().map_or(1, |profile| profile.cores.max(1));
            state.outstanding >= u32::from(cores)
        };
        self.workers.state(node).is_some_and(is_busy)
            && self.unconnected().any(|other| self.is_eligible(record, other))
    }

    pub(crate) fn on_unconnected(&mut self, nodes: Vec<PublicKey>, step: &mut StepContext<'_>) {
        self.workers.unconnected.get_or_insert_default();
        for node in nodes {
            // The node may have got a task since the leader looked.
            if node == self.me || self.is_in_use(&node) {
                continue;
            }
            if let Some(state) = self.workers.state_mut(&node)
                && let Link::Returning(until) = std::mem::take(&mut state.link)
            {
                self.timers.remove(until, Timer::Away(node));
            }
            self.workers.forget_idle(&node);
            self.workers.unconnected.get_or_insert_default().insert(node);
            self.forget_boot(node, step);
        }
    }

    /// Marks the nodes that the next roster adds as unconnected, and forgets those that it removes.
    pub(crate) fn update_unconnected(&mut self, next: &Roster) {
        let Some(mut all) = self.workers.unconnected.take() else { return };
        let before = self.roster.and_then(|(_, root)| self.rosters.get(&root));
        let is_new = |node: &PublicKey| {
            before.is_none_or(|before| before.node(node).is_none())
                && self.workers.state(node).is_none_or(NodeState::is_idle)
        };
        all.extend(next.nodes().map(|(node, _)| *node).filter(is_new));
        all.retain(|node| next.node(node).is_some() || self.is_in_use(node));
        self.workers.unconnected = Some(all);
    }

    /// Notes that the presence of a node is known now. Returns whether it was unconnected.
    pub(crate) fn end_dial(&mut self, node: &PublicKey, step: &mut StepContext<'_>) -> bool {
        let was_unconnected = self.workers.unconnected.as_mut().is_some_and(|all| all.remove(node));
        if was_unconnected {
            step.jobs_to_schedule.extend(self.jobs.keys());
        }
        was_unconnected
    }
}

fn needs_nodes(record: &JobRecord) -> bool {
    !record.paused
        && record.held.is_empty()
        && record.progress.waiting + record.progress.running > 0
}
