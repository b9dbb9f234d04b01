//! An order waits until other jobs of this home have succeeded.

use crate::{Work, state::JobRecord, step::StepContext};
use identity::Signed;
use protocol::{Job, JobEvent, JobId, NotAgreed};
use std::collections::BTreeSet;

/// The state of a job that other orders are held for.
enum JobResult {
    /// The job has not ended.
    Open,
    Succeeded,
    /// The job ended in another way, or is not known.
    Failed,
}

impl Work {
    pub(crate) fn on_hold(
        &mut self,
        order: Signed<Job>,
        after: &[JobId],
        step: &mut StepContext<'_>,
    ) {
        let job = order.payload.id();
        let mut held = BTreeSet::new();
        let mut failed = None;
        for other in after {
            match self.result_of(other) {
                JobResult::Open => {
                    held.insert(*other);
                }
                JobResult::Succeeded => {}
                JobResult::Failed => failed = failed.or(Some(*other)),
            }
        }
        if !self.admit(order, None, step) {
            return;
        }
        if let Some(other) = failed {
            return self.unsettle_all(job, &NotAgreed::After(other), step);
        }
        if !held.is_empty() {
            step.event(job, JobEvent::Held { after: held.iter().copied().collect() });
        }
        let Some(record) = self.jobs.get_mut(&job) else { return };
        record.held = held;
        self.request_draw(job, step);
    }

    /// Starts the orders that were held for a job that has ended, or ends them if the job failed.
    pub(crate) fn release_held(&mut self, ended: JobId, step: &mut StepContext<'_>) {
        let succeeded = matches!(self.result_of(&ended), JobResult::Succeeded);
        let waits =
            |(job, record): (&JobId, &mut JobRecord)| record.held.remove(&ended).then_some(*job);
        let held: Vec<_> = self.jobs.iter_mut().filter_map(waits).collect();
        for job in held {
            if succeeded {
                self.request_draw(job, step);
            } else {
                self.unsettle_all(job, &NotAgreed::After(ended), step);
            }
        }
    }

    fn result_of(&self, job: &JobId) -> JobResult {
        let ended = |succeeded| if succeeded { JobResult::Succeeded } else { JobResult::Failed };
        match self.jobs.get(job) {
            // The result is fixed once the receipt is requested.
            Some(record) if record.receipt_retry_at.is_none() => JobResult::Open,
            Some(record) => ended(record.succeeded() == record.whole_tasks()),
            None => {
                let summary = self.finished.iter().find(|summary| summary.job == *job);
                ended(summary.is_some_and(|summary| summary.is_success()))
            }
        }
    }
}
