//! The owner deletes a finished job that is private or has states. Members delete the files of jobs
//! that the queue does not know.

use crate::Work;
use identity::Signed;
use protocol::{Job, JobId};

impl Work {
    pub(crate) fn on_forget(&mut self, job: JobId) {
        self.finished.retain(|summary| {
            summary.job != job || (summary.private.is_none() && !summary.has_states)
        });
    }

    /// The order of a live or finished job, if that is private.
    pub fn private_order(&self, job: &JobId) -> Option<&Signed<Job>> {
        match self.jobs.get(job) {
            Some(record) => Some(&record.order).filter(|order| order.payload.kind.is_private()),
            None => self.finished.iter().rfind(|summary| summary.job == *job)?.private.as_deref(),
        }
    }
}
