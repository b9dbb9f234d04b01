//! Quotas: how much one submitter may have running.

use crate::{Config, Error, JobRecord, Work};
use identity::PublicKey;
use protocol::{JobId, Quota, QuotaInfo, Time};
use std::collections::BTreeSet;

/// Maximum number of submitters with a quota of their own.
pub(crate) const QUOTAS: usize = 4_096;

impl Work {
    /// The quota of submitters that have none of their own.
    pub fn default_quota(&self) -> Quota {
        self.config.quota
    }

    /// The quotas of all submitters that have one of their own or jobs in progress, sorted by
    /// submitter.
    pub fn quota_infos(&self) -> Vec<QuotaInfo> {
        let with_jobs = self.jobs.values().map(JobRecord::submitter);
        let all: BTreeSet<_> = self.quotas.keys().copied().chain(with_jobs).collect();
        all.iter().map(|submitter| self.quota_info(submitter)).collect()
    }

    /// The quota of a submitter and its use.
    pub fn quota_info(&self, submitter: &PublicKey) -> QuotaInfo {
        let quota = self.quota(submitter);
        let own = self.quotas.contains_key(submitter);
        let mut info = QuotaInfo { owner: *submitter, quota, own, jobs: 0, tasks: 0, replicas: 0 };
        for record in self.jobs.values().filter(|record| record.submitter() == *submitter) {
            info.jobs += 1;
            info.tasks += record.pending_tasks();
            info.replicas += u64::from(record.progress.running) * record.replicas_per_task();
        }
        info
    }

    /// Checks that the submitter can get a quota of its own.
    ///
    /// # Errors
    /// [`Error::Full`] if 4,096 other submitters have one.
    pub fn check_new_quota(&self, submitter: &PublicKey) -> Result<(), Error> {
        if self.quotas.len() >= QUOTAS && !self.quotas.contains_key(submitter) {
            return Err(Error::Full { what: "quotas", most: QUOTAS });
        }
        Ok(())
    }

    /// The quota of a submitter: its own, or the default.
    pub fn quota(&self, submitter: &PublicKey) -> Quota {
        self.quotas.get(submitter).copied().unwrap_or(self.config.quota)
    }

    /// Checks that the home can take one more job with this many tasks from any submitter.
    ///
    /// # Errors
    /// [`Error::TooManyJobs`] or [`Error::TooManyTasks`].
    pub fn check_capacity(&self, tasks: u32) -> Result<(), Error> {
        if self.jobs.len() >= self.config.jobs {
            return Err(Error::TooManyJobs { live: self.jobs.len() });
        }
        self.check_task_capacity(tasks)
    }

    fn check_task_capacity(&self, tasks: u32) -> Result<(), Error> {
        let Config { tasks: allowed, .. } = self.config;
        // Tasks that have ended use memory until the receipt is stored.
        let live = self.jobs.values().map(|record| u64::from(record.task_count())).sum();
        if live + u64::from(tasks) > u64::from(allowed) {
            return Err(Error::TooManyTasks { live, allowed });
        }
        Ok(())
    }

    /// Checks that the home can take one more job with this many tasks from this submitter. `node`
    /// calls this before it admits an order, with the current time and the deadline of the order.
    ///
    /// # Errors
    /// As [`Self::check_capacity`]; [`Error::QuotaOfJobs`] or [`Error::QuotaOfTasks`];
    /// [`Error::Deadline`] if it has passed.
    pub fn check_submission(
        &self,
        submitter: &PublicKey,
        tasks: u32,
        now: Time,
        deadline: Option<Time>,
    ) -> Result<(), Error> {
        self.check_capacity(tasks)?;
        let QuotaInfo { quota, jobs: live_jobs, tasks: live_tasks, .. } =
            self.quota_info(submitter);
        if live_jobs >= quota.jobs {
            return Err(Error::QuotaOfJobs { live: live_jobs, allowed: quota.jobs });
        }
        if live_tasks + u64::from(tasks) > u64::from(quota.tasks) {
            return Err(Error::QuotaOfTasks { live: live_tasks, allowed: quota.tasks });
        }
        if let Some(deadline) = deadline.filter(|deadline| *deadline <= now) {
            return Err(Error::Deadline { deadline });
        }
        Ok(())
    }

    /// Checks that the home can take further tasks from this submitter.
    pub(crate) fn check_tasks(&self, submitter: &PublicKey, tasks: u32) -> Result<(), Error> {
        self.check_task_capacity(tasks)?;
        let QuotaInfo { quota, tasks: live, .. } = self.quota_info(submitter);
        if live + u64::from(tasks) > u64::from(quota.tasks) {
            return Err(Error::QuotaOfTasks { live, allowed: quota.tasks });
        }
        Ok(())
    }

    /// Whether a job waits because its submitter's quota, or the limit for all jobs, is used up.
    pub fn is_capped(&self, job: &JobId) -> bool {
        self.capped.contains(job)
    }
}
