//! The end of a task, with an agreement or without one.

use crate::{
    Effect, UnfinishedTask, Work,
    state::{CandidateIndex, JobRecord, Settlement, TaskAttempts, TaskRecord, TaskState, Timer},
    step::StepContext,
};
use identity::PublicKey;
use protocol::{Agreed, Height, JobEvent, JobId, NotAgreed, TaskIndex, Time, draw::Skip};
use std::collections::BTreeSet;

/// At least this many consecutive tasks that end together share one event.
const RANGE_TASKS: u32 = 64;
/// Tasks of a job for which the home keeps details after they ended without agreement.
const UNFINISHED_TASKS: usize = 16;
/// Maximum number of nodes in each list of these details.
const UNFINISHED_NODES: usize = 16;

impl JobRecord {
    /// Marks tasks as final. The ledger overrides an earlier refusal.
    pub(crate) fn make_final(&mut self, tasks: &[TaskIndex], height: Height, now: Time) {
        self.times.settled = Some(now);
        for task in tasks {
            let Some(entry) = self.tasks.get_mut(*task) else { continue };
            let (outcome, executors) = match std::mem::replace(&mut entry.state, TaskState::Waiting)
            {
                TaskState::Agreed { outcome, executors } => {
                    self.progress.agreed -= 1;
                    (outcome, executors)
                }
                TaskState::RejectedByLedger { outcome, executors } => {
                    self.progress.unsettled -= 1;
                    (outcome, executors)
                }
                other => {
                    entry.state = other;
                    continue;
                }
            };
            self.progress.settled += 1;
            entry.state = TaskState::Final { outcome, executors, height };
            self.note_final_segment(*task);
        }
    }

    /// Keeps details of a task that ended without agreement, if there are not too many yet.
    fn keep_unfinished(&mut self, task: TaskIndex, attempts: &TaskAttempts) {
        if self.unfinished.len() >= UNFINISHED_TASKS {
            return;
        }
        let node = |candidate: &CandidateIndex| self.node(*candidate);
        let replicas = || self.tasks.assigned(task).iter().map(node).zip(&attempts.replicas);
        let silent = replicas().filter(|(_, replica)| replica.live && replica.commit.is_none());
        let no_results = replicas().filter_map(|(node, replica)| Some((node, replica.no_result?)));
        let skipped = attempts.skips.iter();
        let skipped = skipped.map(|(at, reason)| Skip { node: node(at), reason: *reason });
        let unfinished = UnfinishedTask {
            task,
            skipped: skipped.take(UNFINISHED_NODES).collect(),
            no_results: no_results.take(UNFINISHED_NODES).collect(),
            silent: silent.map(|(node, _)| node).take(UNFINISHED_NODES).collect(),
            awaited: attempts.waiting.iter().map(node).take(UNFINISHED_NODES).collect(),
        };
        self.unfinished.push(unfinished);
    }
}

