//! Settles a task that gets no verdict by the owners of most validators (decision 84).
//!
//! The home asks one node of each such owner at once, so that no single owner can delay the task.
//! The job's terms still hold: K parties must agree, and only eligible nodes take part.

use crate::{
    Work,
    products::budget::ReplicaCount,
    state::{CandidateIndex, CommitmentSet, JobRecord, Readiness, Replica, Timer},
    step::StepContext,
};
use identity::PublicKey;
use protocol::{
    Ineligible, JobId, NotAgreed, OutcomeDigest, Roster, TaskIndex, ValidatorOwners,
    draw::SkipReason, set_digest,
};
use std::collections::BTreeSet;

/// The retry rounds in which a standing order asks nodes: about a minute. A flow or a caller waits
/// for the task, and can order it again.
const STANDING_ROUNDS: u32 = 6;

/// A node that has revealed an outcome, or still could.
struct Participant {
    candidate: CandidateIndex,
    party: PublicKey,
    /// The owner of a validator for whom the node votes.
    voter: Option<PublicKey>,
    stage: Stage,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Idle,
    Asked,
    Committed,
    Revealed(OutcomeDigest),
}

impl Stage {
    fn is_revealed(self) -> bool {
        matches!(self, Self::Revealed(_))
    }
}

/// The participants, in the order of the draw.
struct Tally(Vec<Participant>);

impl Tally {
    fn parties(&self, counts: impl Fn(Stage) -> bool) -> BTreeSet<PublicKey> {
        self.0.iter().filter(|node| counts(node.stage)).map(|node| node.party).collect()
    }

    fn voters(&self, counts: impl Fn(Stage) -> bool) -> BTreeSet<PublicKey> {
        self.0.iter().filter(|node| counts(node.stage)).filter_map(|node| node.voter).collect()
    }

    fn has_majority(&self, owners: &ValidatorOwners, counts: impl Fn(Stage) -> bool) -> bool {
        let voters = self.voters(counts);
        owners.is_majority(|owner| voters.contains(owner))
    }
}

impl Work {
    /// The content of the last [`crate::Input::Validators`].
    pub fn validator_owners(&self) -> Option<&ValidatorOwners> {
        self.validator_owners.as_ref()
    }

    /// Hands a running task to the owners of the validators.
    pub(crate) fn begin_contest(
        &mut self,
        job: JobId,
        task: TaskIndex,
        step: &mut StepContext<'_>,
    ) {
        self.end_dispute(job, task);
        self.end_probe(job, task, step);
        self.tasks_lacking_candidates.remove(&(job, task));
        let candidate_order = self.candidate_order_of(&job, task);
        let Some(record) = self.jobs.get_mut(&job) else { return };
        record.contests.entry(task).or_default();
        record.tasks_to_reassign.remove(&task);
        let redrawn = record.redrawn();
        let Some((attempts, _)) = record.attempts_mut(task) else { return };
        attempts.candidate_order = candidate_order;
        attempts.redrawn = redrawn;
        attempts.first = None;
        attempts.copy = None;
        attempts.dissent = true;
        attempts.lacks_candidates = false;
        attempts.rounds = 0;
        self.advance_contest(job, task, step);
    }

    /// Takes the place of [`Self::advance`] for such a task.
    pub(crate) fn advance_contest(
        &mut self,
        job: JobId,
        task: TaskIndex,
        step: &mut StepContext<'_>,
    ) {
        let Some(record) = self.jobs.get(&job) else { return };
        let Some(owners) = &self.validator_owners else { return };
        let Some(attempts) = record.attempts(task) else { return };
        let tally = self.tally(record, task, owners);
        let mut outcomes = attempts.revealed_outcomes();
        // Clients and flows may have used the outcome of an earlier agreement.
        outcomes.retain(|outcome| attempts.reopened.is_none_or(|earlier| earlier == *outcome));
        let k = usize::from(record.order.payload.verification.k);
        let wins_with = |outcome: OutcomeDigest, joins: fn(Stage) -> bool| {
            let counts = |stage: Stage| stage == Stage::Revealed(outcome) || joins(stage);
            tally.has_majority(owners, counts) && tally.parties(counts).len() >= k
        };
        let winners: Vec<_> =
            outcomes.iter().copied().filter(|outcome| wins_with(*outcome, |_| false)).collect();
        if let [outcome] = winners[..] {
            return self.agree_by_majority((job, task), &tally, outcome, step);
        }
        outcomes.retain(|outcome| wins_with(*outcome, |stage| !stage.is_revealed()));
        // Two outcomes can win if the nodes of one owner disagree.
        if winners.len() > 1 || outcomes.is_empty() {
            return self.unsettle(job, task, NotAgreed::NoCandidates, step);
        }
        if attempts.rounds == 0 && !self.affords_contest(record, task, owners) {
            return self.unsettle(job, task, NotAgreed::OverBudget, step);
        }
        let is_paused = record.paused;
        let may_reveal = outcomes.iter().any(|outcome| {
            let stages = [Stage::Committed, Stage::Revealed(*outcome)];
            tally.has_majority(owners, |stage| stages.contains(&stage))
        });
        if may_reveal {
            self.request_reveals(job, task, step);
        }
        if !is_paused {
            self.ask_participants(job, task, &tally, step);
        }
    }

