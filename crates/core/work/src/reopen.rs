//! An agreed task runs again, because the ledger needs other executors for it.

use crate::{
    JobRecord, Work,
    state::{CommitmentSet, PendingTxState, Replica, Settlement, TaskAttempts, TaskState, Timer},
    step::StepContext,
};
use identity::Digest;
use protocol::{JobId, TaskIndex, set_digest};
use std::collections::BTreeSet;

impl Work {
    /// Stops submitting a transaction, and returns its tasks, which wait for another one.
    pub(crate) fn withdraw(
        &mut self,
        job: JobId,
        tx: Digest,
        step: &mut StepContext<'_>,
    ) -> Vec<TaskIndex> {
        let Some(record) = self.jobs.get_mut(&job) else { return Vec::new() };
        let Some(pending) = record.pending_txs.get_mut(&tx) else { return Vec::new() };
        let PendingTxState::Sent(again) = pending.state else { return Vec::new() };
        self.timers.remove(again, Timer::Publish(job, tx));
        record.in_flight -= 1;
        pending.state = PendingTxState::Refused("its tasks need other executors".into());
        for settlement in &pending.tasks {
            *record.withdrawn.entry(settlement.agreed.task).or_default() += 1;
            record.agreed.insert(settlement.agreed.task, settlement.clone());
        }
        step.changed_jobs.insert(job);
        pending.task_indexes()
    }

    /// Turns withdrawn tasks into running ones whose executors have revealed, and returns them.
    /// Rejects them if the job may run nothing more.
    pub(crate) fn reopen(
        &mut self,
        job: JobId,
        tasks: &[TaskIndex],
        step: &mut StepContext<'_>,
    ) -> Vec<TaskIndex> {
        let Some(record) = self.jobs.get(&job) else { return Vec::new() };
        // The last steps of a stopped flow must reach the ledger, because they cover earlier ones.
        let may_run = !record.abandoned
            && step.now < record.order.payload.expires
            && (record.is_of_flow() || !record.tasks.has_cancelled());
        let (reopened, rejected): (Vec<_>, Vec<_>) = tasks
            .iter()
            .copied()
            .partition(|task| may_run && self.reopen_task(job, *task).is_some());
        self.reject_tasks(job, &rejected, step);
        reopened
    }

    fn reopen_task(&mut self, job: JobId, task: TaskIndex) -> Option<()> {
        let candidate_order = self.candidate_order_of(&job, task);
        let record = self.jobs.get(&job)?;
        let charged = Some(self.count_executors(record, &record.executors(task)));
        let attempts = TaskAttempts { candidate_order, charged, ..TaskAttempts::default() };
        let attempts = record.revealed_attempts(task, attempts)?;
        self.jobs.get_mut(&job)?.restore_replicas(task, attempts);
        Some(())
    }
}

impl JobRecord {
    /// How often the home has withdrawn a transaction with this task.
    pub fn withdrawals(&self, task: TaskIndex) -> u32 {
        self.withdrawn.get(&task).copied().unwrap_or(0)
    }

    /// The replicas of a withdrawn task as they were at its agreement, without their sets.
    fn revealed_attempts(
        &self,
        task: TaskIndex,
        mut attempts: TaskAttempts,
    ) -> Option<TaskAttempts> {
        let Settlement { agreed, commits, reveals, redrawn, .. } = self.agreed.get(&task)?;
        let row = self.tasks.get(task)?;
        let TaskState::Agreed { outcome, executors } = &row.state else { return None };
        attempts.reopened = Some(agreed.outcome);
        attempts.outcomes.insert(agreed.outcome, (**outcome).clone());
        attempts.wants_further = executors.len() > usize::from(self.order.payload.verification.k);
        attempts.replicas = vec![Replica::default(); row.assigned.len()];
        attempts.redrawn = self.redrawn();
        // An executor that the latest draw did not choose counts again once its turn comes.
        let is_drawn = *redrawn == attempts.redrawn && !agreed.decided;
        if is_drawn {
            attempts.first = agreed.first.and_then(|node| self.candidate(&node));
            for skip in &agreed.skipped {
                attempts.skips.insert(self.candidate(&skip.node)?, skip.reason);
            }
        }
        for &number in commits {
            for leaf in self.commits.get(number).leaves.iter().filter(|leaf| leaf.task == task) {
                attempts.replica_mut(leaf.attempt).commit = Some((number, leaf.hidden));
            }
        }
        for &number in reveals {
            for leaf in self.reveals.get(number).leaves.iter().filter(|leaf| leaf.task == task) {
                let replica = attempts.replica_mut(leaf.attempt);
                replica.reveal = Some((number, *leaf));
                replica.live = is_drawn;
            }
        }
        Some(attempts)
    }

    /// Opens a task with its [`Self::revealed_attempts`].
    fn restore_replicas(&mut self, task: TaskIndex, attempts: TaskAttempts) {
        let agreed = self.agreed.remove(&task).expect("the attempts come from it").agreed;
        let row = self.tasks.get_mut(task).expect("an agreed task has a row");
        row.state = TaskState::Open(Box::new(attempts));
        self.progress.agreed -= 1;
        self.progress.running += 1;
        for (number, shown) in (0..).zip(agreed.sets) {
            let members = self.members(task, &shown, &mut BTreeSet::new());
            let digest = set_digest(&self.statement_id(task), task, &members);
            let (attempts, _) = self.attempts_mut(task).expect("the task is open");
            attempts.sets.push(CommitmentSet { digest, attempts: shown });
            for replica in &mut attempts.replicas {
                if replica.reveal.is_some_and(|(_, reveal)| reveal.set == digest) {
                    replica.shown = Some(number);
                }
            }
        }
    }
}
