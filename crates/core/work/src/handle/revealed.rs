//! A node reveals the outcomes that it committed to.

use crate::{
    Work,
    queue::place::Readmission,
    state::{CandidateIndex, JobRecord, TaskState, Timer},
    step::StepContext,
};
use identity::{PublicKey, canonical};
use objects::{Cid, Codec};
use protocol::{
    Contradiction, JobEvent, JobId, Outcome, OutcomeDigest, Reveal, RevealBatch, commitment_of,
    draw::SkipReason,
};

/// Native outcomes that may be outvoted take at most one in this many of a job's bytes for outcomes.
/// Nothing else keeps a lying lender from using them up.
const UNCONFIRMED_SHARE: u64 = 8;

/// The result of checking one leaf of a reveal batch.
enum LeafCheck {
    /// The leaf opens its commitment; the new outcome adds this many bytes.
    Fresh(u64),
    /// The same, but the home keeps only the digest. If enough lenders confirm the outcome, the last
    /// of them brings it again.
    FreshDigest,
    Repeated,
    Late,
    /// The leaf does not belong to a commitment, a shown set or its outcome.
    Malformed,
    /// The leaf opens its commitment, but the outcome is invalid or too large to keep.
    Useless,
    /// The leaf contradicts an earlier reveal.
    Contradictory,
    /// The leaf does not open its commitment.
    WrongOpening,
}

impl Work {
    pub(crate) fn on_revealed(
        &mut self,
        node: PublicKey,
        batch: RevealBatch,
        outcomes: Vec<Outcome>,
        step: &mut StepContext<'_>,
    ) {
        let statement_id = batch.statement.payload.job;
        let replicas = batch.leaves.iter().map(|leaf| (leaf.task, leaf.attempt));
        let is_valid = batch.statement.by == node && outcomes.len() == batch.leaves.len();
        let checked = self.check_batch(node, statement_id, is_valid, replicas, step);
        let Some((job, candidate)) = checked else { return };
        let Some(record) = self.jobs.get(&job) else { return };
        self.workers.note_message(&node, step.now);
        let limit_bytes = self.config.outcome_limit_bytes(record.task_count());
        let mut free_bytes = limit_bytes.saturating_sub(record.outcome_bytes);
        let mut fresh = Vec::new();
        let mut refused = Vec::new();
        let mut first_contradiction = None;
        let leaves = batch.leaves.clone();
        for (leaf, outcome) in leaves.into_iter().zip(outcomes) {
            let Some(record) = self.jobs.get(&job) else { return };
            match check_leaf(record, node, statement_id, &leaf, &outcome, free_bytes, limit_bytes) {
                LeafCheck::Fresh(size) => {
                    free_bytes = free_bytes.saturating_sub(size);
                    fresh.push((leaf, outcome, Some(size)));
                }
                LeafCheck::FreshDigest => fresh.push((leaf, outcome, None)),
                LeafCheck::Repeated => self.counts.repeated += 1,
                LeafCheck::Late => {
                    self.counts.late += 1;
                    step.close((node, job), leaf.task);
                }
                LeafCheck::Malformed => self.counts.malformed += 1,
                LeafCheck::Useless => {
                    self.counts.over_bounds += 1;
                    refused.push((leaf.task, SkipReason::NoResult));
                }
                LeafCheck::Contradictory => {
                    self.counts.contradictory += 1;
                    first_contradiction =
                        first_contradiction.or_else(|| contradiction(record, &leaf, &batch));
                }
                LeafCheck::WrongOpening => {
                    self.counts.contradictory += 1;
                    first_contradiction =
                        first_contradiction.or_else(|| contradiction(record, &leaf, &batch));
                    refused.push((leaf.task, SkipReason::Lost));
                }
            }
        }
        if let Some(first_contradiction) = first_contradiction {
            self.accuse(job, candidate, first_contradiction, step);
        }
        self.take_reveals(node, candidate, job, batch, fresh, step);
        for (task, reason) in refused {
            self.skip(job, task, candidate, reason, step);
            self.advance(job, task, step);
        }
    }

