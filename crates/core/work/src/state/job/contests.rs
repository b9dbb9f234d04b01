//! The tasks of a job whose outcomes differed and got no verdict.

use super::JobRecord;
use crate::{
    Effect, TaskStatus,
    state::{ClaimRef, TaskAttempts},
    step::StepContext,
};
use protocol::{Contest, Outcome, TaskIndex};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ContestRecord {
    /// The claims when the task ended.
    pub(crate) claims: Vec<ClaimRef>,
    /// All outcomes if the task ended without agreement or is native, sorted by digest.
    pub(crate) outcomes: Vec<Outcome>,
}

impl JobRecord {
    /// Whether a task went to the owners of the validators, or ended during its dispute.
    pub fn has_contest(&self, task: TaskIndex) -> bool {
        self.contests.contains_key(&task) && !self.order.payload.compares_native_results()
    }

    /// The outcomes of the tasks that ended contested.
    pub fn contested_outcomes(&self) -> impl Iterator<Item = &Outcome> {
        self.contests.values().flat_map(|contest| &contest.outcomes)
    }

    /// Stores the claims of a task that ends, beside those from before it was reopened.
    pub(crate) fn keep_contest_claims(&mut self, task: TaskIndex, attempts: &TaskAttempts) {
        let Some(contest) = self.contests.get_mut(&task) else { return };
        contest.claims.extend(ClaimRef::of(attempts));
        contest.claims.sort_by_key(|claim| claim.attempt);
        contest.claims.dedup_by_key(|claim| claim.attempt);
    }

    /// Has the home fetch the outputs of every side of a contested task. Those of lenders stay with
    /// them until a user asks, because a liar could fill the home's disk without a penalty.
    pub(crate) fn keep_contested(&self, task: TaskIndex, step: &mut StepContext<'_>) {
        if self.is_of_flow() || self.order.payload.terms.borrows {
            return;
        }
        let Some(contest) = self.contests.get(&task) else { return };
        for outcome in &contest.outcomes {
            let signers = contest.claims.iter().map(|claim| self.reveals.get(claim.reveal));
            let from = signers.map(|batch| batch.statement.by).collect();
            step.effect(Effect::Keep { job: self.id, outcome: outcome.clone(), from });
        }
    }

    /// The contests for the receipt, sorted.
    pub fn contests(&self) -> Vec<Contest> {
        let mut contests = Vec::new();
        for (&task, contest) in &self.contests {
            // The ledger has an agreement from a state that the home has lost.
            if self.recovered_txs.values().any(|found| found.contains(task)) {
                continue;
            }
            let result = match self.status(task) {
                Some(TaskStatus::Final(outcome, _)) => Some(outcome.digest()),
                _ => None,
            };
            let mut claims = self.prove_claims(task, contest.claims.clone());
            claims.retain(|claim| Some(claim.reveal.leaf.outcome) != result);
            let is_native = self.order.payload.compares_native_results();
            if is_native {
                // A lender that ran the task twice can have revealed two results.
                claims.dedup_by_key(|claim| claim.node());
            }
            let claimed: BTreeSet<_> =
                claims.iter().map(|claim| claim.reveal.leaf.outcome).collect();
            let mut outcomes = contest.outcomes.clone();
            outcomes.retain(|outcome| claimed.contains(&outcome.digest()));
            let min_sides = if is_native && result.is_none() { 2 } else { 1 };
            if claimed.len() >= min_sides {
                contests.push(Contest { task, claims, outcomes });
            }
        }
        contests
    }
}
