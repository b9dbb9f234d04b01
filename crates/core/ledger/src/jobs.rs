//! The final tasks of each job, until the job expires.

use crate::{
    Ledger, Quota, Refusal,
    quota::PARTY_RULES,
    trie::{Expires, Trie},
};
use identity::{Digest, Signed};
use protocol::{AuditCount, Checkpoints, Job, JobId, TaskIndex, Time};
use serde::{Deserialize, Serialize};

/// The memory of a job without its tasks, or of a sealed order.
pub(crate) const RECORD_BYTES: u64 = 250;

/// The final tasks of a job, with one bit for each task up to the last final one. Dropped when the
/// job has expired and its tasks can no longer be disputed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Record {
    /// As in the order.
    tasks: u32,
    expires: Time,
    #[serde(with = "serde_bytes")]
    settled: Vec<u8>,
    /// Final tasks that were chosen for an audit.
    picked: u32,
    /// Final tasks that were audited.
    audited: u32,
}

impl Expires for Record {
    fn expires(&self) -> Time {
        self.expires
    }
}

/// Jobs that have final tasks and have not expired.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Jobs {
    records: Trie<Record>,
}

/// The key of a job in a [`Trie`].
pub(crate) fn key(job: &JobId) -> Digest {
    Digest::of("polity job", &[&job.0.to_bytes()])
}

/// The key of a task in a [`Trie`].
pub(crate) fn task_key(job: &JobId, task: TaskIndex) -> Digest {
    Digest::of("polity task", &[&job.0.to_bytes(), &task.0.to_be_bytes()])
}

impl Ledger {
    /// Marks tasks as final, and charges the submitter for the memory.
    pub(crate) fn settle_tasks(
        &mut self,
        id: &JobId,
        order: &Signed<Job>,
        settled: impl Iterator<Item = TaskIndex> + Clone,
        time: Time,
    ) -> Result<(), Refusal> {
        let (key, Job { tasks, expires, .. }) = (key(id), &order.payload);
        let declared = if self.rules() < PARTY_RULES { tasks.div_ceil(8) } else { 0 };
        let needed = settled.clone().map(|task| task.0 / 8 + 1).fold(declared, u32::max) as usize;
        let stored = self.jobs.records.get(&key).map(|record| record.settled.len());
        let added = needed.saturating_sub(stored.unwrap_or(0));
        // The bitmap counts twice, because a checkpoint has a copy of the same size.
        let cost = 2 * added as u64 + if stored.is_none() { RECORD_BYTES } else { 0 };
        // The record of a job in segments stays longer.
        let cost = cost * order.payload.terms.checkpoints.map_or(1, |_| Checkpoints::LIFETIMES);
        self.charge(self.account(&Job::submitter(order)), &[(Quota::JobBytes, cost)], time)?;
        if stored.is_none() {
            let (tasks, expires) = (*tasks, *expires);
            let record = Record { tasks, expires, settled: Vec::new(), picked: 0, audited: 0 };
            self.jobs.records.insert(key, record);
        }
        self.jobs.records.update(&key, |record| {
            record.settled.resize(record.settled.len() + added, 0);
            for task in settled {
                record.settled[task.0 as usize / 8] |= 1 << (task.0 % 8);
            }
        });
        Ok(())
    }
}

impl Jobs {
    /// Counts the jobs one by one.
    pub(crate) fn count(&self) -> usize {
        self.records.iter().count()
    }

    pub(crate) fn is_final(&self, job: &JobId, task: TaskIndex) -> bool {
        self.find_final(job, [task]).is_some()
    }

    pub(crate) fn find_final(
        &self,
        job: &JobId,
        tasks: impl IntoIterator<Item = TaskIndex>,
    ) -> Option<TaskIndex> {
        let record = self.records.get(&key(job))?;
        tasks.into_iter().find(|task| {
            let byte = record.settled.get(task.0 as usize / 8).copied().unwrap_or(0);
            byte >> (task.0 % 8) & 1 == 1
        })
    }

    /// Counts a task that was chosen for an audit.
    pub(crate) fn add_picked(&mut self, job: &JobId) {
        self.records.update(&key(job), |record| record.picked += 1);
    }

    /// Counts a task that was audited.
    pub(crate) fn add_audited(&mut self, job: &JobId) {
        self.records.update(&key(job), |record| record.audited += 1);
    }

    /// The number of tasks of a job that were chosen for an audit, and of those that were audited.
    pub(crate) fn audit_count(&self, job: &JobId) -> AuditCount {
        let record = self.records.get(&key(job));
        record.map(|r| AuditCount { picked: r.picked, audited: r.audited }).unwrap_or_default()
    }

    /// Drops jobs that expired before `time`.
    pub(crate) fn prune(&mut self, time: Time) {
        self.records.prune(time);
    }

    /// A digest of the whole content.
    pub(crate) fn root(&self) -> Digest {
        self.records.root()
    }
}
