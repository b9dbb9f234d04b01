//! Transactions that wait for the ledger.

use protocol::{Agreed, Attempt, Height, TaskIndex, Time};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// An agreed task that is in no transaction yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Settlement {
    pub(crate) agreed: Agreed,
    /// Numbers of the batches that hold the commitments of its sets.
    pub(crate) commits: BTreeSet<u32>,
    /// Numbers of the batches that hold its reveals.
    pub(crate) reveals: BTreeSet<u32>,
    /// Attempts whose reveals of this task may be in the transaction: executors, and nodes that are
    /// listed as skipped.
    #[serde(rename = "may_speak")]
    pub(crate) allowed_reveals: BTreeSet<Attempt>,
    /// The ledger refused the task together with others, so it goes into a transaction of its own.
    /// One invalid task then affects no other.
    pub(crate) alone: bool,
    /// Height of the task's draw, unless that was the job's first one. A transaction has one draw.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) redrawn: Option<Height>,
}

/// The state of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum PendingTxState {
    /// The home submits the transaction again at this time.
    Sent(Time),
    Included(Height),
    Refused(String),
}

/// One transaction. It refers to batches by number, because most batches are part of several
/// transactions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PendingTx {
    pub(crate) commits: BTreeSet<u32>,
    pub(crate) reveals: BTreeSet<u32>,
    pub(crate) tasks: Vec<Settlement>,
    pub(crate) state: PendingTxState,
    /// When the transaction was first submitted.
    #[serde(default)]
    pub(crate) sent: Time,
}

impl PendingTx {
    /// The tasks in the transaction.
    pub(crate) fn task_indexes(&self) -> Vec<TaskIndex> {
        self.tasks.iter().map(|settlement| settlement.agreed.task).collect()
    }

    /// Marks the transaction as included, and drops what was only needed to build it.
    pub(crate) fn include(&mut self, height: Height) {
        self.state = PendingTxState::Included(height);
        for settlement in &mut self.tasks {
            settlement.commits.clear();
            settlement.reveals.clear();
            settlement.allowed_reveals.clear();
        }
    }
}
