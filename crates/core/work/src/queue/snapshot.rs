//! The order in which jobs get free slots.
//!
//! Jobs are sorted by priority, then by deadline, then by how little their submitter has running,
//! then by how long ago they last got a slot. Every [`FAIR_TURN`]th slot ignores all but the last
//! of these, so no job starves: of `n` jobs that could use a slot of a node, each gets one within
//! `16 n` slots of that node.

use crate::{JobRecord, Work, queue::dispatch::Assignment};
use identity::PublicKey;
use protocol::{JobId, Priority, Time};
use std::collections::{BTreeMap, BTreeSet};

/// Every `FAIR_TURN`th assignment goes to the job that has waited longest for one.
pub const FAIR_TURN: u64 = 16;

/// The position of a job in the queue. The smallest rank comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    /// The number of the job's last assignment in a fair turn, else 0.
    before: u64,
    priority: Priority,
    /// `Time(u64::MAX)` if the job has none.
    deadline: Time,
    /// Running replicas of the submitter.
    share: u64,
    last_turn: u64,
    job: JobId,
}

/// A job with unfinished tasks.
#[derive(Clone, Debug)]
pub(crate) struct QueuedJob {
    pub(crate) job: JobId,
    pub(crate) submitter: PublicKey,
    /// Its own priority, or a higher one of an order that is held for it.
    pub(crate) priority: Priority,
    deadline: Time,
    last_turn: u64,
    /// Tasks that have not started, or wait for reassignment.
    pub(crate) tasks_to_start: u32,
    pub(crate) running: u32,
    /// Replicas of each task.
    pub(crate) replicas: u64,
    /// Whether a score chooses the node of the first replica, instead of the draw.
    pub(crate) scored: bool,
}

/// The queue, and how much is running.
#[derive(Clone, Debug, Default)]
pub(crate) struct QueueSnapshot {
    /// Sorted by job id.
    entries: Vec<QueuedJob>,
    shares: BTreeMap<PublicKey, u64>,
    /// Running tasks of all jobs.
    pub(crate) open: u64,
}

impl QueueSnapshot {
    pub(crate) fn entries(&self) -> &[QueuedJob] {
        &self.entries
    }

    pub(crate) fn find(&self, job: &JobId) -> Option<usize> {
        self.entries.binary_search_by_key(job, |entry| entry.job).ok()
    }

    /// Running replicas of a submitter.
    pub(crate) fn share(&self, submitter: &PublicKey) -> u64 {
        self.shares.get(submitter).copied().unwrap_or(0)
    }

    /// The rank of an entry, in a fair turn or another one.
    pub(crate) fn rank(&self, at: usize, fair: bool) -> Rank {
        let QueuedJob { job, submitter, priority, deadline, last_turn, .. } = self.entries[at];
        let before = if fair { last_turn } else { 0 };
        Rank { before, priority, deadline, share: self.share(&submitter), last_turn, job }
    }

    /// The first of these jobs that has tasks to start.
    pub(crate) fn first(&self, of: &BTreeSet<JobId>, fair: bool) -> Option<usize> {
        let tasks_to_start = of.iter().filter_map(|job| self.find(job));
        tasks_to_start
            .filter(|at| self.entries[*at].tasks_to_start > 0)
            .min_by_key(|at| self.rank(*at, fair))
    }

    /// Updates an entry after one of its tasks was assigned.
    pub(crate) fn record_assignment(&mut self, at: usize, last_turn: u64, assignment: Assignment) {
        let entry = &mut self.entries[at];
        entry.last_turn = last_turn;
        if !matches!(assignment, Assignment::Queued(_)) {
            entry.tasks_to_start = entry.tasks_to_start.saturating_sub(1);
        }
        if matches!(assignment, Assignment::New(_)) {
            entry.running += 1;
            self.open += 1;
            *self.shares.entry(entry.submitter).or_default() += entry.replicas;
        }
    }
}

impl Work {
    /// Builds a snapshot of the queue.
    pub(crate) fn queue_snapshot(&self) -> QueueSnapshot {
        let inherited = self.inherited();
        let mut queue = QueueSnapshot::default();
        for (job, record) in &self.jobs {
            let running = u64::from(record.progress.running);
            if running > 0 {
                queue.open += running;
                *queue.shares.entry(record.submitter()).or_default() +=
                    running * record.replicas_per_task();
            }
            let idle = record.draw.is_none() || record.paused;
            if idle || record.progress.running + record.progress.waiting == 0 {
                continue;
            }
            let priority = record.order.payload.terms.priority;
            queue.entries.push(QueuedJob {
                job: *job,
                submitter: record.submitter(),
                priority: inherited.get(job).copied().map_or(priority, |p| p.min(priority)),
                deadline: record.order.payload.terms.deadline.unwrap_or(Time(u64::MAX)),
                last_turn: record.last_turn,
                tasks_to_start: record.tasks_to_start(),
                running: record.progress.running,
                replicas: record.replicas_per_task(),
                scored: self.is_scored(record),
            });
        }
        queue
    }

    /// Priorities that jobs inherit from orders that are held for them.
    fn inherited(&self) -> BTreeMap<JobId, Priority> {
        let mut inherited = BTreeMap::new();
        for record in self.jobs.values() {
            let priority = record.order.payload.terms.priority;
            for other in &record.held {
                let most = inherited.entry(*other).or_insert(priority);
                *most = priority.min(*most);
            }
        }
        inherited
    }
}

impl JobRecord {
    /// Replicas that one task has if none is lost.
    pub(crate) fn replicas_per_task(&self) -> u64 {
        u64::from(self.order.payload.verification.k)
    }

    /// Tasks that have not started, or wait for reassignment.
    pub(crate) fn tasks_to_start(&self) -> u32 {
        let tasks_to_reassign = u32::try_from(self.tasks_to_reassign.len()).unwrap_or(u32::MAX);
        self.progress.waiting.saturating_add(tasks_to_reassign)
    }
}
