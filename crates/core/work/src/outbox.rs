//! The outbox groups agreed tasks into transactions and submits each of them until the ledger
//! answers.
//!
//! While a transaction of a job waits for the ledger, and for a moment after it was sent, the
//! agreed tasks of that job gather for the next one. Tasks then share signed batches and blocks.
//! Each block costs every node several disk writes, however much it holds.

use crate::{
    Effect, Work,
    state::{JobRecord, PendingTx, PendingTxState, Settlement, TaskState, Timer},
    step::StepContext,
};
use identity::canonical;
use protocol::{Attempt, JobEvent, JobId, NotAgreed, TaskIndex, Tx};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum size of a transaction without its order, batches and tasks.
const FRAME_BYTES: usize = 256;

/// Maximum size of an addition in a transaction.
const ADDITION_BYTES: usize = 80;

/// One replica of a task.
type ReplicaId = (TaskIndex, Attempt);

/// Whether a task could be added to a transaction.
enum Added {
    Yes,
    /// The batches of the task contradict those of the other tasks.
    Conflict,
    TooLarge,
}

/// A transaction under construction.
struct TxBuilder<'a> {
    record: &'a JobRecord,
    commits: BTreeSet<u32>,
    reveals: BTreeSet<u32>,
    tasks: Vec<Settlement>,
    committed: BTreeSet<ReplicaId>,
    revealed: BTreeSet<ReplicaId>,
    allowed_reveals: BTreeMap<TaskIndex, &'a BTreeSet<Attempt>>,
    size_bytes: usize,
}

impl Work {
    /// Puts the agreed tasks of a job into transactions, if it is time.
    pub(crate) fn publish(&mut self, job: JobId, step: &mut StepContext<'_>) {
        self.adopt_recovered(job, step);
        loop {
            let Some(record) = self.jobs.get(&job) else { return };
            let open = record.progress.waiting + record.progress.running;
            let ready = record.agreed.len();
            if ready == 0 || record.in_flight >= self.config.outbox {
                return;
            }
            // A standing order may get further tasks at any moment.
            let is_last = open == 0 && !record.open;
            let full = (ready >= self.config.batch_tasks && !record.is_of_flow()) || is_last;
            if !full && record.in_flight > 0 {
                return;
            }
            if !full && record.gather_until > step.now {
                self.timers.set(record.gather_until, Timer::Gather(job));
                return;
            }
            let max_tasks = self.config.batch_tasks;
            let max_bytes = self.config.tx_bytes;
            let Some(record) = self.jobs.get_mut(&job) else { return };
            if record.is_of_flow() {
                record.keep_covered(max_tasks, max_bytes);
            }
            let earliest = record.earliest_agreed(max_tasks);
            let agreed = earliest.as_ref().unwrap_or(&record.agreed);
            let (pending, too_large) = pack(record, agreed, max_tasks, max_bytes);
            for task in too_large {
                self.reject_tasks(job, &[task], step);
            }
            if let Some(pending) = pending {
                self.send(job, pending, step);
            }
        }
    }

    fn send(&mut self, job: JobId, mut pending: PendingTx, step: &mut StepContext<'_>) {
        let again = step.now.after_ms(self.config.republish_ms);
        pending.state = PendingTxState::Sent(again);
        pending.sent = step.now;
        let Some(record) = self.jobs.get_mut(&job) else { return };
        self.timers.remove(record.gather_until, Timer::Gather(job));
        for task in pending.task_indexes() {
            record.agreed.remove(&task);
        }
        let usual_ms = self.config.gather_ms.max(record.wide_gather_ms(step.now));
        record.gather_until = step.now.after_ms(record.flow_period_ms.unwrap_or(usual_ms));
        let agreements = Box::new(record.agreements(&pending));
        let tx = Tx::Agree(agreements.clone()).digest();
        record.pending_txs.insert(tx, pending);
        record.in_flight += 1;
        self.timers.set(again, Timer::Publish(job, tx));
        step.effect(Effect::Publish(agreements));
    }