    fn tally(&self, record: &JobRecord, task: TaskIndex, owners: &ValidatorOwners) -> Tally {
        let roster = self.roster.and_then(|(_, root)| self.rosters.get(&root));
        let participant = |&candidate: &CandidateIndex| {
            let owner = roster?.represented_owner(&record.node(candidate));
            Some(Participant {
                candidate,
                party: record.party(candidate),
                voter: owner.filter(|owner| owners.seats.contains_key(owner)),
                stage: self.contest_stage(record, task, candidate, roster?)?,
            })
        };
        let order = record.attempts(task).into_iter().flat_map(|task| &task.candidate_order);
        let mut tally = Tally(order.filter_map(participant).collect());
        let voters = tally.voters(Stage::is_revealed);
        let parties = tally.parties(Stage::is_revealed);
        // Asking more than N parties would help a liar to find its accomplices.
        let has_room = parties.len() < usize::from(record.order.payload.verification.n);
        tally.0.retain(|node| {
            node.stage.is_revealed()
                || node.voter.is_some_and(|owner| !voters.contains(&owner))
                || (!parties.contains(&node.party) && (has_room || node.stage != Stage::Idle))
        });
        tally
    }

    /// `None` if no outcome of the node will count.
    fn contest_stage(
        &self,
        record: &JobRecord,
        task: TaskIndex,
        candidate: CandidateIndex,
        roster: &Roster,
    ) -> Option<Stage> {
        let order = &record.order.payload;
        let attempts = record.attempts(task)?;
        let node = record.node(candidate);
        roster.node(&node)?;
        if !self.barred.contains(&node) {
            match record.replica_on(task, &node) {
                Some(Replica { reveal: Some((_, reveal)), .. }) => {
                    return Some(Stage::Revealed(reveal.outcome));
                }
                Some(Replica { live: true, commit: Some(_), .. }) => return Some(Stage::Committed),
                Some(Replica { live: true, .. }) => return Some(Stage::Asked),
                _ if attempts.waiting.contains(&candidate) => return Some(Stage::Asked),
                _ => {}
            }
        }
        let skip = attempts.skips.get(&candidate);
        let has_given_up = matches!(skip, Some(SkipReason::NoResult | SkipReason::Refused))
            && record.assignment_count(task, candidate) > self.config.rounds;
        let is_too_late = order.kind.accepts_tasks() && attempts.rounds >= STANDING_ROUNDS;
        let may_run_later = match self.ineligibility(record, &node) {
            None
            | Some(
                Ineligible::Cordoned { .. }
                | Ineligible::Window
                | Ineligible::Unknown
                | Ineligible::Boot,
            ) => true,
            Some(Ineligible::Barred) => {
                roster.node_barred_until(&node).is_some_and(|until| until < order.expires)
            }
            Some(_) => false,
        };
        (may_run_later && !has_given_up && !is_too_late).then_some(Stage::Idle)
    }

    /// Whether the budgets may cover a replica of every owner. This counts the least claimed fuel,
    /// so that a liar cannot price the task out. [`Self::agree`] checks the real cost.
    fn affords_contest(
        &self,
        record: &JobRecord,
        task: TaskIndex,
        owners: &ValidatorOwners,
    ) -> bool {
        let outcomes = record.attempts(task).into_iter().flat_map(|task| task.outcomes.values());
        let fuel = outcomes.map(|outcome| outcome.fuel).min().unwrap_or(0);
        let all = owners.seats.len() as u64;
        let foreign = all - u64::from(owners.seats.contains_key(&record.submitter()));
        self.affords_replicas(record, task, fuel, ReplicaCount { all, foreign })
    }

    /// Asks one node of every missing owner, and other parties until N take part.
    fn ask_participants(
        &mut self,
        job: JobId,
        task: TaskIndex,
        tally: &Tally,
        step: &mut StepContext<'_>,
    ) {
        let is_new_round = self.begin_round(job, task, step);
        let is_asked = |stage: Stage| stage != Stage::Idle;
        let mut parties = tally.parties(is_asked);
        for owner in tally.voters(|_| true).difference(&tally.voters(is_asked)) {
            let nodes = tally.0.iter().filter(|node| node.voter == Some(*owner));
            parties.extend(self.ask_one_of((job, task), nodes, is_new_round, step));
        }
        while parties.len() < usize::from(self.jobs[&job].order.payload.verification.n) {
            let nodes = tally.0.iter().filter(|node| !parties.contains(&node.party));
            let Some(party) = self.ask_one_of((job, task), nodes, is_new_round, step) else {
                return;
            };
            parties.insert(party);
        }
    }

