//! Tracks the jobs for which an operation is running, so that it never runs twice at the same time.

use protocol::JobId;
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard},
};

#[derive(Default)]
pub(crate) struct JobsInProgress(Mutex<BTreeSet<JobId>>);

/// Marks a job until this is dropped, also after a failure.
pub(super) struct InProgress {
    jobs: Arc<JobsInProgress>,
    job: JobId,
}

impl JobsInProgress {
    fn lock(&self) -> MutexGuard<'_, BTreeSet<JobId>> {
        self.0.lock().expect("no thread panics while it holds the jobs")
    }

    /// Marks a job; `None` if it is marked already.
    pub(super) fn begin(self: &Arc<Self>, job: JobId) -> Option<InProgress> {
        let is_new = self.lock().insert(job);
        is_new.then(|| InProgress { jobs: self.clone(), job })
    }

    pub(super) fn has(&self, job: &JobId) -> bool {
        self.lock().contains(job)
    }
}

impl Drop for InProgress {
    fn drop(&mut self) {
        self.jobs.lock().remove(&self.job);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Cid, Codec};

    #[test]
    fn each_job_is_begun_once_at_a_time() {
        let in_progress = Arc::new(JobsInProgress::default());
        let job = |n| JobId(Cid::of(Codec::DagCbor, &[n]));
        let mark = in_progress.begin(job(1));
        assert!(mark.is_some() && in_progress.begin(job(1)).is_none());
        assert!(in_progress.begin(job(2)).is_some(), "another job does not wait");
        drop(mark);
        assert!(in_progress.begin(job(1)).is_some());
    }
}
