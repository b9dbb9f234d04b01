//! Replicas whose programs are running. Their nodes report all this, and nothing proves it.

use crate::datasets::Base64;
use identity::PublicKey;
use protocol::{JobId, TaskIndex};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RunInfo {
    pub job: JobId,
    pub task: TaskIndex,
    pub node: PublicKey,
    /// The time since the program started.
    pub elapsed_ms: u64,
    /// The fuel so far; 0 for a box.
    pub fuel: u64,
}

/// What a running task has printed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LiveOutput {
    /// The checkpoints that the task has passed. Offsets begin again after each.
    #[serde(default)]
    pub checkpoints: u32,
    pub stdout: OutputPiece,
    pub stderr: OutputPiece,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OutputPiece {
    /// The offset of `bytes` in the stream. It is above the requested one if the node has dropped
    /// earlier bytes: it keeps the last 256 KiB.
    pub from: u64,
    pub bytes: Base64,
}
