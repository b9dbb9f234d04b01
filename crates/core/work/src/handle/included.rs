//! The ledger accepted a transaction.

use crate::{
    Work,
    state::{PendingTxState, Timer},
    step::StepContext,
};
use identity::Digest;
use protocol::{Height, JobEvent, JobId};

impl Work {
    pub(crate) fn on_included(
        &mut self,
        job: JobId,
        tx: Digest,
        height: Height,
        step: &mut StepContext<'_>,
    ) {
        let Some(record) = self.jobs.get_mut(&job) else {
            self.counts.late += 1;
            return;
        };
        if record.released_txs.contains_key(&tx) {
            self.counts.repeated += 1;
            return;
        }
        // A withdrawn transaction is valid again after a sanction, when its tasks may be running.
        if let Some(pending) = record.pending_txs.get(&tx)
            && matches!(pending.state, PendingTxState::Refused(_))
            && pending.task_indexes().iter().any(|task| record.withdrawals(*task) > 0)
        {
            let agreements = record.agreements(pending);
            record.pending_txs.remove(&tx);
            return self.on_found(agreements, height, step);
        }
        let Some(pending) = record.pending_txs.get_mut(&tx) else {
            self.counts.foreign += 1;
            return;
        };
        match pending.state {
            PendingTxState::Sent(again) => {
                self.timers.remove(again, Timer::Publish(job, tx));
                record.in_flight -= 1;
            }
            // Inclusion on the ledger overrides an earlier refusal, unless the receipt may be
            // written already.
            PendingTxState::Refused(_) if record.receipt_retry_at.is_none() => {}
            PendingTxState::Refused(_) | PendingTxState::Included(_) => {
                self.counts.repeated += 1;
                return;
            }
        }
        pending.include(height);
        let tasks = pending.task_indexes();
        record.make_final(&tasks, height, step.now);
        step.event(job, JobEvent::Final { tasks, height });
        step.changed_jobs.insert(job);
        self.drop_superseded(job, step);
        // Members that do not know `Input::Validators` could not read the smaller state either.
        if self.validator_owners.is_some()
            && let Some(record) = self.jobs.get_mut(&job)
        {
            record.release_tx(tx, height);
        }
    }
}
