//! Milestones of jobs and tasks, by the clock of the home. They show users where the time goes.

use identity::PublicKey;
use protocol::{NoResult, TaskIndex, Time, draw::Skip};
use serde::{Deserialize, Serialize};

pub use protocol::JobTimes;

/// The milestones of a task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TaskTimes {
    /// When the first replica was assigned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub began: Option<Time>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agreed: Option<Time>,
}

impl TaskTimes {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// The state of a task when it ended without agreement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UnfinishedTask {
    pub task: TaskIndex,
    /// Skipped candidates and the reasons.
    pub skipped: Vec<Skip>,
    /// Why some of them have no result, if they said so.
    pub no_results: Vec<(PublicKey, NoResult)>,
    /// Nodes that had a replica and did not answer.
    pub silent: Vec<PublicKey>,
    /// Nodes that the task waited for, because they had no free slot or had just disconnected.
    #[serde(default)]
    pub awaited: Vec<PublicKey>,
}
