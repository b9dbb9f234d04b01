//! Steps of a flow that are agreed, but not on the ledger, and their check in a receipt.
//!
//! The table of each step names the outcomes of the steps before it by a digest, its [`Cover`].
//! Only the last steps of a period go on the ledger. The ledger then has their table by its CID, so
//! nobody can change the earlier outcomes afterwards. Their signed agreements are in the receipt
//! alone, where the seal is the home's signature on them.

use super::receipt::CheckedFacts;
use crate::{
    Agreements, Body, Error, Height, Outcome, OutcomeDigest, ReceiptError, Report, SettledTask,
    TaskIndex,
};
use identity::{Digest, PublicKey, canonical};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The outcomes of a range of earlier tasks of a standing order, all of which had ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cover {
    pub first: TaskIndex,
    /// The task after the last one.
    pub end: TaskIndex,
    pub digest: Digest,
}

impl Cover {
    /// `outcomes` are those of the tasks in the range that have one, in order.
    pub fn new(first: TaskIndex, end: TaskIndex, outcomes: &[OutcomeDigest]) -> Self {
        Self { first, end, digest: Digest::of("polity cover", &[&canonical::encode(&outcomes)]) }
    }

    pub fn contains(&self, task: TaskIndex) -> bool {
        (self.first..self.end).contains(&task)
    }
}

/// Agreements that no transaction has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UnrecordedPart {
    pub agreements: Agreements,
    /// One for each of their tasks.
    pub outcomes: Vec<Outcome>,
}

/// A task of a [`crate::Report`] that is agreed, but not final.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgreedTask {
    pub outcome: OutcomeDigest,
    /// Node and owner of each replica that agrees.
    pub executors: Vec<(PublicKey, PublicKey)>,
    /// The block with a later task whose table covers this outcome, directly or through other
    /// covered tasks.
    pub covered_at: Option<Height>,
}

impl Report {
    /// The agreed tasks that nothing final covers. Their signers could have made them at any time.
    pub fn uncovered(&self) -> impl Iterator<Item = TaskIndex> {
        self.agreed.iter().filter(|(_, task)| task.covered_at.is_none()).map(|(task, _)| *task)
    }
}

impl Body {
    /// The outcomes of the final tasks, then those of the agreed ones.
    pub fn all_outcomes(&self) -> impl Iterator<Item = &Outcome> {
        self.outcomes.iter().chain(self.unrecorded.iter().flat_map(|part| &part.outcomes))
    }

    /// Checks the tasks that are agreed but not final, as far as that is possible without the
    /// ledger.
    pub(super) fn agreed(
        &self,
        settled: &BTreeMap<TaskIndex, SettledTask>,
        facts: CheckedFacts<'_>,
    ) -> Result<BTreeMap<TaskIndex, AgreedTask>, ReceiptError> {
        let mut agreed = BTreeMap::new();
        for UnrecordedPart { agreements, outcomes } in &self.unrecorded {
            let is_own = agreements.order == self.order && self.order.payload.kind.accepts_tasks();
            if !is_own || outcomes.len() != agreements.tasks.len() {
                return Err(ReceiptError::Surplus);
            }
            for (task, outcome) in agreements.check(facts.network)?.into_iter().zip(outcomes) {
                // Only the ledger has verdicts.
                if task.decided {
                    return Err(ReceiptError::NoVerdict(task.task));
                }
                let executors = self.executors_of(&task, facts)?;
                if outcome.digest() != task.outcome || !self.fits(outcome, task.task, facts.ids) {
                    return Err(ReceiptError::Outcome(task.task));
                }
                let entry = AgreedTask { outcome: task.outcome, executors, covered_at: None };
                if settled.contains_key(&task.task) || agreed.insert(task.task, entry).is_some() {
                    return Err(ReceiptError::Coverage(task.task));
                }
            }
        }
        self.mark_covered(settled, &mut agreed)?;
        Ok(agreed)
    }

    fn mark_covered(
        &self,
        settled: &BTreeMap<TaskIndex, SettledTask>,
        agreed: &mut BTreeMap<TaskIndex, AgreedTask>,
    ) -> Result<(), Error> {
        if agreed.is_empty() {
            return Ok(());
        }
        let of_settled = settled.iter().map(|(task, settled)| (*task, settled.outcome));
        let of_agreed = agreed.iter().map(|(task, agreed)| (*task, agreed.outcome));
        let outcomes: BTreeMap<_, _> = of_settled.chain(of_agreed).collect();
        let tables = self.tables();
        // Of the covers that begin with one task only the longest counts.
        let mut covers = BTreeMap::<TaskIndex, (Cover, Height)>::new();
        for (task, settled) in settled {
            let cover = tables.find(*task).and_then(|(table, _)| table.common().cover);
            if let Some(cover) = cover.filter(|cover| cover.first < cover.end) {
                let longest = covers.entry(cover.first).or_insert((cover, settled.height));
                if cover.end > longest.0.end {
                    *longest = (cover, settled.height);
                }
            }
        }
        let mut budget = outcomes.len().saturating_mul(OVERLAP);
        for (cover, height) in covers.into_values() {
            let range = cover.first..cover.end;
            let digests: Vec<_> =
                outcomes.range(range.clone()).map(|(_, digest)| *digest).collect();
            budget = budget
                .checked_sub(digests.len())
                .ok_or_else(|| Error::invalid("receipt", "its covers overlap too often"))?;
            // A cover also fails honestly, if the ledger has refused a task in its range.
            if Cover::new(cover.first, cover.end, &digests) == cover {
                for (_, task) in agreed.range_mut(range) {
                    task.covered_at.get_or_insert(height);
                }
            }
        }
        self.mark_covered_indirectly(settled, agreed, &outcomes, budget);
        Ok(())
    }

    /// Follows the covers of covered tasks too, because an outcome names the table of its task. A
    /// home relies on this if a step has to wait for the next period. Hashes at most `budget`
    /// outcomes.
    fn mark_covered_indirectly(
        &self,
        settled: &BTreeMap<TaskIndex, SettledTask>,
        agreed: &mut BTreeMap<TaskIndex, AgreedTask>,
        outcomes: &BTreeMap<TaskIndex, OutcomeDigest>,
        mut budget: usize,
    ) {
        let tables = self.tables();
        let uncovered = agreed.iter().filter(|(_, task)| task.covered_at.is_none());
        let mut uncovered: BTreeSet<_> = uncovered.map(|(task, _)| *task).collect();
        for task in outcomes.keys().rev() {
            let height = settled.get(task).map(|it| it.height).or_else(|| agreed[task].covered_at);
            let cover = tables.find(*task).and_then(|(table, _)| table.common().cover);
            let (Some(height), Some(cover)) = (height, cover) else { continue };
            let range = cover.first..cover.end;
            if range.is_empty() || uncovered.range(range.clone()).next().is_none() {
                continue;
            }
            let digests: Vec<_> = outcomes.range(range.clone()).map(|(_, it)| *it).collect();
            let Some(left) = budget.checked_sub(digests.len()) else { return };
            budget = left;
            if Cover::new(cover.first, cover.end, &digests) == cover {
                for (index, task) in agreed.range_mut(range) {
                    task.covered_at.get_or_insert(height);
                    uncovered.remove(index);
                }
            }
        }
    }
}

/// How often the covers of a receipt may name its tasks on average, which bounds the cost of a
/// check. A home names a task in the covers of its own period, and of steps that outlast that.
const OVERLAP: usize = 256;
