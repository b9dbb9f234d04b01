//! What a view shows besides the present state: a task's definition, a job's timeline, and the
//! last hour of a node.

use identity::PublicKey;
use objects::Cid;
use protocol::{TaskIndex, Time};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What the program of one task is given.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TaskDefinition {
    /// The input that an interpreter runs.
    pub script: Option<TaskFile>,
    /// With the task's name and parameters filled in.
    pub arguments: Vec<String>,
    /// The common variables, and the task's parameters.
    pub environment: BTreeMap<String, String>,
    /// The files that only this task has: the first [`Self::MAX_FILES`].
    pub inputs: Vec<TaskFile>,
    /// The files that all tasks have: the first [`Self::MAX_FILES`].
    pub shared_inputs: Vec<TaskFile>,
    /// The number of files that the two lists leave out.
    pub omitted_inputs: u64,
    pub stdin: Option<Cid>,
}

impl TaskDefinition {
    /// More than the files of a model.
    pub const MAX_FILES: usize = 300;
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TaskFile {
    /// Below `/in`.
    pub path: String,
    pub cid: Cid,
    pub size_bytes: u64,
}

/// When and where the tasks of a job ran, by the clock of its home. Nobody signs these times.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Timeline {
    /// Only the tasks whose index is a multiple of this are listed.
    pub step: u32,
    /// The tasks that have started: at most [`Self::MAX_TASKS`].
    pub tasks: Vec<TaskSpan>,
}

impl Timeline {
    pub const MAX_TASKS: u32 = 1_000;
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TaskSpan {
    pub task: TaskIndex,
    /// When the home assigned its first replica.
    pub began: Time,
    pub agreed: Option<Time>,
    /// The nodes that have it, or that agreed. Empty if it ended without agreement.
    pub nodes: Vec<PublicKey>,
}

/// What a node has seen in the last hour, or since it started. Both lists have the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LastHour {
    pub samples: Vec<LoadSample>,
    pub presence: Vec<PresenceChange>,
}

/// The highest load, and the fewest nodes, that a node saw within [`Self::PERIOD_MS`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LoadSample {
    /// The start of the period.
    pub time: Time,
    pub open_jobs: u64,
    pub queued_tasks: u64,
    pub running_tasks: u64,
    /// Agreed tasks that wait for the ledger.
    pub agreed_tasks: u64,
    pub online_nodes: u64,
    /// The age of the last block.
    pub block_age_ms: u64,
}

impl LoadSample {
    pub const PERIOD_MS: u64 = 5_000;
}

/// A node became unreachable, or came back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PresenceChange {
    pub time: Time,
    pub node: PublicKey,
    pub online: bool,
}
