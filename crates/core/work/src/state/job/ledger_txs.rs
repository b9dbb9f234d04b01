//! The transactions that bring a job's agreements to the ledger.

use super::JobRecord;
use crate::state::{PendingTx, TaskState};
use identity::Digest;
use protocol::{Agreed, Agreements, Height, TaskIndex};

impl JobRecord {
    /// The content of a transaction, which is always the same.
    pub(crate) fn agreements(&self, pending: &PendingTx) -> Agreements {
        let commits = pending.commits.iter().map(|number| self.commits.get(*number).clone());
        let reveals = pending.reveals.iter().map(|number| self.reveals.get(*number).clone());
        let mut commits: Vec<_> = commits.collect();
        let mut reveals: Vec<_> = reveals.collect();
        commits.sort_by_key(|batch| (batch.statement.payload.root, batch.statement.by));
        reveals.sort_by_key(|batch| (batch.statement.payload.root, batch.statement.by));
        let tasks = pending.tasks.iter().map(|settlement| settlement.agreed.task);
        let mut additions: Vec<_> = tasks.filter_map(|task| self.addition_of(task)).collect();
        // The tasks are sorted.
        additions.dedup();
        let redrawn = pending.tasks.first().and_then(|settlement| settlement.redrawn);
        Agreements {
            order: self.order.clone(),
            additions,
            drawn: redrawn.or(self.drawn()).expect("a job with agreements was drawn"),
            commits,
            reveals,
            tasks: pending.tasks.iter().map(|settlement| settlement.agreed.clone()).collect(),
            home: None,
        }
    }

    /// Whether a transaction came from this home's outbox.
    pub fn has_sent_tx(&self, tx: &Digest) -> bool {
        self.pending_txs.contains_key(tx) || self.released_txs.contains_key(tx)
    }

    /// Forgets the content of an accepted transaction, and the batches that nothing else needs. They
    /// are most of a large job's state, and the receipt takes them from the ledger.
    pub(crate) fn release_tx(&mut self, tx: Digest, height: Height) {
        // The claims about disputed tasks refer to their batches.
        let is_done = |task: TaskIndex| {
            self.tasks.get(task).is_some_and(|row| matches!(row.state, TaskState::Final { .. }))
                && !self.rulings.contains_key(&task)
                && !self.contests.contains_key(&task)
        };
        let are_done = |pending: &PendingTx| pending.task_indexes().into_iter().all(is_done);
        if !self.pending_txs.get(&tx).is_some_and(are_done) {
            return;
        }
        let Some(released) = self.pending_txs.remove(&tx) else { return };
        self.released_txs.insert(tx, height);
        let others = self.pending_txs.values().chain(&self.covered);
        for number in released.commits {
            self.commits.release_if(number, |batch| {
                batch.leaves.iter().all(|leaf| is_done(leaf.task))
                    && !others.clone().any(|other| other.commits.contains(&number))
            });
        }
        for number in released.reveals {
            self.reveals.release_if(number, |batch| {
                batch.leaves.iter().all(|leaf| is_done(leaf.task))
                    && !others.clone().any(|other| other.reveals.contains(&number))
            });
        }
    }

    /// Whether a recovered transaction that is not adopted yet contains the task.
    pub(crate) fn is_recovered(&self, task: TaskIndex) -> bool {
        self.recovered_txs.values().any(|found| !found.adopted && found.contains(task))
    }

    /// Whether the agreement on a task rests on a verdict instead of enough replicas.
    pub fn is_decided(&self, task: TaskIndex) -> bool {
        let decided = |agreed: &Agreed| agreed.task == task && agreed.decided;
        let pending = self.pending_txs.values().flat_map(|pending| &pending.tasks);
        let found = self.recovered_txs.values().flat_map(|found| &found.agreements.tasks);
        let ours = pending.chain(self.agreed.values()).map(|settlement| &settlement.agreed);
        self.rulings.contains_key(&task) && ours.chain(found).any(decided)
    }
}
