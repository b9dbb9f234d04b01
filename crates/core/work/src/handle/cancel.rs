//! The submitter cancels a job.

use crate::{Work, step::StepContext};
use protocol::{JobId, NotAgreed};

impl Work {
    pub(crate) fn on_cancel(&mut self, job: JobId, step: &mut StepContext<'_>) {
        if let Some(record) = self.jobs.get_mut(&job) {
            record.abandoned = record.order.payload.kind.is_private();
        }
        self.unsettle_all(job, &NotAgreed::Cancelled, step);
    }
}
