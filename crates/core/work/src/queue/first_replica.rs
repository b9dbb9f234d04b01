//! The first replica of a task, whose node a score chooses.
//!
//! If the only replica of a task is lost, the home reassigns it to the best free node that was not
//! skipped. In a task with several replicas, the draw chose the others from parties other than that
//! of the first one. If the first replica is lost, all of them are drawn again.

use crate::{
    REPORT_INTERVAL_MS, Work,
    state::{CandidateIndex, Readiness, TaskAttempts, Timer},
    step::StepContext,
};
use identity::PublicKey;
use protocol::{JobId, TaskIndex};
use std::collections::BTreeSet;

/// A replica is slow after this multiple of its expected run time.
const SLOW_FACTOR: u64 = 4;
/// No replica is slow before this time, in milliseconds.
const MIN_SLOW_MS: u64 = 2_000;

impl TaskAttempts {
    /// Updates the first replica after a candidate was skipped: its copy takes over, or the task
    /// waits for reassignment.
    pub(crate) fn candidate_skipped(&mut self, candidate: CandidateIndex, attempt: Option<usize>) {
        if self.copy == Some(candidate) {
            self.copy = None;
        }
        if self.first != Some(candidate) {
            return;
        }
        let others = self.replicas.iter().enumerate();
        let others = others.filter(|(at, replica)| replica.live && Some(*at) != attempt).count();
        self.first = self.copy.take();
        self.reassign = self.first.is_none() && self.candidate_order.is_empty() && others == 0;
    }
}

impl Work {
    /// Whether the next replica of a task goes to the next free node, and not to a drawn one.
    pub(crate) fn is_reassigned(&self, job: &JobId, task: TaskIndex) -> bool {
        let Some(record) = self.jobs.get(job) else { return false };
        let is_native = record.order.payload.compares_native_results();
        record.attempts(task).is_some_and(|attempts| attempts.reassign || is_native)
    }

    /// Queues the first replica of a task for the next free node.
    pub(crate) fn reassign(&mut self, job: JobId, task: TaskIndex, step: &mut StepContext<'_>) {
        if let Some(record) = self.jobs.get_mut(&job)
            && record.tasks_to_reassign.insert(task)
        {
            step.jobs_to_schedule.insert(job);
        }
    }

    /// Checks for every task that waits for reassignment whether any node can still run it. Called
    /// after a node became unavailable.
    pub(crate) fn review_reassigned(&mut self, step: &mut StepContext<'_>) {
        let tasks_to_reassign = |(job, record): (&JobId, &crate::JobRecord)| {
            let job = *job;
            record.tasks_to_reassign.iter().map(move |task| (job, *task)).collect::<Vec<_>>()
        };
        let all: Vec<_> = self.jobs.iter().flat_map(tasks_to_reassign).collect();
        for (job, task) in all {
            self.advance(job, task, step);
        }
    }

    /// Whether any node can run the first replica, now or once it has a free slot.
    pub(crate) fn has_candidate(&self, job: &JobId, task: TaskIndex) -> bool {
        let Some(record) = self.jobs.get(job) else { return false };
        let Some(attempts) = record.attempts(task) else { return false };
        let can_run = |candidate: &CandidateIndex| {
            let node = record.node(*candidate);
            !attempts.skips.contains_key(candidate)
                && self.workers.is_up(&node)
                && matches!(self.workers.readiness(&node), Readiness::Free | Readiness::Wait)
                && self.is_eligible(record, &node)
                && !record.has_replica_in_party(task, *candidate)
        };
        record.candidates().iter().any(can_run)
    }

    /// The party of the first replica, if it counts.
    pub(crate) fn party_of_first(&self, job: &JobId, task: TaskIndex) -> BTreeSet<PublicKey> {
        let Some(record) = self.jobs.get(job) else { return BTreeSet::new() };
        let first = record.attempts(task).and_then(|attempts| attempts.first);
        first.map(|candidate| record.party(candidate)).into_iter().collect()
    }

    /// Schedules a check whether the only replica of a task is slow, if the run time of its program
    /// is known.
    pub(crate) fn watch_for_straggler(
        &mut self,
        job: JobId,
        task: TaskIndex,
        node: &PublicKey,
        step: &StepContext<'_>,
    ) {
        let Some(record) = self.jobs.get(&job) else { return };
        // Earlier run times say nothing about a segment, whose length the program chooses.
        if self.one_process || record.order.payload.has_checkpoints() {
            return;
        }
        let alone = record.order.payload.verification.k == 1;
        let Some(expected_ms) = self.expected_ms(record, node).filter(|_| alone) else { return };
        let due = step.now.after_ms(expected_ms.saturating_mul(SLOW_FACTOR).max(MIN_SLOW_MS));
        // A copy would wait for the same data, so the next report about that wait must come first.
        let may_wait = self.locality.input_bytes(&job, task) > 0
            || record.replica_on(task, node).is_some_and(|replica| replica.spent.preparing_ms > 0);
        let delay_ms = if self.wide_area && may_wait { 3 * REPORT_INTERVAL_MS } else { 0 };
        self.check_straggler_at(job, task, due.after_ms(delay_ms));
    }

