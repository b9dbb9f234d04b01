//! Jobs are drawn again, because nodes have joined: temporary ones, or any for a job in segments.
//!
//! A running task keeps its draw until it lacks nodes or waits for a temporary one.

use crate::{JobRecord, Work, step::StepContext};
use identity::{Digest, PublicKey};
use protocol::{Height, JobId, Roster, TaskIndex, draw::SkipReason};
use std::collections::BTreeSet;

impl Work {
    /// Whether a [`crate::Input::Redraw`] with this roster would draw any job again.
    pub fn needs_redraw(&self, roster: &Roster) -> bool {
        !self.jobs_to_redraw(roster).is_empty()
    }

    fn jobs_to_redraw(&self, roster: &Roster) -> Vec<JobId> {
        let nodes = self.temporary_nodes();
        let is_wanted = |record: &&JobRecord| {
            let is_missing = |node: &PublicKey| {
                record.candidate(node).is_none()
                    && roster
                        .node(node)
                        .is_some_and(|it| record.is_for_temporary_nodes_of(&it.owner))
            };
            // A job of weeks can outlast the machines with which it began.
            let has_newcomers = record.order.payload.has_checkpoints()
                && roster.nodes().any(|(node, _)| {
                    record.candidate(node).is_none() && !roster.is_temporary(node)
                });
            record.progress.waiting + record.progress.running > 0
                && (has_newcomers || nodes.iter().any(is_missing))
                && record.can_be_redrawn(roster)
        };
        self.jobs.values().filter(is_wanted).map(|record| record.id).collect()
    }

    pub(crate) fn on_redraw(
        &mut self,
        drawn: Height,
        beacon: Digest,
        roster: &Roster,
        step: &mut StepContext<'_>,
    ) {
        let (root, nodes) = (roster.root(), self.temporary_nodes());
        for job in self.jobs_to_redraw(roster) {
            let draw = self.jobs.get_mut(&job).and_then(|record| record.draw.as_mut());
            let Some(draw) = draw.filter(|draw| draw.latest_height() < drawn) else { continue };
            draw.redraw(drawn, beacon, root, roster);
            self.rosters.entry(root).or_insert_with(|| roster.clone());
            self.begin_grouping(&job, roster.parties());
            let queued = nodes.iter().flat_map(|node| self.workers.queue(node));
            let stuck = queued.chain(self.tasks_lacking_candidates.iter().copied());
            let stuck: BTreeSet<_> = stuck.filter(|(other, _)| *other == job).collect();
            for (_, task) in stuck {
                self.move_to_latest_draw(job, task, step);
                self.advance(job, task, step);
            }
            step.jobs_to_schedule.insert(job);
        }
        self.drop_rosters();
    }

    /// Gives a task the order of candidates of the latest draw, and releases the replicas that the
    /// earlier one chose. A node that is drawn again continues its replica. Returns false if
    /// nothing changes.
    pub(crate) fn move_to_latest_draw(
        &mut self,
        job: JobId,
        task: TaskIndex,
        step: &mut StepContext<'_>,
    ) -> bool {
        let Some(record) = self.jobs.get(&job) else { return false };
        let Some(attempts) = record.attempts(task) else { return false };
        let redrawn = record.redrawn();
        // The ledger has checked the claims of a dispute against the task's draw.
        if attempts.redrawn == redrawn || attempts.candidate_order.is_empty() || attempts.dissent {
            return false;
        }
        let mut released = record.live_candidates(task);
        let first = attempts.first.filter(|it| released.contains(it) && record.is_candidate(*it));
        released.retain(|candidate| Some(*candidate) != first);
        for candidate in &attempts.waiting {
            self.workers.dequeue(&record.node(*candidate), (job, task));
        }
        for candidate in &released {
            if let Some(attempt) = record.attempt(task, *candidate) {
                step.unassign((record.node(*candidate), job), (task, attempt));
            }
        }
        for candidate in released {
            self.release_replica(job, task, candidate, step);
        }
        let candidate_order = self.candidate_order_of(&job, task);
        let attempts = self.jobs.get_mut(&job).and_then(|record| record.attempts_mut(task));
        let Some((attempts, _)) = attempts else { return false };
        attempts.waiting.clear();
        // The ledger checks this reason from the height of the draw on.
        attempts.skips.retain(|_, reason| *reason != SkipReason::Sanctioned);
        attempts.first = first;
        attempts.candidate_order = candidate_order;
        attempts.redrawn = redrawn;
        true
    }
}

impl JobRecord {
    /// The ledger accepts only one draw of a sealed job.
    pub(crate) fn can_be_redrawn(&self, roster: &Roster) -> bool {
        !self.order.payload.is_ordered_first()
            && self.draw.as_ref().is_some_and(|draw| draw.has_parties_of(roster))
    }
}
