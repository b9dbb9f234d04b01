//! Keeps a flow's step off the ledger if a later step covers its outcome ([`protocol::Cover`]).

use crate::{
    TaskStatus,
    outbox::pack,
    state::{JobRecord, PendingTx, Settlement},
};
use protocol::{Cover, OutcomeDigest, TaskIndex, UnrecordedPart};
use std::collections::BTreeMap;

impl JobRecord {
    /// The cover for tasks that are added now: the agreed tasks that no transaction has, up to the
    /// first task that still runs.
    pub fn next_cover(&self) -> Option<Cover> {
        let first = *self.agreed.keys().next().filter(|_| self.is_of_flow())?;
        let (mut end, mut outcomes) = (first, Vec::<OutcomeDigest>::new());
        loop {
            match (self.agreed.get(&end), self.status(end)) {
                (Some(settlement), _) => outcomes.push(settlement.agreed.outcome),
                (None, Some(TaskStatus::Agreed(outcome) | TaskStatus::Final(outcome, _))) => {
                    outcomes.push(outcome.digest());
                }
                (None, Some(TaskStatus::Unsettled(_))) => {}
                (None, Some(TaskStatus::Waiting | TaskStatus::Running { .. }) | None) => break,
            }
            end.0 += 1;
        }
        Some(Cover::new(first, end, &outcomes))
    }

    /// Removes from the outbox the agreed tasks that another task in it covers.
    pub(crate) fn keep_covered(&mut self, max_tasks: usize, max_bytes: usize) {
        let covers = self.agreed.keys().filter_map(|task| self.cover_of(*task));
        let Some(cover) = covers.max_by_key(|cover| cover.end) else { return };
        // The ledger must have the tasks of its disputes.
        let is_covered = |task: &TaskIndex| {
            cover.contains(*task) && !self.rulings.contains_key(task) && !self.has_contest(*task)
        };
        let mut covered: Vec<_> = self.agreed.keys().copied().filter(is_covered).collect();
        // A withdrawn task may be the only cover of earlier ones.
        covered.retain(|task| self.withdrawals(*task) == 0);
        let taken = covered.iter().filter_map(|task| self.agreed.remove_entry(task));
        let mut covered: BTreeMap<TaskIndex, Settlement> = taken.collect();
        while let (Some(kept), _) = pack(self, &covered, max_tasks, max_bytes) {
            kept.tasks.iter().for_each(|settlement| drop(covered.remove(&settlement.agreed.task)));
            self.covered.push(kept);
        }
        self.agreed.append(&mut covered);
    }

    /// The number of agreed tasks that stay off the ledger.
    pub fn covered_count(&self) -> u32 {
        self.covered.iter().map(|kept| kept.tasks.len() as u32).sum()
    }

    /// Their agreements and outcomes, for the receipt.
    pub fn unrecorded(&self) -> Vec<UnrecordedPart> {
        let part = |kept: &PendingTx| {
            let outcome = |task| match self.status(task)? {
                TaskStatus::Agreed(outcome) => Some(outcome.clone()),
                _ => None,
            };
            let outcomes = kept.task_indexes().into_iter().filter_map(outcome).collect();
            UnrecordedPart { agreements: self.agreements(kept), outcomes }
        };
        self.covered.iter().map(part).collect()
    }
}