    pub(crate) fn check_straggler_at(&mut self, job: JobId, task: TaskIndex, due: protocol::Time) {
        let Some((attempts, _)) = self.jobs.get_mut(&job).and_then(|r| r.attempts_mut(task)) else {
            return;
        };
        if let Some(before) = attempts.straggler_check_at.replace(due) {
            self.timers.remove(before, Timer::Straggler(job, task));
        }
        self.timers.set(due, Timer::Straggler(job, task));
    }

    /// Starts a copy of a slow replica on another node, if one is free.
    pub(crate) fn on_straggler(&mut self, job: JobId, task: TaskIndex, step: &mut StepContext<'_>) {
        self.note_missed_probe(job, task);
        if self.end_probe(job, task, step) {
            self.advance(job, task, step);
        }
        let Some(record) = self.jobs.get_mut(&job) else { return };
        let (paused, is_native) = (record.paused, record.order.payload.compares_native_results());
        let Some((attempts, _)) = record.attempts_mut(task) else { return };
        attempts.straggler_check_at = None;
        if is_native {
            return self.advance(job, task, step);
        }
        let live = attempts.live();
        let [attempt] = live[..] else { return };
        let waits = attempts.replica(attempt).commit.is_none() && attempts.copy.is_none();
        if !waits || paused || attempts.first.is_none() {
            return;
        }
        let Some(candidate) = self.best_for_copy(&job, task) else {
            return self.check_straggler_at(job, task, step.now.after_ms(MIN_SLOW_MS));
        };
        if let Some((attempts, _)) = self.jobs.get_mut(&job).and_then(|r| r.attempts_mut(task)) {
            attempts.copy = Some(candidate);
        }
        self.counts.copies += 1;
        self.start(job, task, candidate, step);
    }

    fn best_for_copy(&self, job: &JobId, task: TaskIndex) -> Option<CandidateIndex> {
        let record = self.jobs.get(job)?;
        let attempts = record.attempts(task)?;
        let scale = self.scale(record);
        let free = |node: &&PublicKey| {
            self.readiness_of(record, node) == Readiness::Free && self.is_eligible(record, node)
        };
        let candidates = self.workers.with_slots().filter(free).filter_map(|node| {
            let candidate = record.candidate(node)?;
            let fresh =
                attempts.first != Some(candidate) && !attempts.skips.contains_key(&candidate);
            let key = (self.score(record, node, &scale).total, std::cmp::Reverse(*node));
            fresh.then_some((key, candidate))
        });
        candidates.max().map(|(_, candidate)| candidate)
    }

    /// Stops the other replica after a replica or its copy committed.
    pub(crate) fn end_copy(
        &mut self,
        job: JobId,
        task: TaskIndex,
        by: CandidateIndex,
        step: &mut StepContext<'_>,
    ) {
        let Some(record) = self.jobs.get_mut(&job) else { return };
        let Some(attempts) = record.attempts(task) else { return };
        let (Some(first), Some(copy)) = (attempts.first, attempts.copy) else { return };
        let other = match by {
            _ if by == first => copy,
            _ if by == copy => first,
            _ => return,
        };
        let node = record.node(other);
        let Some((attempts, _)) = record.attempts_mut(task) else { return };
        attempts.first = Some(by);
        attempts.copy = None;
        if by == copy {
            self.counts.copies_paid += 1;
        }
        self.release_replica(job, task, other, step);
        step.close((node, job), task);
    }

    /// Stops counting a replica and frees its slot, without skipping its node.
    pub(crate) fn release_replica(
        &mut self,
        job: JobId,
        task: TaskIndex,
        candidate: CandidateIndex,
        step: &mut StepContext<'_>,
    ) {
        let Some(record) = self.jobs.get_mut(&job) else { return };
        let node = record.node(candidate);
        let Some(attempt) = record.attempt(task, candidate) else { return };
        let Some((attempts, _)) = record.attempts_mut(task) else { return };
        let replica = attempts.replica_mut(attempt);
        replica.live = false;
        let committed = replica.commit.is_some();
        if let Some(due) = replica.due.take() {
            self.timers.remove(due, Timer::Lease(job, task, attempt));
        }
        self.workers.remove_replica(&node, (job, task), committed);
        step.free_nodes.insert(node);
    }
}
