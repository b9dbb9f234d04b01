//! The jobs whose tasks wait until a worker of this node has prepared their program. The home asks
//! about its own executors, and answers other homes.

use concurrency::lock;
use protocol::JobId;
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard},
};

/// For each job the number of tasks that wait. Cheap to clone.
#[derive(Clone, Default)]
pub struct PreparingJobs(Arc<Mutex<HashMap<JobId, usize>>>);

impl PreparingJobs {
    /// Counts a task that waits for its program, until the caller drops the guard.
    pub(super) fn begin(&self, job: JobId) -> WaitingTask {
        *self.lock().entry(job).or_default() += 1;
        WaitingTask { jobs: self.clone(), job }
    }

    pub(crate) fn contains(&self, job: &JobId) -> bool {
        self.lock().contains_key(job)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<JobId, usize>> {
        lock(&self.0)
    }
}

/// A task that waits for its program.
pub(super) struct WaitingTask {
    jobs: PreparingJobs,
    job: JobId,
}

impl Drop for WaitingTask {
    fn drop(&mut self) {
        let mut waiting = self.jobs.lock();
        if let Some(tasks) = waiting.get_mut(&self.job) {
            *tasks -= 1;
            if *tasks == 0 {
                waiting.remove(&self.job);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::PreparingJobs;
    use objects::{Cid, Codec};
    use protocol::JobId;

    #[test]
    fn a_job_waits_until_its_last_task_has_the_program() {
        let jobs = PreparingJobs::default();
        let [one, other] = [1, 2].map(|n| JobId(Cid::of(Codec::DagCbor, &[n])));
        let (first, second) = (jobs.begin(one), jobs.begin(one));
        assert!(jobs.contains(&one) && !jobs.contains(&other));
        drop(first);
        assert!(jobs.contains(&one));
        drop(second);
        assert!(!jobs.contains(&one));
    }
}
