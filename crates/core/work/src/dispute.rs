//! Disputes: replicas revealed different outcomes, and the home asks the validators which one is
//! right.
//!
//! Only the verdict of the validators refutes an outcome, never a majority of replicas. While a
//! dispute is open, the home also asks further nodes. Each node that reveals the outcome of the
//! verdict becomes part of the agreement. A task that gets no verdict goes on in `majority`.

use crate::{
    Effect, Work,
    state::{CandidateIndex, JobRecord, Timer},
    step::StepContext,
};
use identity::PublicKey;
use protocol::{Dispute, JobEvent, JobId, NotAgreed, OutcomeDigest, TaskIndex, draw::SkipReason};
use std::collections::BTreeSet;

impl Work {
    /// Compares a new reveal with the other replicas and with the verdict.
    pub(crate) fn compare(&mut self, job: JobId, task: TaskIndex, step: &mut StepContext<'_>) {
        let Some(record) = self.jobs.get_mut(&job) else { return };
        if record.has_contest(task) || record.order.payload.compares_native_results() {
            return;
        }
        let ruled = record.ruling(task);
        let is_private = record.order.payload.kind.is_private();
        let Some((attempts, _)) = record.attempts_mut(task) else { return };
        let mut outcomes = attempts.revealed_outcomes();
        outcomes.extend(ruled);
        if outcomes.len() < 2 {
            return;
        }
        // Validators may not see the task, so nobody can say which outcome is right.
        if is_private {
            return self.unsettle(job, task, NotAgreed::Dissent, step);
        }
        let first = !std::mem::replace(&mut attempts.dissent, true);
        if first {
            step.event(job, JobEvent::Disputed { task });
        }
        let Some(outcome) = ruled else { return self.dispute(job, task, step) };
        let Some(record) = self.jobs.get(&job) else { return };
        let refuted = record.refuted_candidates(task, outcome);
        if first {
            step.event(job, ruled_event(record, task, outcome, &refuted));
        }
        self.refute(job, task, &refuted, step);
    }

    /// Sends the dispute about a task to the ledger with all current claims, and schedules the next
    /// repetition.
    pub(crate) fn dispute(&mut self, job: JobId, task: TaskIndex, step: &mut StepContext<'_>) {
        let again = step.now.after_ms(self.config.republish_ms);
        let Some(record) = self.jobs.get_mut(&job) else { return };
        let Some(dispute) = record.dispute(task) else { return };
        if let Some(before) = record.disputes.insert(task, again) {
            self.timers.remove(before, Timer::Dispute(job, task));
        }
        self.timers.set(again, Timer::Dispute(job, task));
        step.effect(Effect::Dispute(Box::new(dispute)));
    }

    /// Stops waiting for a ruling on this task. Returns false if there was no dispute.
    pub(crate) fn end_dispute(&mut self, job: JobId, task: TaskIndex) -> bool {
        let Some(record) = self.jobs.get_mut(&job) else { return false };
        let Some(again) = record.disputes.remove(&task) else { return false };
        self.timers.remove(again, Timer::Dispute(job, task));
        true
    }

    /// Applies the verdict on a dispute that this home filed.
    pub(crate) fn decide(
        &mut self,
        job: JobId,
        task: TaskIndex,
        outcome: OutcomeDigest,
        step: &mut StepContext<'_>,
    ) {
        let Some(record) = self.jobs.get(&job) else { return };
        let refuted = record.refuted_candidates(task, outcome);
        step.event(job, ruled_event(record, task, outcome, &refuted));
        self.refute(job, task, &refuted, step);
        self.advance(job, task, step);
    }

    /// Skips the nodes whose outcomes the verdict refutes, and all candidates that have not
    /// started.
    fn refute(
        &mut self,
        job: JobId,
        task: TaskIndex,
        refuted: &[CandidateIndex],
        step: &mut StepContext<'_>,
    ) {
        // Nodes may have revealed since the dispute was last sent, and the ledger refutes only the
        // claims that it has.
        if !refuted.is_empty()
            && let Some(record) = self.jobs.get_mut(&job)
            && let Some(dispute) = record.dispute(task)
        {
            record.rulings.entry(task).and_modify(|ruling| ruling.late = true);
            step.effect(Effect::Dispute(Box::new(dispute)));
        }
        for candidate in refuted {
            if let Some((attempts, _)) = self.jobs.get_mut(&job).and_then(|r| r.attempts_mut(task))
            {
                attempts.skips.remove(candidate);
            }
            self.skip(job, task, *candidate, SkipReason::Refuted, step);
        }
        let Some(record) = self.jobs.get(&job) else { return };
        let Some(attempts) = record.attempts(task) else { return };
        let waiting: Vec<_> = attempts
            .waiting
            .iter()
            .map(|candidate| (*candidate, record.node(*candidate)))
            .collect();
        for (candidate, node) in waiting {
            let up = self.workers.is_up(&node);
            let reason = if up { SkipReason::Busy } else { SkipReason::Offline };
            self.skip(job, task, candidate, reason, step);
        }
    }

