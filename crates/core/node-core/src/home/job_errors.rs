//! Remembers the last error of each step of a job, to explain to clients why the job waits.

use super::Home;
use api::{JobError, Step};
use protocol::{JobId, TaskIndex};
use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard},
};

/// Maximum number of jobs whose errors are kept. Errors of further jobs are dropped.
const MAX_JOBS: usize = 1_024;

/// The last error of every step, and the task that it is about, if it is about a single one.
type StepErrors = BTreeMap<Step, (Option<TaskIndex>, JobError)>;

/// The errors of live jobs.
#[derive(Default)]
pub(crate) struct JobErrors(Mutex<BTreeMap<JobId, StepErrors>>);

impl JobErrors {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<JobId, StepErrors>> {
        self.0.lock().expect("no thread panics while it holds the errors")
    }

    /// Records that a step failed. Drops the errors of jobs that have ended, which nobody asks for:
    /// steps may fail after the end, and another member of the cluster may have written the
    /// receipt.
    fn record(
        &self,
        (job, task): (JobId, Option<TaskIndex>),
        error: JobError,
        is_live: impl Fn(&JobId) -> bool,
    ) {
        let mut all = self.lock();
        all.retain(|job, _| is_live(job));
        if is_live(&job) && (all.len() < MAX_JOBS || all.contains_key(&job)) {
            all.entry(job).or_default().insert(error.step, (task, error));
        }
    }

    /// Forgets the error of a step that succeeded, for the whole job or for this task.
    pub(super) fn clear(&self, job: &JobId, step: Step, task: Option<TaskIndex>) {
        let mut all = self.lock();
        if let Some(steps) = all.get_mut(job)
            && steps.get(&step).is_some_and(|(failed, _)| *failed == task)
        {
            steps.remove(&step);
        }
    }

    /// The last errors of a job.
    pub(crate) fn of(&self, job: &JobId) -> Vec<JobError> {
        let all = self.lock();
        all.get(job)
            .into_iter()
            .flat_map(BTreeMap::values)
            .map(|(_, error)| error.clone())
            .collect()
    }
}

impl Home {
    /// Remembers why a step of a job failed.
    pub(super) fn record_error(&self, job: JobId, step: Step, reason: impl ToString) {
        self.record_task_error((job, None), step, reason);
    }

    /// Like [`Self::record_error`], for a step that is taken for each task.
    pub(super) fn record_task_error(
        &self,
        failed: (JobId, Option<TaskIndex>),
        step: Step,
        reason: impl ToString,
    ) {
        let error = JobError { step, at: self.clock.now(), reason: reason.to_string() };
        self.cluster.read_local(|work| {
            self.job_errors.record(failed, error, |job| work.job(job).is_some());
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Cid, Codec};
    use protocol::Time;

    fn job(n: usize) -> JobId {
        JobId(Cid::of(Codec::Raw, &n.to_be_bytes()))
    }

    fn error(step: Step, at: u64) -> JobError {
        JobError { step, at: Time(at), reason: "no".into() }
    }

    #[test]
    fn the_last_error_of_each_step_is_kept_until_the_step_succeeds() {
        let errors = JobErrors::default();
        let (all, third) = (None, Some(TaskIndex(3)));
        for (task, step, at) in
            [(all, Step::Publish, 1), (all, Step::Publish, 2), (third, Step::Keep, 3)]
        {
            errors.record((job(1), task), error(step, at), |_| true);
        }
        assert_eq!(errors.of(&job(1)), [error(Step::Publish, 2), error(Step::Keep, 3)]);
        errors.clear(&job(1), Step::Publish, all);
        errors.clear(&job(1), Step::Keep, Some(TaskIndex(4)));
        assert_eq!(errors.of(&job(1)), [error(Step::Keep, 3)]);
        errors.clear(&job(1), Step::Keep, third);
        assert_eq!(errors.of(&job(1)), []);
    }

    #[test]
    fn errors_are_kept_for_a_bounded_number_of_jobs_and_those_of_ended_jobs_make_room() {
        let errors = JobErrors::default();
        let record = |n, at, ended| {
            errors.record((job(n), None), error(Step::Keep, at), |job| *job != ended);
        };
        (0..=MAX_JOBS).for_each(|n| record(n, 1, job(MAX_JOBS + 1)));
        assert_eq!(errors.of(&job(MAX_JOBS)), []);
        record(0, 2, job(1));
        assert_eq!(errors.of(&job(0)), [error(Step::Keep, 2)]);
        record(MAX_JOBS, 3, job(1));
        assert_eq!(errors.of(&job(MAX_JOBS)), [error(Step::Keep, 3)]);
        record(1, 4, job(1));
        assert_eq!(errors.of(&job(1)), [], "it has ended");
    }
}