impl Work {
    /// Ends a task whose replicas all revealed the same outcome.
    pub(crate) fn agree(&mut self, job: JobId, task: TaskIndex, step: &mut StepContext<'_>) {
        let Some(record) = self.jobs.get(&job) else { return };
        let earlier = record.attempts(task).and_then(|attempts| attempts.reopened);
        if earlier.is_none() && record.has_spent_budget() {
            return self.unsettle(job, task, NotAgreed::OverBudget, step);
        }
        self.skip_barred(job, task, step);
        let Some(record) = self.jobs.get(&job) else { return };
        let Some(settlement) = settlement_of(record, task) else { return };
        // A verdict has refuted the earlier outcome. Clients and flows must learn that.
        if earlier.is_some_and(|outcome| outcome != settlement.agreed.outcome) {
            return self.unsettle(job, task, NotAgreed::Refuted, step);
        }
        let Some(attempts) = record.attempts(task) else { return };
        let Some(outcome) = attempts.outcomes.get(&settlement.agreed.outcome).cloned() else {
            return;
        };
        let assigned = record.tasks.assigned(task);
        let executors: Vec<CandidateIndex> =
            attempts.live().iter().map(|attempt| assigned[usize::from(attempt.0)]).collect();
        let nodes: Vec<PublicKey> =
            executors.iter().map(|candidate| record.node(*candidate)).collect();
        let replicas = self.count_executors(record, &nodes);
        if !self.affords_replicas(record, task, outcome.fuel, replicas) {
            return self.unsettle(job, task, NotAgreed::OverBudget, step);
        }
        let differ =
            self.jobs.get_mut(&job).is_some_and(|record| record.keep_differing_results(task));
        let Some(attempts) = self.take_attempts(job, task, step) else { return };
        let Some(record) = self.jobs.get_mut(&job) else { return };
        if differ && let Some(contest) = record.contests.get_mut(&task) {
            contest.outcomes = attempts.outcomes.values().cloned().collect();
        }
        let state = TaskState::Agreed { outcome: Box::new(outcome.clone()), executors };
        let Some(entry) = record.tasks.get_mut(task) else { return };
        entry.state = state;
        entry.times.agreed = Some(step.now);
        record.times.agreed = Some(step.now);
        record.progress.agreed += 1;
        // The ledger may have the agreement already. Then the home had only lost the outcome.
        if !record.is_recovered(task) {
            record.agreed.insert(task, settlement);
        }
        // A time of zero is too short to count.
        let ran = attempts.replicas.iter().filter(|replica| replica.live);
        let ran =
            ran.filter_map(|replica| replica.took_ms.or(replica.spent.is_untimed.then_some(0)));
        let unpaid = replicas.beyond(attempts.charged);
        self.charge(&job, outcome.fuel, unpaid.foreign);
        if earlier.is_none() {
            self.record_work(&job, task, &attempts);
            self.record_speeds(&nodes, outcome.fuel, ran.collect());
        }
        if outcome.end.is_success() {
            self.note_success(job, &attempts, step);
        }
        self.record_holders(&job, &outcome, &nodes);
        step.event(job, JobEvent::Agreed { outcome: outcome.clone(), executors: nodes.clone() });
        self.charge_guest(job, outcome.fuel, unpaid.all, step);
        // A flow fetches what it needs, and keeps it for its own time.
        if !self.jobs.get(&job).is_some_and(JobRecord::is_of_flow) {
            step.effect(Effect::Keep { job, outcome, from: nodes });
        }
    }

    /// Ends a task without agreement. If its replicas disagree and there is no ruling, the reason
    /// is the dissent, because the receipt can prove that.
    pub(crate) fn unsettle(
        &mut self,
        job: JobId,
        task: TaskIndex,
        why: NotAgreed,
        step: &mut StepContext<'_>,
    ) {
        let Some(record) = self.jobs.get_mut(&job) else { return };
        if record.attempts(task).is_none() {
            return;
        }
        let disputed = record.disputes.contains_key(&task) && why != NotAgreed::Undecided;
        let mut why = if disputed { NotAgreed::Dissent } else { why };
        if record.keep_differing_results(task) && why == NotAgreed::NoCandidates {
            why = NotAgreed::Dissent;
        }
        // Both outcomes stay available. Earlier rules drop them.
        if disputed && self.validator_owners.is_some() {
            record.contests.entry(task).or_default();
        }
        let Some(attempts) = self.take_attempts(job, task, step) else { return };
        let Some(record) = self.jobs.get_mut(&job) else { return };
        record.keep_unfinished(task, &attempts);
        if let Some(contest) = record.contests.get_mut(&task) {
            contest.outcomes = attempts.outcomes.values().cloned().collect();
            record.keep_contested(task, step);
            let lacks_majority = matches!(why, NotAgreed::NoCandidates | NotAgreed::Expired);
            if lacks_majority && record.has_contest(task) && attempts.revealed_outcomes().len() > 1
            {
                why = NotAgreed::Undecided;
            }
        } else {
            record.outcome_bytes = record.outcome_bytes.saturating_sub(attempts.outcome_bytes);
        }
        let revealed = attempts.replicas.iter().filter_map(|replica| replica.reveal);
        let reveals = revealed.map(|(batch, _)| batch).collect();
        let Some(entry) = record.tasks.get_mut(task) else { return };
        entry.state = TaskState::Unsettled { why: why.clone(), reveals };
        record.progress.unsettled += 1;
        step.changed_jobs.insert(job);
        step.event(job, JobEvent::Unsettled { task, why });
    }

