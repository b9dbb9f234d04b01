//! Compares the results of a native task that several parties run (decision 115).
//!
//! An honest native program can give another result on each run, so a difference leads to no
//! dispute and to no fault. The home asks one more party for each result that differs, until K are
//! equal or N parties cannot reach that. The receipt keeps the other results.

use crate::{
    JobRecord, Work,
    state::{Replica, TaskAttempts},
    step::StepContext,
};
use protocol::{Attempt, JobId, NotAgreed, OutcomeDigest, TaskIndex};
use std::collections::{BTreeMap, BTreeSet};

/// A replica is overdue after this many times the run time of one that has finished, but no sooner
/// than [`MIN_OVERDUE_MS`].
const OVERDUE_FACTOR: u64 = 3;
const MIN_OVERDUE_MS: u64 = 60_000;

impl TaskAttempts {
    /// The outcome that most of the replicas that count have revealed, and their number.
    fn most_common_outcome(&self) -> Option<(OutcomeDigest, usize)> {
        let mut counts = BTreeMap::new();
        for outcome in self.live_outcomes() {
            *counts.entry(outcome).or_default() += 1;
        }
        counts.into_iter().max_by_key(|(_, count)| *count)
    }

    fn live_outcomes(&self) -> impl Iterator<Item = OutcomeDigest> {
        self.replicas.iter().filter(|replica| replica.live).filter_map(Replica::outcome)
    }

    /// The fewest parties with which `k` results can still become equal.
    pub(crate) fn parties_needed(&self, k: u16) -> usize {
        let equal = self.most_common_outcome().map_or(0, |(_, count)| count);
        usize::from(k) + self.live_outcomes().count() - equal
    }

    /// The number of overdue replicas that still run. The home asks one more party for each.
    pub(crate) fn overdue_count(&self) -> usize {
        let running =
            self.replicas.iter().filter(|replica| replica.live && replica.commit.is_none());
        running.filter(|replica| replica.overdue).count()
    }

    /// Whether one more reveal of this outcome would give it `k` replicas.
    pub(crate) fn is_completed_by(&self, outcome: OutcomeDigest, k: u16) -> bool {
        let equal = self.replicas.iter().filter(|replica| replica.outcome() == Some(outcome));
        equal.count() + 1 >= usize::from(k)
    }
}

impl JobRecord {
    /// The replicas for which a task waits. A native task needs no others once enough have committed.
    pub(crate) fn deciding_replicas(&self, attempts: &TaskAttempts) -> Vec<Attempt> {
        let (order, live) = (&self.order.payload, attempts.live());
        if !order.compares_native_results() {
            return live;
        }
        let mut committed = live.clone();
        committed.retain(|attempt| attempts.replica(*attempt).commit.is_some());
        if committed.len() >= attempts.parties_needed(order.verification.k) {
            committed
        } else {
            live
        }
    }

    /// The number of parties that lost a task or had no result.
    pub(crate) fn failed_parties(&self, task: TaskIndex) -> usize {
        let replicas = self.attempts(task).into_iter().flat_map(|attempts| &attempts.replicas);
        let failed =
            self.tasks.assigned(task).iter().zip(replicas).filter(|(_, replica)| replica.failed);
        failed.map(|(candidate, _)| self.party(*candidate)).collect::<BTreeSet<_>>().len()
    }

    /// Keeps the results of a native task that is about to end for the receipt, if they differ.
    /// Returns whether they do.
    pub(crate) fn keep_differing_results(&mut self, task: TaskIndex) -> bool {
        let differ = self.order.payload.compares_native_results()
            && self.attempts(task).is_some_and(|attempts| attempts.revealed_outcomes().len() > 1);
        if differ {
            self.contests.entry(task).or_default();
        }
        differ
    }
}

impl Work {
    /// Marks the replicas of a native task that are overdue, and sets a timer for the others. An
    /// overdue replica keeps running, because a lender that answers at once may be lying.
    pub(crate) fn watch_slow_lenders(
        &mut self,
        job: JobId,
        task: TaskIndex,
        step: &StepContext<'_>,
    ) {
        let record = self.jobs.get_mut(&job);
        let Some(record) = record.filter(|record| record.order.payload.compares_native_results())
        else {
            return;
        };
        let is_placed = |attempts| TaskAttempts::chosen(attempts) >= record.goal(task, attempts);
        if record.attempts(task).is_some_and(is_placed) {
            // An overdue replica may have finished before another party was free.
            record.tasks_to_reassign.remove(&task);
        }
        let Some((attempts, _)) = record.attempts_mut(task) else { return };
        let finished = attempts.replicas.iter().filter(|replica| replica.commit.is_some());
        let run_ms = |replica: &Replica| {
            replica.took_ms.unwrap_or(replica.spent.working_ms + replica.spent.preparing_ms)
        };
        let Some(longest_ms) = finished.map(run_ms).max() else { return };
        let patience_ms = longest_ms.saturating_mul(OVERDUE_FACTOR).max(MIN_OVERDUE_MS);
        let mut checks = Vec::new();
        for replica in attempts.replicas.iter_mut().filter(|replica| replica.commit.is_none()) {
            let due = replica.started.after_ms(patience_ms);
            replica.overdue = replica.live && due <= step.now;
            if replica.live && !replica.overdue {
                checks.push(due);
            }
        }
        if let Some(due) = checks.into_iter().min() {
            self.check_straggler_at(job, task, due);
        }
    }

    /// Ends a task if K results are equal, or can no longer be. Returns whether it has ended.
    pub(crate) fn conclude_native_task(
        &mut self,
        job: JobId,
        task: TaskIndex,
        step: &mut StepContext<'_>,
    ) -> bool {
        let Some(record) = self.jobs.get(&job) else { return false };
        let order = &record.order.payload;
        let attempts = record.attempts(task).filter(|_| order.compares_native_results());
        let Some(attempts) = attempts else { return false };
        let Some((outcome, equal)) = attempts.most_common_outcome() else { return false };
        if attempts.parties_needed(order.verification.k) > usize::from(order.verification.n) {
            self.unsettle(job, task, NotAgreed::Dissent, step);
            return true;
        }
        if equal < usize::from(order.verification.k) {
            return false;
        }
        let mut others = record.live_candidates(task);
        others.retain(|candidate| {
            record.replica_on(task, &record.node(*candidate)).and_then(Replica::outcome)
                != Some(outcome)
        });
        for candidate in others {
            self.release_replica(job, task, candidate, step);
        }
        self.agree(job, task, step);
        true
    }
}
