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
use protocol::{JobId, NotAgreed, OutcomeDigest, TaskIndex};
use std::collections::BTreeMap;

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
}

impl JobRecord {
    /// Has the receipt keep the results of a native task that is about to end, if they differ.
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
