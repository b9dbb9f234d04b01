//! Agreements on the ledger that did not come from this outbox, because the home restarted from an
//! older state.

use super::{TaskState, Tasks};
use protocol::{Agreed, Agreements, Height, TaskIndex};
use serde::{Deserialize, Serialize};

/// A transaction on the ledger that this home does not remember.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RecoveredTx {
    pub(crate) agreements: Agreements,
    pub(crate) height: Height,
    /// Whether the home knows the outcomes of all its tasks again.
    pub(crate) adopted: bool,
}

/// What to do with a recovered transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecoveryAction {
    /// Some of its tasks have not ended here.
    Wait,
    /// This home has the same outcomes.
    Adopt,
    /// This home will not have the same outcomes.
    Reject,
}

impl RecoveredTx {
    pub(crate) fn contains(&self, task: TaskIndex) -> bool {
        self.agreements.tasks.binary_search_by_key(&task, |agreed| agreed.task).is_ok()
    }

    pub(crate) fn action(&self, tasks: &Tasks) -> RecoveryAction {
        let mut action = RecoveryAction::Adopt;
        for agreed in &self.agreements.tasks {
            match has_outcome(tasks, agreed) {
                None => return RecoveryAction::Wait,
                Some(true) => {}
                Some(false) => action = RecoveryAction::Reject,
            }
        }
        action
    }
}

/// Whether this home has the same outcome for a task as the ledger; `None` while the task has not
/// ended here.
fn has_outcome(tasks: &Tasks, agreed: &Agreed) -> Option<bool> {
    match tasks.get(agreed.task).map(|record| &record.state) {
        // A home that restarted from an older state does not know the latest tasks of a standing
        // order.
        None if !tasks.has(agreed.task) => Some(false),
        None => tasks.why(agreed.task).map(|_| false),
        Some(TaskState::Waiting | TaskState::Open(_)) => None,
        Some(TaskState::Agreed { outcome, .. } | TaskState::RejectedByLedger { outcome, .. }) => {
            Some(outcome.digest() == agreed.outcome)
        }
        Some(TaskState::Final { .. } | TaskState::Unsettled { .. }) => Some(false),
    }
}
