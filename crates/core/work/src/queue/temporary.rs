//! Temporary nodes: which tasks they may get, and how many.
//!
//! Such a node gets a task only if it can start it at once and its whole wall time fits. The mean
//! run time of a program would not do, because all Python scripts are one program.

use crate::{JobRecord, Work};
use identity::PublicKey;
use protocol::{Ineligible, Kind, Profile, Roster, Time, temporary_until};

impl Work {
    /// The end and the profile of a temporary node. Earlier versions ignore its label, and a log
    /// must give every version the same state.
    pub(crate) fn temporary(&self, node: &PublicKey) -> Option<(Time, &Profile)> {
        let profile = self.workers.profile(node).filter(|_| self.are_members_updated())?;
        Some((temporary_until(&profile.labels)?, profile))
    }

    /// Whether a node has a replica, or has finished one.
    pub fn has_worked(&self, node: &PublicKey) -> bool {
        self.workers
            .state(node)
            .is_some_and(|state| state.outstanding > 0 || !state.info.run.is_empty())
    }

    pub(crate) fn unmet_by_temporary(
        &self,
        record: &JobRecord,
        node: &PublicKey,
    ) -> Option<Ineligible> {
        let (until, profile) = self.temporary(node)?;
        let roster = record.roster().and_then(|root| self.rosters.get(&root));
        let owner = roster.and_then(|roster| roster.node(node)).map(|node| node.owner);
        let limits = record.order.payload.limits.bounded();
        if !owner.is_some_and(|owner| record.is_for_temporary_nodes_of(&owner))
            || self.now.after_ms(limits.wall_ms) > until
        {
            return Some(Ineligible::Temporary);
        }
        (limits.memory_bytes > profile.memory_bytes).then_some(Ineligible::Memory)
    }

    /// Whether a node is temporary, and has no core or no memory for one more task of a job.
    pub(crate) fn is_full_temporary(&self, record: &JobRecord, node: &PublicKey) -> bool {
        self.temporary(node).is_some_and(|(_, profile)| {
            let running = self.workers.state(node).map_or(0, |state| state.outstanding);
            u64::from(running) >= self.tasks_at_once(record, profile)
        })
    }

    /// How many tasks of a job a temporary node with this profile runs at once; at least one.
    pub(crate) fn tasks_at_once(&self, record: &JobRecord, profile: &Profile) -> u64 {
        let by_memory =
            profile.memory_bytes / record.order.payload.limits.bounded().memory_bytes.max(1);
        by_memory.min(profile.cores.into()).min(self.workers.slots().into()).max(1)
    }

    /// The connected temporary nodes.
    pub(crate) fn temporary_nodes(&self) -> Vec<PublicKey> {
        let nodes = self.workers.nodes().map(|(node, _)| *node);
        nodes.filter(|node| self.workers.is_up(node) && self.temporary(node).is_some()).collect()
    }

    /// Forgets the temporary nodes that have left, so that they do not crowd out all others.
    pub(crate) fn forget_temporary_nodes(&mut self, roster: &Roster) {
        let gone = self.workers.nodes().map(|(node, _)| *node);
        let gone =
            gone.filter(|node| roster.node(node).is_none() && self.temporary(node).is_some());
        let gone: Vec<_> = gone.collect();
        gone.iter().for_each(|node| self.workers.forget(node));
    }
}

impl JobRecord {
    /// The steps of a flow leave their state on their nodes, and a box could exceed the allocation.
    pub(crate) fn is_for_temporary_nodes_of(&self, owner: &PublicKey) -> bool {
        let has_image = matches!(self.order.payload.kind, Kind::Box | Kind::Image);
        self.submitter() == *owner && !self.is_of_flow() && !has_image
    }
}