    /// Submits a transaction again that still waits for the ledger.
    pub(crate) fn publish_again(
        &mut self,
        job: JobId,
        tx: identity::Digest,
        step: &mut StepContext<'_>,
    ) {
        let again = step.now.after_ms(self.config.republish_ms);
        let Some(record) = self.jobs.get_mut(&job) else { return };
        let Some(pending) = record.pending_txs.get_mut(&tx) else { return };
        let PendingTxState::Sent(at) = &mut pending.state else { return };
        self.timers.remove(*at, Timer::Publish(job, tx));
        *at = again;
        self.timers.set(again, Timer::Publish(job, tx));
        let Some(pending) = record.pending_txs.get(&tx) else { return };
        step.effect(Effect::Publish(Box::new(record.agreements(pending))));
    }

    /// Submits each task of a refused transaction in a transaction of its own.
    pub(crate) fn retry_separately(
        &mut self,
        job: JobId,
        tasks: Vec<Settlement>,
        step: &mut StepContext<'_>,
    ) {
        let Some(record) = self.jobs.get_mut(&job) else { return };
        for settlement in tasks {
            let task = settlement.agreed.task;
            record.agreed.insert(task, Settlement { alone: true, ..settlement });
        }
        step.changed_jobs.insert(job);
    }

    /// Stops submitting transactions whose tasks are all final by another transaction.
    pub(crate) fn drop_superseded(&mut self, job: JobId, step: &mut StepContext<'_>) {
        let Some(record) = self.jobs.get_mut(&job) else { return };
        let is_final = |task: &TaskIndex| {
            let state = record.tasks.get(*task).map(|entry| &entry.state);
            matches!(state, Some(TaskState::Final { .. }))
        };
        record.agreed.retain(|task, _| !is_final(task));
        for (tx, pending) in &mut record.pending_txs {
            let PendingTxState::Sent(again) = pending.state else { continue };
            if pending.task_indexes().iter().all(is_final) {
                self.timers.remove(again, Timer::Publish(job, *tx));
                pending.state = PendingTxState::Refused("its tasks are final already".into());
                record.in_flight -= 1;
                step.changed_jobs.insert(job);
            }
        }
    }

    /// Marks agreed tasks as rejected by the ledger.
    pub(crate) fn reject_tasks(
        &mut self,
        job: JobId,
        tasks: &[TaskIndex],
        step: &mut StepContext<'_>,
    ) {
        let Some(record) = self.jobs.get_mut(&job) else { return };
        for task in tasks {
            record.agreed.remove(task);
            let Some(entry) = record.tasks.get_mut(*task) else { continue };
            let state = std::mem::replace(&mut entry.state, TaskState::Waiting);
            let TaskState::Agreed { outcome, executors } = state else {
                entry.state = state;
                continue;
            };
            entry.state = TaskState::RejectedByLedger { outcome, executors };
            record.progress.agreed -= 1;
            record.progress.unsettled += 1;
            let why = NotAgreed::RefusedByLedger;
            step.event(job, JobEvent::Unsettled { task: *task, why });
        }
        step.changed_jobs.insert(job);
    }

    /// Requests the receipt once every task has ended.
    pub(crate) fn finish(&mut self, job: JobId, step: &mut StepContext<'_>) {
        let again = step.now.after_ms(self.config.republish_ms);
        let Some(record) = self.jobs.get_mut(&job) else { return };
        if record.is_finished() && record.receipt_retry_at.is_none() {
            record.receipt_retry_at = Some(again);
            self.timers.set(again, Timer::Store(job));
            step.effect(Effect::Finished { job });
            self.release_held(job, step);
        }
    }

    /// Requests the receipt again.
    pub(crate) fn finish_again(&mut self, job: JobId, step: &mut StepContext<'_>) {
        let again = step.now.after_ms(self.config.republish_ms);
        let Some(record) = self.jobs.get_mut(&job) else { return };
        let Some(at) = &mut record.receipt_retry_at else { return };
        self.timers.remove(*at, Timer::Store(job));
        *at = again;
        self.timers.set(again, Timer::Store(job));
        step.effect(Effect::Finished { job });
    }
}

