//! The jobs whose tasks wait until this node has their data and has prepared their program. The
//! home asks about its own executors, and answers other homes.

use concurrency::lock;
use protocol::{JobId, TaskIndex};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};

/// Cheap to clone.
#[derive(Clone, Default)]
pub struct PreparingJobs(Arc<Mutex<HashMap<Stage, usize>>>);

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Stage {
    /// Also counts for the tasks of the job that are queued behind the one that waits.
    Waiting(JobId),
    Ready(JobId, TaskIndex),
}

/// Counts a task in a stage until it is dropped.
pub(super) struct StageGuard {
    jobs: PreparingJobs,
    stage: Stage,
}

impl PreparingJobs {
    pub(super) fn enter(&self, stage: Stage) -> StageGuard {
        *lock(&self.0).entry(stage).or_default() += 1;
        StageGuard { jobs: self.clone(), stage }
    }

    pub(crate) fn contains(&self, job: JobId, task: TaskIndex) -> bool {
        let stages = lock(&self.0);
        stages.contains_key(&Stage::Waiting(job)) && !stages.contains_key(&Stage::Ready(job, task))
    }
}

impl Drop for StageGuard {
    fn drop(&mut self) {
        let mut stages = lock(&self.jobs.0);
        if let Some(tasks) = stages.get_mut(&self.stage) {
            *tasks -= 1;
            if *tasks == 0 {
                stages.remove(&self.stage);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Cid, Codec};

    #[test]
    fn the_tasks_of_a_job_wait_until_they_are_ready_or_the_last_wait_ends() {
        let jobs = PreparingJobs::default();
        let [one, other] = [1, 2].map(|n| JobId(Cid::of(Codec::DagCbor, &[n])));
        let [task, ready] = [0, 1].map(TaskIndex);
        let [first, second] = [Stage::Waiting(one); 2].map(|stage| jobs.enter(stage));
        assert!(jobs.contains(one, task) && !jobs.contains(other, task));
        drop(first);
        let _ready = jobs.enter(Stage::Ready(one, ready));
        assert!(jobs.contains(one, task) && !jobs.contains(one, ready));
        drop(second);
        assert!(!jobs.contains(one, task));
    }
}
