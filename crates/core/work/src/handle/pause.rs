//! The submitter pauses a job or resumes it.

use crate::{Work, state::TaskState, step::StepContext};
use protocol::{JobEvent, JobId};

impl Work {
    pub(crate) fn on_pause(&mut self, job: JobId, step: &mut StepContext<'_>) {
        match self.jobs.get_mut(&job) {
            // The home asks for the receipt once all tasks have ended.
            Some(record) if record.receipt_retry_at.is_none() && !record.paused => {
                record.paused = true;
                step.event(job, JobEvent::Paused);
            }
            Some(_) => self.counts.repeated += 1,
            None => self.counts.late += 1,
        }
    }

    /// Resumes a job and places the replicas that were not placed during the pause.
    pub(crate) fn on_resume(&mut self, job: JobId, step: &mut StepContext<'_>) {
        let Some(record) = self.jobs.get_mut(&job) else {
            self.counts.late += 1;
            return;
        };
        if !std::mem::replace(&mut record.paused, false) {
            self.counts.repeated += 1;
            return;
        }
        step.event(job, JobEvent::Resumed);
        let mut open = Vec::new();
        for (task, row) in record.tasks.rows() {
            let TaskState::Open(attempts) = &row.state else { continue };
            step.free_nodes
                .extend(attempts.waiting.iter().map(|candidate| record.node(*candidate)));
            open.push(task);
        }
        step.jobs_to_schedule.insert(job);
        for task in open {
            self.advance(job, task, step);
        }
    }
}
