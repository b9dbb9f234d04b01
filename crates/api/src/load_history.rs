//! The load, speed and traffic of a node, by the hour.

use protocol::{Speed, Time};
use serde::{Deserialize, Serialize};

/// What a machine uses now, and what it has recorded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct NodeUsage {
    /// The memory of the machine, or the limit of the node's control group.
    pub memory_bytes: u64,
    /// What the node's process uses, with its WebAssembly tasks and without its boxes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub used_memory_bytes: Option<u64>,
    /// The last four weeks, the oldest hour first.
    pub hours: Vec<HourlyLoad>,
}

/// What a node recorded about itself in one hour.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct HourlyLoad {
    pub start: Time,
    /// How many minutes of the hour the node ran.
    pub minutes: u64,
    /// The average use of the machine's processors by all programs, out of 1,000.
    pub cpu_permille: u64,
    /// Bytes that other nodes sent to this one.
    pub received_bytes: u64,
    /// Tasks of this owner's jobs that got a result while this node led its cluster.
    pub tasks: u64,
    /// The minutes in which tasks waited for a free node.
    pub backlog_minutes: u64,
    /// The tasks that got a result in those minutes.
    pub backlog_tasks: u64,
    /// Measured once an hour, unless the machine is busy throughout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub speed: Option<Speed>,
}

impl HourlyLoad {
    pub const HOUR_MS: u64 = 3_600_000;
}