    fn take_reveals(
        &mut self,
        node: PublicKey,
        candidate: CandidateIndex,
        job: JobId,
        batch: RevealBatch,
        fresh: Vec<(Reveal, Outcome, Option<u64>)>,
        step: &mut StepContext<'_>,
    ) {
        let is_own =
            self.jobs.get(&job).is_some_and(|record| self.belongs_to_submitter(record, &node));
        let Some(record) = self.jobs.get_mut(&job).filter(|_| !fresh.is_empty()) else { return };
        let leaves = batch.leaves.len();
        let Some(number) = record.reveals.keep(candidate, batch, fresh.len(), leaves) else {
            self.counts.over_bounds += 1;
            return;
        };
        let mut tasks = Vec::new();
        let mut speeds = Vec::new();
        for (leaf, outcome, size_bytes) in fresh {
            let (task, attempt) = (leaf.task, leaf.attempt);
            let Some((attempts, _)) = record.attempts_mut(task) else { continue };
            let replica = attempts.replica_mut(attempt);
            replica.reveal = Some((number, leaf));
            let live = replica.live;
            speeds.push((outcome.fuel, replica.took_ms));
            if let Some(due) = replica.due.take() {
                self.timers.remove(due, Timer::Lease(job, task, attempt));
            }
            let (first, end) = (attempts.outcomes.is_empty() && size_bytes.is_some(), outcome.end);
            let new = !attempts.outcomes.contains_key(&leaf.outcome);
            // Outcomes with one digest can have different logs. The submitter's own are the best.
            if size_bytes.is_some() && (new || is_own) {
                attempts.outcomes.insert(leaf.outcome, outcome);
            }
            if let (true, Some(size_bytes)) = (new, size_bytes) {
                attempts.outcome_bytes += size_bytes;
                record.outcome_bytes += size_bytes;
            }
            if live {
                self.workers.remove_replica(&node, (job, task), true);
            }
            if first {
                step.event(job, JobEvent::Outcome { task, node, end });
            }
            tasks.push(task);
        }
        for (fuel, took_ms) in speeds {
            self.check_speed(&node, fuel, took_ms);
        }
        for task in tasks {
            let attempts = self.jobs.get(&job).and_then(|record| record.attempts(task));
            if attempts.is_some_and(|attempts| attempts.probe == Some(candidate)) {
                self.end_probe(job, task, step);
            }
            self.compare(job, task, step);
            self.accept_late_outcome(job, task, &node, step);
            self.readmit_and_place(job, task, Readmission::Responded(node), step);
            self.advance(job, task, step);
        }
    }
}

fn check_leaf(
    record: &JobRecord,
    node: PublicKey,
    statement_id: JobId,
    leaf: &Reveal,
    outcome: &Outcome,
    free_bytes: u64,
    limit_bytes: u64,
) -> LeafCheck {
    let state = record.tasks.get(leaf.task).map(|entry| &entry.state);
    let Some(TaskState::Open(attempts)) = state else { return LeafCheck::Late };
    let replica = attempts.replica(leaf.attempt);
    let Some((_, commitment)) = replica.commit else { return LeafCheck::Malformed };
    if let Some((_, before)) = replica.reveal {
        let same = (before.outcome, before.salt) == (leaf.outcome, leaf.salt);
        return if same { LeafCheck::Repeated } else { LeafCheck::Contradictory };
    }
    if commitment_of(&node, &leaf.salt, &leaf.outcome) != commitment {
        return LeafCheck::WrongOpening;
    }
    let shown = replica.shown.map(|number| attempts.sets[number as usize].digest);
    if shown != Some(leaf.set) {
        return LeafCheck::Malformed;
    }
    let bytes = canonical::encode(outcome);
    let digest = match outcome.logs {
        Some(_) => outcome.digest(),
        None => OutcomeDigest(Cid::of(Codec::DagCbor, &bytes).digest()),
    };
    if digest != leaf.outcome {
        return LeafCheck::Malformed;
    }
    // Outcomes of another engine cannot be compared.
    let is_valid = outcome.job == statement_id
        && outcome.task == leaf.task
        && record.order.payload.accepts_fingerprint(&outcome.fingerprint)
        && outcome.logs.is_some() == record.order.payload.compares_native_results()
        && outcome.check().is_ok();
    let size_bytes = if attempts.outcomes.contains_key(&digest) { 0 } else { bytes.len() as u64 };
    let order = &record.order.payload;
    let is_unconfirmed =
        order.compares_native_results() && !attempts.is_completed_by(digest, order.verification.k);
    let used_bytes = limit_bytes - free_bytes + size_bytes;
    if is_valid && is_unconfirmed && size_bytes > 0 && used_bytes > limit_bytes / UNCONFIRMED_SHARE
    {
        LeafCheck::FreshDigest
    } else if is_valid && size_bytes <= free_bytes {
        LeafCheck::Fresh(size_bytes)
    } else {
        LeafCheck::Useless
    }
}

/// A replica's earlier reveal, or its commitment, together with a reveal that contradicts it.
fn contradiction(record: &JobRecord, leaf: &Reveal, second: &RevealBatch) -> Option<Contradiction> {
    let (task, attempt) = (leaf.task, leaf.attempt);
    let replica = record.attempts(task)?.replica(attempt);
    let second = second.prove(task, attempt)?;
    if let Some((number, _)) = replica.reveal {
        let first = record.reveals.get(number).prove(task, attempt)?;
        return Some(Contradiction::Reveals { first, second });
    }
    let commit = record.commits.get(replica.commit?.0).prove(task, attempt)?;
    Some(Contradiction::Opening { commit, reveal: second })
}
