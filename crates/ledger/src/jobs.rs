//! The final tasks of each job, until the job expires.

use crate::trie::{Expires, Trie};
use identity::Digest;
use protocol::{AuditCount, JobId, TaskIndex, Time};
use serde::{Deserialize, Serialize};

/// The final tasks of a job, with one bit for each task. Dropped when the job expires, because no
/// receipt can come after that.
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

impl Jobs {
    /// Counts the jobs one by one.
    pub(crate) fn count(&self) -> usize {
        self.records.iter().count()
    }

    pub(crate) fn is_final(&self, job: &JobId, task: TaskIndex) -> bool {
        self.records.get(&key(job)).is_some_and(|record| {
            let byte = record.settled.get(task.0 as usize / 8).copied().unwrap_or(0);
            byte >> (task.0 % 8) & 1 == 1
        })
    }

    /// Marks tasks as final.
    pub(crate) fn settle(
        &mut self,
        job: &JobId,
        tasks: u32,
        expires: Time,
        settled: impl Iterator<Item = TaskIndex>,
    ) {
        let key = key(job);
        if self.records.get(&key).is_none() {
            let bytes = vec![0; tasks.div_ceil(8) as usize];
            let record = Record { tasks, expires, settled: bytes, picked: 0, audited: 0 };
            self.records.insert(key, record);
        }
        self.records.update(&key, |record| {
            for task in settled {
                // Tasks can be added to a standing order.
                let bytes = task.0 as usize / 8 + 1;
                if record.settled.len() < bytes {
                    record.settled.resize(bytes, 0);
                }
                record.settled[task.0 as usize / 8] |= 1 << (task.0 % 8);
            }
        });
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
