//! Keeps long tasks at the home until a node is about to need them.
//!
//! A node has far more slots than cores, which hides the round trip for short tasks. But a task in
//! a slot cannot move, so the nodes with the best scores would hoard long ones while others idle.

use crate::{JobRecord, Work};
use identity::PublicKey;

/// Tasks that commit sooner queue at their node, which hides the round trip.
pub(super) const SHORT_TASK_MS: u64 = 1_000;

impl Work {
    /// Whether a node has enough of a job's tasks: one for each core, and as many more as still wait
    /// for each node. While another job waits, that one would get the slots, so they are filled.
    pub(crate) fn has_its_share(&self, record: &JobRecord, node: &PublicKey) -> bool {
        let nodes = self.workers.count();
        let is_balanced = self.wide_sweeps && !self.one_process && nodes > 1;
        let waits = |other: &JobRecord| other.id != record.id && other.progress.waiting > 0;
        is_balanced
            && !record.has_short_tasks
            && self.uncommitted(node, record).count()
                >= self.cores(node) + record.progress.waiting as usize / nodes
            && !self.jobs.values().any(waits)
    }
}