/// Builds a transaction of the first of these tasks. Also returns tasks that are too large for any
/// transaction.
pub(crate) fn pack(
    record: &JobRecord,
    agreed: &BTreeMap<TaskIndex, Settlement>,
    max_tasks: usize,
    max_bytes: usize,
) -> (Option<PendingTx>, Vec<TaskIndex>) {
    let mut builder = TxBuilder::new(record);
    let mut too_large = Vec::new();
    // Conflicts are rare. The limit bounds the cost of a node that causes them on purpose.
    for settlement in agreed.values().take(max_tasks.saturating_mul(4)) {
        let is_apart = |first: &Settlement| settlement.alone || settlement.redrawn != first.redrawn;
        if builder.tasks.first().is_some_and(is_apart) {
            continue;
        }
        match builder.add(settlement, max_bytes) {
            Added::Yes => {}
            Added::Conflict => continue,
            Added::TooLarge if builder.tasks.is_empty() => too_large.push(settlement.agreed.task),
            Added::TooLarge => break,
        }
        let alone = builder.tasks.first().is_some_and(|first| first.alone);
        if alone || builder.tasks.len() >= max_tasks {
            break;
        }
    }
    let TxBuilder { commits, reveals, tasks, .. } = builder;
    let state = PendingTxState::Sent(protocol::Time::default());
    let sent = protocol::Time::default();
    let pending = PendingTx { commits, reveals, tasks, state, sent };
    let pending = (!pending.tasks.is_empty()).then_some(pending);
    (pending, too_large)
}

impl<'a> TxBuilder<'a> {
    fn new(record: &'a JobRecord) -> Self {
        Self {
            record,
            commits: BTreeSet::new(),
            reveals: BTreeSet::new(),
            tasks: Vec::new(),
            committed: BTreeSet::new(),
            revealed: BTreeSet::new(),
            allowed_reveals: BTreeMap::new(),
            size_bytes: FRAME_BYTES + canonical::encode(&record.order).len(),
        }
    }

    /// Adds a task with its batches, unless they conflict with the other tasks. A transaction may
    /// hold one commitment and one reveal of each replica, and reveals only of executors and of
    /// nodes that are listed as skipped.
    fn add(&mut self, settlement: &'a Settlement, max_bytes: usize) -> Added {
        let record = self.record;
        let task = settlement.agreed.task;
        let mut size_bytes = self.size_bytes + canonical::encode(&settlement.agreed).len();
        let last = self.tasks.last().and_then(|last| record.addition_of(last.agreed.task));
        if record.addition_of(task) != last {
            size_bytes += ADDITION_BYTES;
        }
        let mut committed = BTreeSet::new();
        let mut revealed = BTreeSet::new();
        for number in settlement.commits.difference(&self.commits) {
            size_bytes += record.commits.size_bytes(*number);
            for leaf in &record.commits.get(*number).leaves {
                let replica = (leaf.task, leaf.attempt);
                if self.committed.contains(&replica) || !committed.insert(replica) {
                    return Added::Conflict;
                }
            }
        }
        for number in settlement.reveals.difference(&self.reveals) {
            size_bytes += record.reveals.size_bytes(*number);
            for leaf in &record.reveals.get(*number).leaves {
                let replica = (leaf.task, leaf.attempt);
                let is_allowed = match self.allowed_reveals.get(&leaf.task) {
                    Some(attempts) => attempts.contains(&leaf.attempt),
                    None => leaf.task != task || settlement.allowed_reveals.contains(&leaf.attempt),
                };
                if !is_allowed || self.revealed.contains(&replica) || !revealed.insert(replica) {
                    return Added::Conflict;
                }
            }
        }
        let of_task = (task, Attempt(0))..=(task, Attempt(u16::MAX));
        let mut replicas = self.revealed.range(of_task);
        if replicas.any(|(_, attempt)| !settlement.allowed_reveals.contains(attempt)) {
            return Added::Conflict;
        }
        if size_bytes > max_bytes {
            return Added::TooLarge;
        }
        // `append` would rebuild the whole set.
        self.committed.extend(committed);
        self.revealed.extend(revealed);
        self.commits.extend(&settlement.commits);
        self.reveals.extend(&settlement.reveals);
        self.tasks.push(settlement.clone());
        self.allowed_reveals.insert(task, &settlement.allowed_reveals);
        self.size_bytes = size_bytes;
        Added::Yes
    }
}
