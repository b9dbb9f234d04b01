//! The ledger rejected a dispute, so there will be no verdict on the task.

use crate::{Work, step::StepContext};
use protocol::{JobId, TaskIndex};

impl Work {
    pub(crate) fn on_dispute_refused(
        &mut self,
        job: JobId,
        task: TaskIndex,
        reason: String,
        step: &mut StepContext<'_>,
    ) {
        let job = self.job_of_task(job, task).unwrap_or(job);
        let Some(record) = self.jobs.get_mut(&job) else {
            self.counts.late += 1;
            return;
        };
        // The dispute may have a verdict already, for instance if only a later claim was refused.
        if !record.disputes.contains_key(&task) {
            self.counts.late += 1;
            return;
        }
        record.dispute_refusals.insert(task, reason);
        self.leave_undecided(job, task, step);
    }
}
