//! Tasks whose outcomes differed and got no verdict, and their check in receipts.

use super::receipt::CheckedFacts;
use crate::{
    Body, Claim, Distinct, Outcome, OutcomeDigest, ProvenValidators, ReceiptError, SettledTask,
    TaskIndex, ValidatorOwners,
};
use identity::PublicKey;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The first rules under which the owners of most validators settle a task that gets no verdict.
pub const MAJORITY_RULES: u32 = 9;

/// The claims about such a task that did not become its result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Contest {
    pub task: TaskIndex,
    /// Sorted by node.
    pub claims: Vec<Claim>,
    /// If the task has no result, or is native: the claimed outcomes that the home received, sorted
    /// by digest.
    pub outcomes: Vec<Outcome>,
}

/// The nodes that signed one outcome of such a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Side {
    pub outcome: OutcomeDigest,
    /// Node and owner of each.
    pub executors: Vec<(PublicKey, PublicKey)>,
}

impl Body {
    /// The outcomes of contested tasks. None of them is a result.
    pub fn contested_outcomes(&self) -> impl Iterator<Item = &Outcome> {
        self.contests.iter().flat_map(|contest| &contest.outcomes)
    }

    /// The sides of every such task. Clears [`SettledTask::decided`] where the owners of most
    /// validators take the place of a verdict.
    pub(super) fn sides(
        &self,
        settled: &mut BTreeMap<TaskIndex, SettledTask>,
        validators: &ProvenValidators,
        facts: CheckedFacts<'_>,
    ) -> Result<BTreeMap<TaskIndex, Vec<Side>>, ReceiptError> {
        let mut sides = BTreeMap::new();
        let ruled: BTreeSet<_> = self.ruled.iter().map(|ruled| ruled.task).collect();
        let listed: BTreeSet<_> = self.contests.iter().map(|contest| contest.task).collect();
        let is_temporary = |node: &PublicKey| {
            self.membership.as_ref().is_some_and(|proof| proof.is_temporary(node))
        };
        for part in &self.parts {
            for agreed in &part.agreements.tasks {
                let lacks_verdict = agreed.decided && !ruled.contains(&agreed.task);
                if !lacks_verdict && !listed.contains(&agreed.task) {
                    continue;
                }
                let Some(task) = settled.get_mut(&agreed.task) else { continue };
                let winners = Side { outcome: task.outcome, executors: task.executors.clone() };
                sides.insert(agreed.task, vec![winners]);
                // K equal results settle such a task, whoever differs.
                if self.order.payload.compares_native_results() && !agreed.decided {
                    continue;
                }
                let nodes = validators.of_header(&part.header, part.finality.certificate.epoch)?;
                let owners = ValidatorOwners::new(nodes, |node| facts.owners.get(node).copied());
                let has_signed = |owner: &PublicKey| {
                    task.executors
                        .iter()
                        .any(|(node, signer)| signer == owner && !is_temporary(node))
                };
                // Anybody can make vouchers.
                if !self.vouchers.is_empty() || !owners.is_majority(has_signed) {
                    return Err(ReceiptError::NoVerdict(agreed.task));
                }
                let by_node = self.genesis.params.distinct == Distinct::Nodes;
                let signers = task.executors.iter();
                let signers: BTreeSet<_> =
                    signers.map(|(node, owner)| if by_node { *node } else { *owner }).collect();
                if signers.len() < usize::from(self.order.payload.verification.k) {
                    return Err(ReceiptError::Owners(agreed.task));
                }
                task.decided = false;
            }
        }
        for contest in &self.contests {
            let task = contest.task;
            let result = settled.get(&task).map(|settled| settled.outcome);
            let unsettled = self.unsettled.binary_search_by_key(&task, |(task, _)| *task);
            if result.is_none() && unsettled.is_err() {
                return Err(ReceiptError::Coverage(task));
            }
            sides.entry(task).or_default().extend(self.other_sides(contest, result, facts)?);
        }
        Ok(sides)
    }

    fn other_sides(
        &self,
        Contest { task, claims, outcomes }: &Contest,
        result: Option<OutcomeDigest>,
        facts: CheckedFacts<'_>,
    ) -> Result<Vec<Side>, ReceiptError> {
        let id = facts.ids.get(*task).ok_or(ReceiptError::Coverage(*task))?;
        let mut sides: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for claim in claims {
            let node = claim.node();
            let owner = facts.owners.get(&node).ok_or(ReceiptError::Unvouched(node))?;
            sides.entry(claim.check(&id, *task, facts.network)?).or_default().push((node, *owner));
        }
        let is_claimed = |outcome: &Outcome| {
            sides.contains_key(&outcome.digest()) && self.fits(outcome, *task, facts.ids)
        };
        if !outcomes.iter().all(is_claimed) {
            return Err(ReceiptError::Outcome(*task));
        }
        let may_have_outcomes = result.is_none() || self.order.payload.compares_native_results();
        if claims.is_empty()
            || !claims.is_sorted_by(|one, next| one.node() < next.node())
            || !outcomes.is_sorted_by(|one, next| one.digest() < next.digest())
            || result.is_some_and(|result| sides.contains_key(&result))
            || !(may_have_outcomes || outcomes.is_empty())
        {
            return Err(ReceiptError::Surplus);
        }
        Ok(sides.into_iter().map(|(outcome, executors)| Side { outcome, executors }).collect())
    }
}