    /// Returns false while the previous retry round lasts.
    fn begin_round(&mut self, job: JobId, task: TaskIndex, step: &StepContext<'_>) -> bool {
        let attempts = self.jobs.get_mut(&job).and_then(|record| record.attempts_mut(task));
        let Some((attempts, _)) = attempts else { return false };
        if attempts.retry.is_some() {
            return false;
        }
        let due = step.now.after_ms(self.config.wait_ms(&job, task, attempts.rounds));
        attempts.retry = Some(due);
        self.timers.set(due, Timer::Retry(job, task));
        true
    }

    /// Gives the task to one of these nodes, and returns its party. A skipped node gets its next
    /// try in a new round.
    fn ask_one_of<'a>(
        &mut self,
        (job, task): (JobId, TaskIndex),
        nodes: impl Iterator<Item = &'a Participant>,
        is_new_round: bool,
        step: &mut StepContext<'_>,
    ) -> Option<PublicKey> {
        let record = self.jobs.get(&job)?;
        let attempts = record.attempts(task)?;
        let mut choices = Vec::new();
        for (rank, &Participant { candidate, party, .. }) in nodes.enumerate() {
            let node = record.node(candidate);
            if is_new_round {
                self.workers.try_again(&node);
            }
            let readiness = self.readiness_of(record, &node);
            if matches!(readiness, Readiness::Free | Readiness::Wait)
                && (is_new_round || !attempts.skips.contains_key(&candidate))
                && self.is_eligible(record, &node)
            {
                let tries = record.assignment_count(task, candidate);
                choices.push((tries, readiness == Readiness::Wait, rank, candidate, party));
            }
        }
        let (_, must_wait, _, candidate, party) = choices.into_iter().min()?;
        let (attempts, _) = self.jobs.get_mut(&job)?.attempts_mut(task)?;
        attempts.skips.remove(&candidate);
        if must_wait {
            self.queue(job, task, candidate);
        } else {
            self.start(job, task, candidate, step);
        }
        Some(party)
    }

    /// Shows each replica that has committed a set of its own. A worker accepts only commitments
    /// of different parties, and two owners of validators may share a party.
    fn request_reveals(&mut self, job: JobId, task: TaskIndex, step: &mut StepContext<'_>) {
        let Some(attempts) = self.jobs[&job].attempts(task) else { return };
        let committed = attempts.committed();
        let mut unseen = attempts.live();
        unseen.retain(|attempt| {
            committed.contains(attempt) && attempts.replica(*attempt).shown.is_none()
        });
        for attempt in unseen {
            let Some(record) = self.jobs.get_mut(&job) else { return };
            let assigned = record.tasks.assigned(task);
            let mut parties = BTreeSet::new();
            let mut shown: Vec<_> = std::iter::once(attempt)
                .chain(committed.iter().copied())
                .filter(|member| parties.insert(record.party(assigned[usize::from(member.0)])))
                .take(record.order.payload.verification.k.into())
                .collect();
            shown.sort_unstable();
            let members = record.members(task, &shown, &mut BTreeSet::new());
            let digest = set_digest(&record.statement_id(task), task, &members);
            step.show((record.node(assigned[usize::from(attempt.0)]), job), task);
            let Some((attempts, _)) = record.attempts_mut(task) else { return };
            let number = u32::try_from(attempts.sets.len()).expect("no more sets than candidates");
            attempts.replica_mut(attempt).shown = Some(number);
            attempts.sets.push(CommitmentSet { digest, attempts: shown });
            self.set_reveal_deadline(job, task, attempt, step);
        }
    }

    /// Makes exactly the participants that revealed this outcome the executors.
    fn agree_by_majority(
        &mut self,
        (job, task): (JobId, TaskIndex),
        tally: &Tally,
        outcome: OutcomeDigest,
        step: &mut StepContext<'_>,
    ) {
        let signers = tally.0.iter().filter(|node| node.stage == Stage::Revealed(outcome));
        let signers: BTreeSet<_> = signers.map(|node| node.candidate).collect();
        let attempts = self.jobs.get_mut(&job).and_then(|record| record.attempts_mut(task));
        let Some((attempts, assigned)) = attempts else { return };
        for (candidate, replica) in assigned.iter().zip(&mut attempts.replicas) {
            replica.live = signers.contains(candidate);
        }
        self.agree(job, task, step);
    }
}
