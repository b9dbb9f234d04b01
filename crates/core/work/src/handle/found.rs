//! The ledger holds agreements that this home does not remember, because it restarted from an older
//! state. The agreements count. The ledger has no outcomes, so the home runs these tasks again, and
//! does not send their agreements a second time. If its replicas find another outcome, somebody
//! else may have made the agreement, and the home disputes it.

use crate::{
    Effect, Work,
    state::{PendingTxState, RecoveredTx, RecoveryAction, Timer},
    step::StepContext,
};
use identity::Digest;
use protocol::{Agreements, Height, JobEvent, JobId, TaskIndex};

/// Maximum number of disputes about one transaction. The ledger limits open disputes, and one
/// verdict is enough to sanction the executors.
const MAX_DISPUTES: usize = 4;

impl Work {
    pub(crate) fn on_found(
        &mut self,
        agreements: Agreements,
        height: Height,
        step: &mut StepContext<'_>,
    ) {
        let job = agreements.order.payload.id();
        let tx = agreements.unsigned_digest();
        let Some(record) = self.jobs.get_mut(&job) else {
            self.counts.late += 1;
            return;
        };
        if record.has_sent_tx(&tx) {
            return self.on_included(job, tx, height, step);
        }
        // The receipt may be written already, so nothing may change any more.
        if record.recovered_txs.contains_key(&tx) || record.receipt_retry_at.is_some() {
            self.counts.repeated += 1;
            return;
        }
        record.recovered_txs.insert(tx, RecoveredTx { agreements, height, adopted: false });
        self.withdraw_recovered(job, step);
        step.changed_jobs.insert(job);
    }

    /// Withdraws pending transactions and covered steps whose tasks are on the ledger already.
    /// Their other tasks go into new transactions.
    fn withdraw_recovered(&mut self, job: JobId, step: &mut StepContext<'_>) {
        let Some(record) = self.jobs.get_mut(&job) else { return };
        let has = |record: &crate::JobRecord, tx: &Digest| {
            let pending = &record.pending_txs[tx];
            matches!(pending.state, PendingTxState::Sent(_))
                && pending.task_indexes().iter().any(|task| record.is_recovered(*task))
        };
        let sent: Vec<Digest> =
            record.pending_txs.keys().filter(|tx| has(record, tx)).copied().collect();
        for tx in sent {
            let Some(pending) = record.pending_txs.get_mut(&tx) else { continue };
            let reason = "the ledger has its tasks in another transaction".into();
            let state = std::mem::replace(&mut pending.state, PendingTxState::Refused(reason));
            let tasks = pending.tasks.clone();
            if let PendingTxState::Sent(again) = state {
                self.timers.remove(again, Timer::Publish(job, tx));
                record.in_flight -= 1;
            }
            record.agreed.extend(tasks.into_iter().map(|settled| (settled.agreed.task, settled)));
        }
        let (recovered, covered) = std::mem::take(&mut record.covered)
            .into_iter()
            .partition(|kept| kept.task_indexes().iter().any(|task| record.is_recovered(*task)));
        record.covered = covered;
        let tasks = Vec::into_iter(recovered).flat_map(|kept| kept.tasks);
        record.agreed.extend(tasks.map(|settled| (settled.agreed.task, settled)));
        let found: Vec<TaskIndex> =
            record.agreed.keys().filter(|task| record.is_recovered(**task)).copied().collect();
        for task in found {
            record.agreed.remove(&task);
        }
        step.changed_jobs.insert(job);
    }

    /// Adopts agreements from the ledger once this home knows the outcomes of their tasks again.
    pub(crate) fn adopt_recovered(&mut self, job: JobId, step: &mut StepContext<'_>) {
        let Some(record) = self.jobs.get(&job) else { return };
        let open = record.recovered_txs.iter().filter(|(_, found)| !found.adopted);
        let fates: Vec<_> = open.map(|(tx, found)| (*tx, found.action(&record.tasks))).collect();
        for (tx, fate) in fates {
            match fate {
                RecoveryAction::Wait => {}
                RecoveryAction::Adopt => self.adopt(job, tx, step),
                RecoveryAction::Reject => {
                    let Some(record) = self.jobs.get_mut(&job) else { return };
                    let Some(found) = record.recovered_txs.remove(&tx) else { continue };
                    let tasks: Vec<_> =
                        found.agreements.tasks.iter().map(|agreed| agreed.task).collect();
                    let agreed = found.agreements.tasks.iter();
                    let disputes = agreed.filter_map(|it| record.objection(&found.agreements, it));
                    for dispute in disputes.take(MAX_DISPUTES) {
                        step.effect(Effect::Dispute(Box::new(dispute)));
                    }
                    self.reject_tasks(job, &tasks, step);
                }
            }
        }
    }

    fn adopt(&mut self, job: JobId, tx: Digest, step: &mut StepContext<'_>) {
        let Some(record) = self.jobs.get_mut(&job) else { return };
        let Some(found) = record.recovered_txs.get_mut(&tx) else { return };
        found.adopted = true;
        let height = found.height;
        let tasks: Vec<_> = found.agreements.tasks.iter().map(|agreed| agreed.task).collect();
        record.make_final(&tasks, height, step.now);
        step.event(job, JobEvent::Final { tasks, height });
    }
}
