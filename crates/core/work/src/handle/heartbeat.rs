//! A node reports that it works on replicas, so that long tasks do not count as lost.

use crate::{Work, step::StepContext};
use identity::PublicKey;
use protocol::{Attempt, JobId, TaskIndex};

/// A node alternates between submitters, so the tasks of this home may take twice their wall time.
pub(super) const WALL_TIME_FACTOR: u64 = 2;
/// A node may spend this multiple of its longest task here on tasks of other homes before it
/// finishes one of ours. A node that finishes nothing for longer hangs, whatever its heartbeats
/// say.
const OTHER_HOMES_FACTOR: u64 = 6;

impl Work {
    pub(crate) fn on_heartbeat(
        &mut self,
        node: PublicKey,
        replicas: &[(JobId, TaskIndex, Attempt)],
        step: &StepContext<'_>,
    ) {
        self.heartbeats = true;
        if replicas.is_empty() {
            return;
        }
        self.workers.note_message(&node, step.now);
        if self.wide_area {
            self.count_work(&node);
        }
        let (all_ms, longest_ms) = self.allowed_ms(&node);
        let deadline = step.now.after_ms(all_ms.saturating_mul(WALL_TIME_FACTOR));
        let progress = step.now.after_ms(longest_ms.saturating_mul(OTHER_HOMES_FACTOR));
        self.workers.expect_progress(&node, progress);
        for (job, task, attempt) in replicas {
            let job = self.job_of(*job);
            let Some(record) = self.jobs.get_mut(&job) else { continue };
            let candidate = record.candidate(&node);
            if candidate.is_none_or(|candidate| record.attempt(*task, candidate) != Some(*attempt))
            {
                continue;
            }
            if let Some((attempts, _)) = record.attempts_mut(*task) {
                // Only the first heartbeat sets the deadline, so a node cannot extend it for ever.
                attempts.replica_mut(*attempt).heartbeat_deadline.get_or_insert(deadline);
            }
        }
    }

    /// How long a node may take for all its uncommitted replicas one after the other, and for the
    /// longest of them.
    pub(super) fn allowed_ms(&self, node: &PublicKey) -> (u64, u64) {
        let wall_ms = |(job, task): (JobId, TaskIndex)| {
            let record = self.jobs.get(&job)?;
            let attempt = record.attempt(task, record.candidate(node)?)?;
            let is_open = record.attempts(task)?.replica(attempt).commit.is_none();
            is_open.then_some(record.order.payload.limits.wall_ms)
        };
        let all = self.workers.open_replicas(node).into_iter().filter_map(wall_ms);
        all.map(|ms| ms.saturating_add(self.config.lease_ms))
            .fold((0, 0), |(sum, longest): (u64, u64), ms| {
                (sum.saturating_add(ms), longest.max(ms))
            })
    }
}