    /// Counts skipped replicas again that revealed the outcome of the verdict, unless their party
    /// has a replica that counts.
    pub(crate) fn reinstate(&mut self, job: JobId, task: TaskIndex) {
        let Some(record) = self.jobs.get_mut(&job) else { return };
        for candidate in record.reinstatable(task) {
            let Some(attempt) = record.attempt(task, candidate) else { continue };
            let Some((attempts, _)) = record.attempts_mut(task) else { return };
            attempts.skips.remove(&candidate);
            attempts.replica_mut(attempt).live = true;
            // A probe that was right replaces the only replica, which no draw chose.
            if self.judgements.is_some() && attempts.candidate_order.is_empty() {
                (attempts.first, attempts.reassign) = (Some(candidate), false);
                return;
            }
        }
    }

    /// Skips candidates before the last executor that the ledger has barred since the draw.
    pub(crate) fn skip_barred(&mut self, job: JobId, task: TaskIndex, step: &mut StepContext<'_>) {
        let Some(record) = self.jobs.get(&job) else { return };
        let Some(attempts) = record.attempts(task) else { return };
        let candidates = record.live_candidates(task);
        let Some(end) =
            attempts.candidate_order.iter().rposition(|candidate| candidates.contains(candidate))
        else {
            return;
        };
        let barred = |candidate: &&CandidateIndex| {
            !candidates.contains(candidate)
                && !attempts.skips.contains_key(candidate)
                && self.barred.contains(&record.node(**candidate))
        };
        let passed: Vec<_> =
            attempts.candidate_order[..end].iter().filter(barred).copied().collect();
        for candidate in passed {
            self.skip(job, task, candidate, SkipReason::Sanctioned, step);
        }
    }
}

fn ruled_event(
    record: &JobRecord,
    task: TaskIndex,
    outcome: OutcomeDigest,
    refuted: &[CandidateIndex],
) -> JobEvent {
    let refuted = refuted.iter().map(|candidate| record.node(*candidate)).collect();
    JobEvent::Ruled { task, outcome: Some(outcome), refuted }
}

impl JobRecord {
    /// The dispute about a task with all current claims; `None` if no two claims differ.
    pub(crate) fn dispute(&self, task: TaskIndex) -> Option<Dispute> {
        let claims = self.claims(task);
        let outcomes: BTreeSet<_> = claims.iter().map(|claim| claim.reveal.leaf.outcome).collect();
        let dispute = Dispute {
            order: self.order.clone(),
            addition: self.addition_of(task),
            drawn: self.redrawn_for(task).or(self.drawn())?,
            task,
            claims,
            audits: Vec::new(),
        };
        (outcomes.len() > 1).then_some(dispute)
    }

    /// Replicas that revealed another outcome and are not skipped for it yet, sorted.
    fn refuted_candidates(&self, task: TaskIndex, outcome: OutcomeDigest) -> Vec<CandidateIndex> {
        let Some(attempts) = self.attempts(task) else { return Vec::new() };
        let assigned = self.tasks.assigned(task);
        let lied = assigned.iter().zip(&attempts.replicas).filter(|(candidate, replica)| {
            replica.outcome().is_some_and(|revealed| revealed != outcome)
                && attempts.skips.get(candidate) != Some(&SkipReason::Refuted)
        });
        let mut candidates: Vec<_> = lied.map(|(candidate, _)| *candidate).collect();
        candidates.sort_unstable();
        candidates
    }

    /// Replicas that do not count but revealed the outcome of the verdict: one for each party
    /// without a replica that counts.
    pub(crate) fn reinstatable(&self, task: TaskIndex) -> Vec<CandidateIndex> {
        let Some(attempts) = self.attempts(task) else { return Vec::new() };
        let Some(verdict) = self.verdict(task, attempts) else { return Vec::new() };
        let live = self.live_candidates(task);
        let mut parties: BTreeSet<PublicKey> =
            live.iter().map(|candidate| self.party(*candidate)).collect();
        let assigned = self.tasks.assigned(task);
        let revealed = assigned.iter().zip(&attempts.replicas).filter(|(candidate, replica)| {
            replica.outcome() == Some(verdict) && !live.contains(candidate)
        });
        revealed
            .map(|(candidate, _)| *candidate)
            .filter(|candidate| parties.insert(self.party(*candidate)))
            .collect()
    }

    /// The candidates whose replicas count.
    pub(crate) fn live_candidates(&self, task: TaskIndex) -> BTreeSet<CandidateIndex> {
        let Some(attempts) = self.attempts(task) else { return BTreeSet::new() };
        let assigned = self.tasks.assigned(task);
        attempts.live().into_iter().map(|attempt| assigned[usize::from(attempt.0)]).collect()
    }
}
