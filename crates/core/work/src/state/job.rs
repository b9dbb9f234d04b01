//! The state of one job. The files of the folder `job` have the methods for each part of it.

mod additions;
mod candidates;
mod claims;
mod contests;
mod ledger_txs;
mod replicas;

pub(crate) use additions::AddedTasks;

use super::{
    BatchStore, CandidateIndex, Draw, JobTimes, Jump, PendingTx, PendingTxState, RecoveredTx,
    Resources, Ruling, Settlement, TaskTimes, Tasks, UnfinishedTask,
};
use crate::{queue::grouping::DrawnAhead, segments::SegmentState};
use identity::{Digest, PublicKey, Signed};
use protocol::{
    CommitBatch, Contradiction, Height, Job, JobId, RevealBatch, TaskIndex, Time, pairs,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The number of tasks in each state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Progress {
    /// Not started.
    pub waiting: u32,
    /// Replicas are running.
    pub running: u32,
    /// Agreed, but not final yet.
    pub agreed: u32,
    pub settled: u32,
    /// Ended without agreement.
    pub unsettled: u32,
}

/// A job whose receipt is not stored yet.
///
/// Snapshots store all fields side by side. `serde(flatten)` cannot read them into nested structs,
/// because it takes keys and digests for text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct JobRecord {
    // The order and its draw.
    pub(crate) id: JobId,
    pub(crate) order: Signed<Job>,
    pub(crate) admitted: Time,
    /// Jobs that must succeed before this one is drawn.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) held: BTreeSet<JobId>,
    /// `None` while a sealed order waits for the ledger, or the order is held.
    pub(crate) draw: Option<Draw>,
    /// When the home requests the draw again.
    #[serde(rename = "ordering")]
    pub(crate) order_retry_at: Option<Time>,

    // The tasks.
    pub(crate) tasks: Tasks,
    /// The tables that were added to a standing order, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) additions: Vec<AddedTasks>,
    #[serde(default, skip_serializing_if = "SegmentState::is_unused")]
    pub(crate) segments: SegmentState,
    /// Whether tasks can be added.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) open: bool,
    /// The first task that has not started and is not earmarked.
    pub(crate) next: u32,
    /// Tasks that have not started, by the node that has their inputs or their group.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty", with = "pairs")]
    pub(crate) earmarked: BTreeMap<CandidateIndex, BTreeSet<TaskIndex>>,
    /// `Some` if the job starts its tasks in groups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) drawn_ahead: Option<DrawnAhead>,
    /// Whether any task has succeeded soon after its assignment.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_short_tasks: bool,
    /// Thousandths of the large inputs that nodes had when the job started.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty", with = "pairs")]
    pub(crate) input_shares: BTreeMap<PublicKey, u32>,
    pub(crate) progress: Progress,
    #[serde(default)]
    pub(crate) times: JobTimes,
    /// Details of the first tasks that ended without agreement.
    #[serde(rename = "left", default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) unfinished: Vec<UnfinishedTask>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) spending: Option<crate::products::budget::Spending>,

    // The queue.
    /// A paused job starts no replicas.
    #[serde(default)]
    pub(crate) paused: bool,
    /// A private job was cancelled, so its receipt does not wait for results that have not arrived.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) abandoned: bool,
    /// The number of the last assignment to this job, or of the one before its admission.
    #[serde(rename = "served", default)]
    pub(crate) last_turn: u64,
    /// Tasks whose first replica waits for another node.
    #[serde(rename = "loose", default)]
    pub(crate) tasks_to_reassign: BTreeSet<TaskIndex>,
    /// The nodes of the last [`crate::Input::Boot`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) measured: Option<BTreeSet<PublicKey>>,

    // The statements of nodes.
    pub(crate) commits: BatchStore<CommitBatch>,
    pub(crate) reveals: BatchStore<RevealBatch>,
    pub(crate) outcome_bytes: u64,
    pub(crate) contradictions: Vec<Contradiction>,
    /// The nodes of [`Self::contradictions`].
    pub(crate) accused: BTreeSet<CandidateIndex>,

    // Disputes and rulings.
    /// Tasks that wait for a ruling, and when the home files their dispute again.
    #[serde(with = "pairs")]
    pub(crate) disputes: BTreeMap<TaskIndex, Time>,
    /// Verdicts on tasks that had not ended at that time.
    #[serde(with = "pairs")]
    pub(crate) rulings: BTreeMap<TaskIndex, Ruling>,
    /// Disputes that the ledger refused, with its reasons.
    #[serde(with = "pairs")]
    pub(crate) dispute_refusals: BTreeMap<TaskIndex, String>,
    /// See [`Self::has_contest`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty", with = "pairs")]
    pub(crate) contests: BTreeMap<TaskIndex, contests::ContestRecord>,

    // Transactions on their way to the ledger, and the receipt.
    #[serde(with = "pairs")]
    pub(crate) agreed: BTreeMap<TaskIndex, Settlement>,
    /// Until this time, agreed tasks wait for more tasks to share a transaction.
    #[serde(rename = "gathers", default)]
    pub(crate) gather_until: Time,
    /// How long they wait in the standing order of a flow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) flow_period_ms: Option<u64>,
    /// Agreed steps of a flow that stay off the ledger, grouped as for transactions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) covered: Vec<PendingTx>,
    #[serde(rename = "shipments", with = "pairs")]
    pub(crate) pending_txs: BTreeMap<Digest, PendingTx>,
    /// Accepted transactions whose content only the ledger still has, with their blocks.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty", with = "pairs")]
    pub(crate) released_txs: BTreeMap<Digest, Height>,
    /// See [`Self::withdrawals`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty", with = "pairs")]
    pub(crate) withdrawn: BTreeMap<TaskIndex, u32>,
    /// Transactions that wait for the ledger.
    pub(crate) in_flight: usize,
    /// Transactions that the ledger has and [`Self::pending_txs`] does not.
    #[serde(rename = "found", default, skip_serializing_if = "BTreeMap::is_empty", with = "pairs")]
    pub(crate) recovered_txs: BTreeMap<Digest, RecoveredTx>,
    /// When the home requests the receipt again.
    #[serde(rename = "store")]
    pub(crate) receipt_retry_at: Option<Time>,
}