    /// Ends every task of a job that has no agreement.
    pub(crate) fn unsettle_all(&mut self, job: JobId, why: &NotAgreed, step: &mut StepContext<'_>) {
        self.stop_draw_requests(job);
        if self.jobs.get(&job).is_some_and(|record| record.open) {
            self.on_close(job, step);
        }
        let Some(record) = self.jobs.get_mut(&job) else { return };
        record.held.clear();
        record.stop_segments(why, step);
        // A reopened task is paid already, and a reopened step of a flow covers earlier steps.
        let spares_reopened =
            *why == NotAgreed::OverBudget || (record.is_of_flow() && *why == NotAgreed::Cancelled);
        let open = |(task, row): (TaskIndex, &TaskRecord)| {
            let TaskState::Open(attempts) = &row.state else { return None };
            (!spares_reopened || attempts.reopened.is_none()).then_some(task)
        };
        let tasks: Vec<_> = record.tasks.rows().filter_map(open).collect();
        for task in tasks {
            self.unsettle(job, task, why.clone(), step);
        }
        self.unsettle_rest(job, why, step);
        step.changed_jobs.insert(job);
    }

    /// Ends all tasks that have not started.
    pub(crate) fn unsettle_rest(
        &mut self,
        job: JobId,
        why: &NotAgreed,
        step: &mut StepContext<'_>,
    ) {
        let Some(record) = self.jobs.get_mut(&job) else { return };
        let earmarked = std::mem::take(&mut record.earmarked).into_values().flatten();
        let first = earmarked.fold(TaskIndex(record.next), TaskIndex::min);
        record.drawn_ahead = None;
        record.next = record.task_count();
        record.progress.waiting = 0;
        for (from, count) in record.tasks.end_rest(first, why) {
            record.progress.unsettled += count;
            if count >= RANGE_TASKS {
                step.event(job, JobEvent::UnsettledRange { from, count, why: why.clone() });
                continue;
            }
            for task in (from.0..from.0 + count).map(TaskIndex) {
                step.event(job, JobEvent::Unsettled { task, why: why.clone() });
            }
        }
    }

    /// Ends the replicas of a task: releases their slots, queue entries and timers, and tells their
    /// nodes to close the task. Returns the replicas as they were.
    fn take_attempts(
        &mut self,
        job: JobId,
        task: TaskIndex,
        step: &mut StepContext<'_>,
    ) -> Option<Box<TaskAttempts>> {
        self.end_dispute(job, task);
        let record = self.jobs.get_mut(&job)?;
        record.keep_claims(task);
        let entry = record.tasks.get_mut(task)?;
        if !matches!(entry.state, TaskState::Open(_)) {
            return None;
        }
        let TaskState::Open(mut attempts) = std::mem::replace(&mut entry.state, TaskState::Waiting)
        else {
            return None;
        };
        let assigned = entry.assigned.clone();
        record.keep_contest_claims(task, &attempts);
        record.progress.running -= 1;
        for (candidate, replica) in assigned.iter().zip(&mut attempts.replicas) {
            let node = record.node(*candidate);
            self.workers.remove_replica(&node, (job, task), replica.commit.is_some());
            step.free_nodes.insert(node);
            step.close((node, job), task);
            if let Some(due) = replica.due.take()
                && let Some(attempt) = record.attempt(task, *candidate)
            {
                self.timers.remove(due, Timer::Lease(job, task, attempt));
            }
        }
        for candidate in &attempts.waiting {
            self.workers.dequeue(&record.node(*candidate), (job, task));
        }
        if let Some(due) = attempts.retry.take() {
            self.timers.remove(due, Timer::Retry(job, task));
        }
        if let Some(due) = attempts.straggler_check_at.take() {
            self.timers.remove(due, Timer::Straggler(job, task));
        }
        record.tasks_to_reassign.remove(&task);
        self.tasks_lacking_candidates.remove(&(job, task));
        step.jobs_to_schedule.append(&mut self.capped);
        if record.draw.as_ref().is_none_or(|draw| draw.barred.is_none()) {
            step.jobs_to_schedule.insert(job);
        }
        step.changed_jobs.insert(job);
        Some(attempts)
    }
}

