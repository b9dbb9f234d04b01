//! The outcome of a replica that the home had given up counts again, and its substitute stops.

use crate::{JobRecord, Work, state::CandidateIndex, step::StepContext};
use identity::PublicKey;
use protocol::{JobId, TaskIndex, draw::SkipReason};
use std::collections::BTreeSet;

impl Work {
    /// Asks a node that has returned to repeat its statements. If it was restarted, it has lost the
    /// outcomes, so the substitutes go on until it answers.
    pub(crate) fn ask_for_late_outcomes(&self, node: &PublicKey, step: &mut StepContext<'_>) {
        for (job, record) in &self.jobs {
            let tasks = record.tasks.rows().map(|(task, _)| task);
            for task in tasks.filter(|task| self.has_late_outcome(record, *task, node)) {
                self.resend(node, (*job, task), step);
            }
        }
    }

    /// Counts a skipped replica again after its node has sent a statement about it.
    pub(crate) fn accept_late_outcome(
        &mut self,
        job: JobId,
        task: TaskIndex,
        node: &PublicKey,
        step: &mut StepContext<'_>,
    ) {
        let Some(record) = self.jobs.get(&job) else { return };
        if !self.has_late_outcome(record, task, node) {
            return;
        }
        let Some(candidate) = record.candidate(node) else { return };
        let Some(attempts) = record.attempts(task) else { return };
        let live = record.live_candidates(task);
        // The node that the score chose is the first again, if it is back.
        let scored = record.tasks.assigned(task).first().copied().filter(|first| {
            self.is_scored(record)
                && record.is_candidate(*first)
                && (*first == candidate || live.contains(first))
        });
        let is_alone = attempts.candidate_order.is_empty();
        let first = if is_alone { Some(candidate) } else { scored.or(attempts.first) };
        // This repeats the ledger's check of the draw, as if the node had never been skipped.
        let order = attempts.candidate_order.iter().copied();
        let drawn =
            order.filter(|other| *other == candidate || !attempts.skips.contains_key(other));
        let mut parties = BTreeSet::new();
        let executors =
            first.into_iter().chain(drawn).filter(|other| parties.insert(record.party(*other)));
        let executors: BTreeSet<_> = executors.take(record.goal(task, attempts)).collect();
        let substitutes = &(&live | &attempts.waiting) - &executors;
        let owes_reveal = |other: &CandidateIndex| {
            let replica = record.replica_on(task, &record.node(*other));
            replica.is_some_and(|replica| replica.shown.is_some() && replica.reveal.is_none())
        };
        if !executors.contains(&candidate)
            || substitutes.iter().chain([&candidate]).any(owes_reveal)
        {
            return;
        }
        let Some(record) = self.jobs.get_mut(&job) else { return };
        for other in substitutes.iter().map(|substitute| record.node(*substitute)) {
            self.workers.dequeue(&other, (job, task));
            if record.replica_on(task, &other).is_some_and(|replica| replica.commit.is_none()) {
                step.close((other, job), task);
            }
        }
        record.tasks_to_reassign.remove(&task);
        let Some((attempts, _)) = record.attempts_mut(task) else { return };
        attempts.skips.remove(&candidate);
        attempts.waiting.retain(|other| executors.contains(other));
        attempts.first = first;
        attempts.reassign = false;
        attempts.copy = None;
        attempts.probe = None;
        for substitute in substitutes {
            self.release_replica(job, task, substitute, step);
        }
        self.start(job, task, candidate, step);
        self.advance(job, task, step);
    }

    /// Whether a node was skipped for being late, and committed before any replica could reveal.
    fn has_late_outcome(&self, record: &JobRecord, task: TaskIndex, node: &PublicKey) -> bool {
        let Some(attempts) = record.attempts(task).filter(|_| self.wide_area) else { return false };
        let reason = record.candidate(node).and_then(|candidate| attempts.skips.get(&candidate));
        let was_given_up = matches!(reason, Some(SkipReason::Lost | SkipReason::Busy));
        if !was_given_up || attempts.dissent || record.order.payload.compares_native_results() {
            return false;
        }
        let can_reveal = record.replica_on(task, node).is_some_and(|replica| {
            replica.commit.is_some() && (replica.shown.is_some() || attempts.sets.is_empty())
        });
        can_reveal && self.workers.is_up(node) && self.is_eligible(record, node)
    }
}