impl JobRecord {
    pub(crate) fn new(
        order: Signed<Job>,
        draw: Option<Draw>,
        admitted: Time,
        last_turn: u64,
    ) -> Self {
        let (count, open) = (order.payload.tasks, order.payload.kind.accepts_tasks());
        Self {
            id: order.payload.id(),
            order,
            admitted,
            held: BTreeSet::new(),
            draw,
            order_retry_at: None,
            tasks: Tasks::new(count),
            additions: Vec::new(),
            segments: SegmentState::default(),
            open,
            next: 0,
            earmarked: BTreeMap::new(),
            drawn_ahead: None,
            has_short_tasks: false,
            input_shares: BTreeMap::new(),
            progress: Progress { waiting: count, ..Progress::default() },
            times: JobTimes::default(),
            unfinished: Vec::new(),
            spending: None,
            paused: false,
            abandoned: false,
            last_turn,
            tasks_to_reassign: BTreeSet::new(),
            measured: None,
            commits: BatchStore::default(),
            reveals: BatchStore::default(),
            outcome_bytes: 0,
            contradictions: Vec::new(),
            accused: BTreeSet::new(),
            disputes: BTreeMap::new(),
            rulings: BTreeMap::new(),
            dispute_refusals: BTreeMap::new(),
            contests: BTreeMap::new(),
            agreed: BTreeMap::new(),
            gather_until: Time::default(),
            flow_period_ms: None,
            covered: Vec::new(),
            pending_txs: BTreeMap::new(),
            released_txs: BTreeMap::new(),
            withdrawn: BTreeMap::new(),
            in_flight: 0,
            recovered_txs: BTreeMap::new(),
            receipt_retry_at: None,
        }
    }

    /// Shifts all times after the clock jumped.
    pub(crate) fn shift(&mut self, jump: Jump) {
        jump.shift(&mut self.gather_until);
        let waits = self.order_retry_at.iter_mut().chain(&mut self.receipt_retry_at);
        waits.chain(self.disputes.values_mut()).for_each(|at| jump.shift(at));
        for pending in self.pending_txs.values_mut() {
            jump.shift(&mut pending.sent);
            if let PendingTxState::Sent(again) = &mut pending.state {
                jump.shift(again);
            }
        }
        self.tasks.all_attempts_mut().for_each(|attempts| attempts.shift(jump));
    }

    /// Whether the job starts no replicas until it is resumed.
    pub fn is_paused(&self) -> bool {
        self.paused
    }

    pub fn is_abandoned(&self) -> bool {
        self.abandoned
    }

    /// Tasks that have not ended.
    pub(crate) fn pending_tasks(&self) -> u64 {
        let Progress { waiting, running, agreed, .. } = self.progress;
        u64::from(waiting)
            + u64::from(running)
            + u64::from(agreed.saturating_sub(self.covered_count()))
    }

    /// The resources that each replica reserves.
    pub(crate) fn resources(&self) -> Resources {
        let job = &self.order.payload;
        let (cpus, gpus) = (job.terms.needs.cpus, job.terms.needs.gpus);
        let reserves = cpus > 0 || gpus > 0;
        let memory_bytes = if reserves { job.limits.bounded().memory_bytes } else { 0 };
        Resources { cpus, memory_bytes, gpus }
    }

    /// The signed order.
    pub fn order(&self) -> &Signed<Job> {
        &self.order
    }

    /// Jobs of this home that must succeed before this one is drawn.
    pub fn held(&self) -> impl Iterator<Item = &JobId> {
        self.held.iter()
    }

    pub fn admitted(&self) -> Time {
        self.admitted
    }

    pub fn times(&self) -> JobTimes {
        self.times
    }

    /// The milestones of a task.
    pub fn times_of(&self, task: TaskIndex) -> TaskTimes {
        self.tasks.get(task).map(|record| record.times).unwrap_or_default()
    }

    /// Details of a task that ended without agreement, if they are kept.
    pub fn unfinished_task(&self, task: TaskIndex) -> Option<&UnfinishedTask> {
        self.unfinished.iter().find(|left| left.task == task)
    }

    /// The number of tasks in each state.
    pub fn progress(&self) -> Progress {
        self.progress
    }

    /// Whether every task is final, covered or ended without agreement, and none can be added.
    pub fn is_finished(&self) -> bool {
        self.progress.settled + self.progress.unsettled + self.covered_count() == self.task_count()
            && self.in_flight == 0
            && !self.open
            && self.segments.waiting.is_empty()
    }

    /// Whether the job only waits for its draw.
    pub(crate) fn awaits_draw(&self) -> bool {
        self.draw.is_none() && self.held.is_empty() && !self.is_finished()
    }

    /// The number of final tasks that ended with exit 0, and have no refuted segment.
    pub(crate) fn succeeded(&self) -> u32 {
        let successes = self.outcomes().filter(|outcome| outcome.end.is_success());
        let count = successes.filter(|outcome| !self.is_in_refuted_chain(outcome.task)).count();
        u32::try_from(count).unwrap_or(u32::MAX)
    }
}
