//! The claims of a task's replicas, and the verdict of the validators.

use super::TaskAttempts;
use protocol::{Attempt, OutcomeDigest, limits};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A claim in the batch store: the attempt, and the batches of its commitment and its reveal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ClaimRef {
    pub(crate) attempt: Attempt,
    pub(crate) commit: u32,
    pub(crate) reveal: u32,
}

/// A verdict on a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Ruling {
    pub(crate) outcome: OutcomeDigest,
    /// The claims when the task ended.
    pub(crate) claims: Vec<ClaimRef>,
    /// Another claim was revealed after the verdict, which the ledger may not know.
    pub(crate) late: bool,
}

impl ClaimRef {
    /// The claims of a running task, as many as a dispute can hold: first the latest claim for each
    /// outcome, then the others.
    pub(crate) fn of(attempts: &TaskAttempts) -> Vec<Self> {
        let mut all: Vec<_> = (0..)
            .map(Attempt)
            .zip(&attempts.replicas)
            .filter_map(|(attempt, replica)| {
                let ((commit, _), (reveal, leaf)) = (replica.commit?, replica.reveal?);
                Some((leaf.outcome, Self { attempt, commit, reveal }))
            })
            .collect();
        all.sort_by_key(|(_, claim)| std::cmp::Reverse(claim.reveal));
        let mut seen = BTreeSet::new();
        let (first, further): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|(outcome, _)| seen.insert(*outcome));
        let most = usize::from(limits::REPLICAS);
        first.into_iter().chain(further).take(most).map(|(_, claim)| claim).collect()
    }
}
