//! The reasons for which a task ends without a result.

use crate::JobId;
use serde::{Deserialize, Serialize};

/// Why a task has no agreement. The reason is the home's claim, except for a disagreement, which
/// the signed reveals show.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum NotAgreed {
    /// Replicas gave different outcomes, and there was no verdict yet.
    Dissent,
    /// Contested: outcomes differ, and neither the validators nor most of their owners settled it.
    Undecided,
    /// A verdict refuted every replica, or an outcome that was reported as agreed.
    Refuted,
    /// The job expired first, or the home no longer has the block with the task's agreement.
    Expired,
    /// Every candidate was asked and too few answered.
    NoCandidates,
    /// The submitter cancelled the job.
    Cancelled,
    /// The ledger did not accept it.
    RefusedByLedger,
    /// The job waited for this other job to succeed, which did not happen.
    After(JobId),
    /// So many nodes had no result, or were lost while they ran the task, that the home asks no
    /// further ones.
    Poison,
    /// The job's budget did not cover it.
    OverBudget,
    /// Its last segment ended at a checkpoint.
    Unfinished,
}
