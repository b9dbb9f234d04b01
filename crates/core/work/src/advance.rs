//! Moves a task forward: compares the answers of its replicas and takes the next step.

use crate::{
    Work,
    state::{CommitmentSet, JobRecord},
    step::StepContext,
};
use protocol::{Attempt, JobId, NoResult, NotAgreed, TaskIndex, set_digest};
use std::collections::BTreeSet;

/// The next step of a task.
enum NextStep {
    /// Wait for the next message or timer.
    Wait,
    /// All replicas have committed: send the set to those that have not received one.
    Show,
    /// All replicas that count have revealed the same outcome.
    Agree,
    /// A verdict left too few replicas, but skipped ones revealed its outcome.
    Reinstate,
    /// The task cannot reach an agreement any more.
    End(NotAgreed),
}

impl Work {
    /// Takes all steps of a task that are possible now.
    pub(crate) fn advance(&mut self, job: JobId, task: TaskIndex, step: &mut StepContext<'_>) {
        let record = self.jobs.get(&job);
        // This segment was still in the queue when the verdict came.
        if record.is_some_and(|record| record.is_in_refuted_chain(task)) {
            return self.unsettle(job, task, NotAgreed::Unfinished, step);
        }
        if record.is_some_and(|record| record.has_contest(task)) {
            return self.advance_contest(job, task, step);
        }
        if self.conclude_native_task(job, task, step) {
            return;
        }
        if self.is_poison(&job, task) {
            return self.unsettle(job, task, NotAgreed::Poison, step);
        }
        self.watch_slow_lenders(job, task, step);
        self.place(job, task, step);
        loop {
            let Some(record) = self.jobs.get(&job) else { return };
            match next(record, task) {
                NextStep::Wait => return,
                NextStep::Show => return self.show(job, task, step),
                NextStep::Agree => return self.agree(job, task, step),
                NextStep::End(why) => return self.unsettle(job, task, why, step),
                NextStep::Reinstate => self.reinstate(job, task),
            }
        }
    }

    /// Whether a task was lost or had no result on so many nodes that the home asks no further
    /// node. A task with enough running replicas may still end well.
    fn is_poison(&self, job: &JobId, task: TaskIndex) -> bool {
        let Some(record) = self.jobs.get(job) else { return false };
        let Some(attempts) = record.attempts(task) else { return false };
        let order = &record.order.payload;
        // Another executor in the same process would reach the same limit. A native task has only
        // the limits that its user chose, but one of several lenders must not end it by lying.
        let has_one_owner = !order.terms.borrows || order.terms.needs.owners.len() == 1;
        // Earlier versions retry such a task, and their logs, which lack this flag, must replay alike.
        let ends_at_limit = self.core_queues && order.kind.is_linux_or_image() && has_one_owner;
        let has_own_limit = order.kind.is_linux_or_image()
            && order.limits.memory_bytes != protocol::Limits::UNLIMITED.memory_bytes;
        // The next allocation would have the same memory.
        let has_memory_limit =
            has_own_limit || (ends_at_limit && order.terms.needs.asks_for_slurm());
        let would_repeat = (self.one_process || ends_at_limit)
            && attempts.replicas.iter().any(|replica| {
                matches!(replica.no_result, Some(NoResult::WallTime | NoResult::StackOverflow))
                    || (has_memory_limit && replica.no_result == Some(NoResult::HostOutOfMemory))
            });
        let failures =
            if order.terms.borrows { record.failed_parties(task) } else { attempts.failures() };
        let enough = would_repeat || failures >= self.config.poison.max(1) as usize;
        let k = usize::from(record.order.payload.verification.k);
        enough && !attempts.dissent && attempts.live().len() < k
    }

    /// Sends the commitment set to the replicas that have not received one. A replica never gets a
    /// second set. If a verdict has left too few replicas for a set, the set also holds the
    /// commitments of skipped ones.
    fn show(&mut self, job: JobId, task: TaskIndex, step: &mut StepContext<'_>) {
        let Some(record) = self.jobs.get_mut(&job) else { return };
        let Some(attempts) = record.attempts(task) else { return };
        let live = record.deciding_replicas(attempts);
        let enough = live.len() >= usize::from(record.order.payload.verification.k);
        let shown = if enough { live.clone() } else { attempts.committed() };
        let members = record.members(task, &shown, &mut BTreeSet::new());
        let digest = set_digest(&record.statement_id(task), task, &members);
        let unseen: Vec<Attempt> =
            live.into_iter().filter(|attempt| attempts.replica(*attempt).shown.is_none()).collect();
        let Some((attempts, assigned)) = record.attempts_mut(task) else { return };
        let number = u32::try_from(attempts.sets.len()).expect("no more sets than candidates");
        attempts.sets.push(CommitmentSet { digest, attempts: shown });
        let mut candidates = Vec::new();
        for attempt in &unseen {
            attempts.replica_mut(*attempt).shown = Some(number);
            candidates.push(assigned[usize::from(attempt.0)]);
        }
        for candidate in candidates {
            step.show((record.node(candidate), job), task);
        }
        for attempt in unseen {
            self.set_reveal_deadline(job, task, attempt, step);
        }
    }
}

fn next(record: &JobRecord, task: TaskIndex) -> NextStep {
    let Some(attempts) = record.attempts(task) else { return NextStep::Wait };
    let live = record.deciding_replicas(attempts);
    if !attempts.waiting.is_empty() {
        return NextStep::Wait;
    }
    // During a dispute the replicas decide nothing, so fewer of them are enough.
    if live.len() < record.minimum(task, attempts) && !attempts.dissent {
        return if attempts.lacks_candidates_for_ever {
            NextStep::End(NotAgreed::NoCandidates)
        } else {
            NextStep::Wait
        };
    }
    let replicas = || live.iter().map(|attempt| attempts.replica(*attempt));
    if replicas().any(|replica| replica.commit.is_none()) {
        return NextStep::Wait;
    }
    if replicas().any(|replica| replica.shown.is_none()) {
        return NextStep::Show;
    }
    // A disputed outcome waits for the verdict, even if most replicas agree.
    let undecided = attempts.dissent && record.ruling(task).is_none();
    if undecided || replicas().any(|replica| replica.reveal.is_none()) {
        return NextStep::Wait;
    }
    let few = live.len() < usize::from(record.order.payload.verification.k);
    if few && !record.reinstatable(task).is_empty() {
        return NextStep::Reinstate;
    }
    if live.is_empty() { NextStep::End(NotAgreed::Refuted) } else { NextStep::Agree }
}
