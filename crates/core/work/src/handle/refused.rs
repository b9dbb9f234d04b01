//! The ledger rejected a transaction for good.

use crate::{
    Work,
    state::{PendingTxState, Timer},
    step::StepContext,
};
use identity::Digest;
use protocol::JobId;

impl Work {
    pub(crate) fn on_refused(
        &mut self,
        job: JobId,
        tx: Digest,
        reason: String,
        step: &mut StepContext<'_>,
    ) {
        let Some(record) = self.jobs.get_mut(&job) else {
            self.counts.late += 1;
            return;
        };
        let Some(pending) = record.pending_txs.get_mut(&tx) else {
            self.counts.foreign += 1;
            return;
        };
        let PendingTxState::Sent(again) = pending.state else {
            self.counts.repeated += 1;
            return;
        };
        self.timers.remove(again, Timer::Publish(job, tx));
        record.in_flight -= 1;
        pending.state = PendingTxState::Refused(reason);
        let tasks = pending.tasks.clone();
        match &tasks[..] {
            [single] => self.reject_tasks(job, &[single.agreed.task], step),
            _ => self.retry_separately(job, tasks, step),
        }
    }
}