/// Collects the ledger entry of a task whose live replicas agree.
fn settlement_of(record: &JobRecord, task: TaskIndex) -> Option<Settlement> {
    let attempts = record.attempts(task)?;
    let assigned = record.tasks.assigned(task);
    let executors = attempts.live();
    let mut reveals = BTreeSet::new();
    let mut shown = BTreeSet::new();
    let mut outcome = None;
    for attempt in &executors {
        let (batch, reveal) = attempts.replica(*attempt).reveal?;
        reveals.insert(batch);
        shown.insert(attempts.replica(*attempt).shown?);
        outcome = Some(reveal.outcome);
    }
    let mut commits = BTreeSet::new();
    let mut sets = Vec::new();
    for number in shown {
        let shown = &attempts.sets[number as usize].attempts;
        record.members(task, shown, &mut commits);
        sets.push(shown.clone());
    }
    let candidates: BTreeSet<_> = executors.iter().map(|at| assigned[usize::from(at.0)]).collect();
    let is_native = record.order.payload.compares_native_results();
    let first = attempts.first.filter(|candidate| candidates.contains(candidate) && !is_native);
    let drawn =
        |candidate: &CandidateIndex| candidates.contains(candidate) && first != Some(*candidate);
    let end = attempts.candidate_order.iter().rposition(drawn);
    // A task may have only its first replica, which no draw chose.
    let before: &[CandidateIndex] = match end {
        _ if record.has_contest(task) || is_native => &[],
        Some(end) => &attempts.candidate_order[..end],
        None if first.is_some() => &[],
        None => return None,
    };
    // Nodes after the last executor may have been asked in vain too, but the draw did not need
    // them.
    let mut skips: Vec<_> = before
        .iter()
        .filter_map(|candidate| Some((*candidate, *attempts.skips.get(candidate)?)))
        .collect();
    skips.sort_unstable_by_key(|(candidate, _)| record.node(*candidate));
    let listed: BTreeSet<_> = skips.iter().map(|(candidate, _)| *candidate).collect();
    let allowed_reveals = assigned
        .iter()
        .enumerate()
        .filter(|(_, candidate)| candidates.contains(candidate) || listed.contains(candidate))
        .map(|(at, _)| crate::state::attempt_of(at))
        .collect();
    let skipped = skips
        .into_iter()
        .map(|(candidate, reason)| Skip { node: record.node(candidate), reason })
        .collect();
    let enough = executors.len() >= usize::from(record.order.payload.verification.k);
    let decided = record.verdict(task, attempts).is_some()
        && !(enough
            && is_next(
                record,
                &attempts.candidate_order[..end.map_or(0, |end| end + 1)],
                attempts,
                &candidates,
            ));
    let decided = decided || record.has_contest(task);
    let first = first.filter(|_| !decided).map(|candidate| record.node(candidate));
    let agreed = Agreed { task, outcome: outcome?, sets, skipped, decided, first };
    let redrawn = record.redrawn_for(task);
    Some(Settlement { agreed, commits, reveals, allowed_reveals, alone: false, redrawn })
}

/// Whether the executors follow from the order of candidates: every earlier candidate is an
/// executor, is listed as skipped, or shares a party with one.
fn is_next(
    record: &JobRecord,
    candidate_order: &[CandidateIndex],
    attempts: &TaskAttempts,
    candidates: &BTreeSet<CandidateIndex>,
) -> bool {
    let first = attempts.first.filter(|candidate| candidates.contains(candidate));
    let mut parties: BTreeSet<_> =
        first.into_iter().map(|candidate| record.party(candidate)).collect();
    candidate_order.iter().all(|candidate| {
        let chosen = candidates.contains(candidate) && parties.insert(record.party(*candidate));
        chosen
            || attempts.skips.contains_key(candidate)
            || parties.contains(&record.party(*candidate))
    })
}
