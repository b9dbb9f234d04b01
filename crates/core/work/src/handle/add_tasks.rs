//! The home adds tasks to a standing order, or closes it.

use crate::{Error, Work, state::AddedTasks, step::StepContext};
use protocol::{JobEvent, JobId, TaskIndex, limits};

impl Work {
    pub(crate) fn on_add_tasks(
        &mut self,
        job: JobId,
        added: AddedTasks,
        step: &mut StepContext<'_>,
    ) {
        let AddedTasks { addition, id, tasks, size_bytes, .. } = added;
        // The node has checked this too. Meanwhile the order may have changed.
        if self.check_addition(&job, addition.first, tasks, size_bytes).is_err() {
            self.counts.late += 1;
            return;
        }
        let Some(record) = self.jobs.get_mut(&job) else { return };
        record.additions.push(added);
        record.tasks.add(tasks);
        record.progress.waiting += tasks;
        self.additions.insert(id, job);
        if let Some(root) = self.guests.of_job(&job).map(|guest| guest.root) {
            self.on_guest(crate::products::guests::GuestInput::Stored {
                root,
                bytes: size_bytes.into(),
            });
        }
        step.event(job, JobEvent::Added { first: addition.first, tasks });
        step.jobs_to_schedule.insert(job);
    }

    pub(crate) fn on_close(&mut self, job: JobId, step: &mut StepContext<'_>) {
        let Some(record) = self.jobs.get_mut(&job) else {
            self.counts.late += 1;
            return;
        };
        if std::mem::take(&mut record.open) {
            step.event(job, JobEvent::Closed);
            step.changed_jobs.insert(job);
        }
    }

    /// Checks that a standing order can take these tasks now, from index `first` on. `size_bytes`
    /// is the size of their table.
    ///
    /// # Errors
    /// [`Error::Closed`], [`Error::NotNext`] or [`Error::FullOrder`], and the errors of
    /// [`Self::check_submission`] about tasks.
    pub fn check_addition(
        &self,
        job: &JobId,
        first: TaskIndex,
        tasks: u32,
        size_bytes: u32,
    ) -> Result<(), Error> {
        let record = self.jobs.get(job).filter(|record| record.open).ok_or(Error::Closed)?;
        let count = record.task_count();
        if first.0 != count {
            return Err(Error::NotNext { next: TaskIndex(count) });
        }
        let sizes = record.additions.iter().map(|added| u64::from(added.size_bytes));
        let all_bytes = sizes.sum::<u64>() + u64::from(size_bytes);
        let most = record.order.payload.most_tasks();
        let is_full = count.saturating_add(tasks) > most
            || record.additions.len() >= limits::ADDITIONS
            || all_bytes > limits::ADDED_BYTES as u64;
        if is_full {
            return Err(Error::FullOrder { tasks: count });
        }
        self.check_tasks(&record.submitter(), tasks)
    }

    /// The job that statements with this id are about.
    pub fn job_of(&self, id: JobId) -> JobId {
        self.additions.get(&id).copied().unwrap_or(id)
    }
}
