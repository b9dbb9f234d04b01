//! What users can see of a job: its tasks, replicas and outcomes.

use crate::state::{
    CandidateIndex, JobRecord, PendingTx, PendingTxState, Replica, TaskRecord, TaskState,
    attempt_of,
};
use identity::{Digest, PublicKey};
use protocol::{
    Attempt, Contradiction, Height, Job, NotAgreed, Outcome, ReplicaState, RevealBatch, TaskIndex,
    draw,
};
use std::collections::BTreeSet;

/// The status of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TaskStatus<'a> {
    /// The task has not started.
    Waiting,
    /// The task is assigned to nodes, or waits for some.
    Running {
        /// Nodes that have the task, or that the task waits for.
        replicas: usize,
        /// Replicas that have committed.
        committed: usize,
        /// Replicas that have revealed.
        revealed: usize,
        /// Too few candidates are available now.
        short: bool,
    },
    /// Enough replicas agree; the ledger has not accepted the agreement yet.
    Agreed(&'a Outcome),
    /// The ledger accepted the agreement.
    Final(&'a Outcome, Height),
    /// The task ended without agreement.
    Unsettled(&'a NotAgreed),
}

pub(crate) fn replica_state(replica: &Replica) -> ReplicaState {
    match (replica.live, replica.reveal, replica.commit) {
        (false, ..) => ReplicaState::Lost,
        (true, Some(_), _) => ReplicaState::Revealed,
        (true, None, Some(_)) => ReplicaState::Committed,
        (true, None, None) => ReplicaState::Assigned,
    }
}

/// A transaction that the ledger accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Included {
    /// Its digest without the signature of the home.
    pub tx: Digest,
    /// Height of the block.
    pub height: Height,
}

impl JobRecord {
    /// The owner that ordered the job.
    pub fn submitter(&self) -> PublicKey {
        Job::submitter(&self.order)
    }

    /// The status of a task; `None` if the job has no such task.
    pub fn status(&self, task: TaskIndex) -> Option<TaskStatus<'_>> {
        let Some(record) = self.tasks.get(task) else {
            let ended = self.tasks.why(task).map(TaskStatus::Unsettled);
            return self.tasks.has(task).then(|| ended.unwrap_or(TaskStatus::Waiting));
        };
        Some(match &record.state {
            TaskState::Waiting => TaskStatus::Waiting,
            TaskState::Open(attempts) => {
                let live = attempts.live();
                let count = |what: fn(&Replica) -> bool| {
                    live.iter().filter(|attempt| what(attempts.replica(**attempt))).count()
                };
                TaskStatus::Running {
                    replicas: attempts.chosen(),
                    committed: count(|replica| replica.commit.is_some()),
                    revealed: count(|replica| replica.reveal.is_some()),
                    short: attempts.lacks_candidates,
                }
            }
            TaskState::Agreed { outcome, .. } => TaskStatus::Agreed(outcome),
            TaskState::Final { outcome, height, .. } => TaskStatus::Final(outcome, *height),
            TaskState::Unsettled { why, .. } => TaskStatus::Unsettled(why),
            TaskState::RejectedByLedger { .. } => {
                TaskStatus::Unsettled(&NotAgreed::RefusedByLedger)
            }
        })
    }

    /// Skipped candidates of a running task, sorted by node.
    pub fn skips(&self, task: TaskIndex) -> Vec<draw::Skip> {
        match self.tasks.get(task).map(|record| &record.state) {
            Some(TaskState::Open(attempts)) => attempts
                .skips
                .iter()
                .map(|(candidate, reason)| draw::Skip {
                    node: self.node(*candidate),
                    reason: *reason,
                })
                .collect(),
            _ => Vec::new(),
        }
    }

    /// The replicas of a task in the order of their attempts. After an agreement, these are the
    /// ones that agree.
    pub fn replicas(&self, task: TaskIndex) -> Vec<(Attempt, PublicKey, ReplicaState)> {
        let Some(record) = self.tasks.get(task) else { return Vec::new() };
        let agreed = self.executor_candidates(task);
        let status = |attempt: Attempt, candidate: &CandidateIndex| match &record.state {
            TaskState::Open(attempts) => Some(replica_state(attempts.replica(attempt))),
            _ => agreed.contains(candidate).then_some(ReplicaState::Revealed),
        };
        let replica = |(at, candidate): (usize, &CandidateIndex)| {
            let attempt = attempt_of(at);
            Some((attempt, self.node(*candidate), status(attempt, candidate)?))
        };
        record.assigned.iter().enumerate().filter_map(replica).collect()
    }

    /// The nodes that agree on a task, in the order of their attempts; empty before an agreement.
    pub fn executors(&self, task: TaskIndex) -> Vec<PublicKey> {
        self.executor_candidates(task).iter().map(|candidate| self.node(*candidate)).collect()
    }

    fn executor_candidates(&self, task: TaskIndex) -> &[CandidateIndex] {
        match self.tasks.get(task).map(|record| &record.state) {
            Some(
                TaskState::Agreed { executors, .. }
                | TaskState::Final { executors, .. }
                | TaskState::RejectedByLedger { executors, .. },
            ) => executors,
            _ => &[],
        }
    }

    /// The outcomes of all final tasks, sorted by task.
    pub fn outcomes(&self) -> impl Iterator<Item = &Outcome> {
        self.tasks.rows().filter_map(|(_, record)| match &record.state {
            TaskState::Final { outcome, .. } => Some(&**outcome),
            _ => None,
        })
    }

    /// All transactions that the ledger accepted, sorted by height and digest.
    pub fn included(&self) -> Vec<Included> {
        let included = |(tx, pending): (&Digest, &PendingTx)| match pending.state {
            PendingTxState::Included(height) => Some(Included { tx: *tx, height }),
            PendingTxState::Sent(_) | PendingTxState::Refused(_) => None,
        };
        let adopted = self.recovered_txs.iter().filter(|(_, found)| found.adopted);
        let adopted = adopted.map(|(tx, found)| Included { tx: *tx, height: found.height });
        let pending = self.pending_txs.iter().filter_map(included);
        let released = self.released_txs.iter().map(|(&tx, &height)| Included { tx, height });
        let mut all: Vec<_> = pending.chain(adopted).chain(released).collect();
        all.sort_by_key(|included| (included.height, included.tx));
        all
    }

    /// Tasks that ended without agreement, sorted.
    pub fn unsettled(&self) -> Vec<(TaskIndex, NotAgreed)> {
        let ended = |(task, record): (TaskIndex, &TaskRecord)| match &record.state {
            TaskState::Unsettled { why, .. } => Some((task, why.clone())),
            TaskState::RejectedByLedger { .. } => Some((task, NotAgreed::RefusedByLedger)),
            _ => None,
        };
        let range = |(from, count, why): (TaskIndex, u32, &NotAgreed)| {
            let why = why.clone();
            (from.0..from.0 + count).map(move |task| (TaskIndex(task), why.clone()))
        };
        let mut all: Vec<_> = self.tasks.rows().filter_map(ended).collect();
        all.extend(self.tasks.ranges().flat_map(range));
        all.sort_by_key(|(task, _)| *task);
        all
    }

    /// Ranges of tasks that ended before they started: the first task, their number, and the
    /// reason.
    pub fn unstarted_ranges(&self) -> impl Iterator<Item = (TaskIndex, u32, &NotAgreed)> {
        self.tasks.ranges()
    }

    /// No earlier task waits or runs. The search begins at the latest tasks.
    pub fn first_open_task(&self) -> TaskIndex {
        let running =
            self.tasks.rows().rev().filter(|(_, row)| matches!(row.state, TaskState::Open(_)));
        let running = running.map(|(task, _)| task).take(self.progress.running as usize);
        let earmarked = self.earmarked.values().filter_map(|tasks| tasks.first().copied());
        running.chain(earmarked).fold(TaskIndex(self.next), TaskIndex::min)
    }

    /// All tasks that have started, sorted.
    pub fn started_tasks(&self) -> impl DoubleEndedIterator<Item = TaskIndex> {
        self.tasks.rows().map(|(task, _)| task)
    }

    /// The batches with the reveals of tasks that ended in dissent without a verdict, each batch
    /// once.
    pub fn dissent(&self) -> Vec<RevealBatch> {
        let mut numbers = BTreeSet::new();
        for (_, record) in self.tasks.rows() {
            if let TaskState::Unsettled { why, reveals } = &record.state
                && matches!(why, NotAgreed::Dissent | NotAgreed::Undecided)
            {
                numbers.extend(reveals);
            }
        }
        numbers.into_iter().map(|number| self.reveals.get(number).clone()).collect()
    }

    /// Contradicting statements, one pair for each node that made some.
    pub fn contradictions(&self) -> &[Contradiction] {
        &self.contradictions
    }

    /// Transactions that the ledger refused, with its reasons.
    pub fn refusals(&self) -> impl Iterator<Item = (&Digest, &str)> {
        self.pending_txs.iter().filter_map(|(tx, pending)| match &pending.state {
            PendingTxState::Refused(reason) => Some((tx, reason.as_str())),
            _ => None,
        })
    }
}
