//! Requests and answers about commands to devices, and about grants.

use identity::{PublicKey, Signed};
use protocol::{
    Job, JobId, Time,
    fleet::{CommandStatus, Follows, Rollout},
};
use serde::{Deserialize, Serialize};

/// A command as it appears in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CommandSummary {
    pub job: JobId,
    pub submitter: PublicKey,
    pub issued: Time,
    pub expires: Time,
    /// The number of devices that the order names.
    pub devices: u32,
    pub rollout: Rollout,
    /// Whether every device has a record or will not begin.
    pub settled: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follows: Option<Follows>,
}

impl CommandSummary {
    pub fn new(job: JobId, order: &Signed<Job>, rollout: Rollout, settled: bool) -> Self {
        let Job { issued, expires, ref command, .. } = order.payload;
        let devices = command.as_ref().map_or(0, |command| command.device_count());
        let follows = command.as_ref().and_then(|command| command.follows);
        Self {
            job,
            submitter: Job::submitter(order),
            issued,
            expires,
            devices,
            rollout,
            settled,
            follows,
        }
    }
}

/// A command with all its devices.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CommandInfo {
    pub status: CommandStatus,
    /// The time for which the status holds.
    pub time: Time,
    /// The reruns and rollbacks of the command, the oldest first.
    pub follow_ups: Vec<JobId>,
}

/// What a user can do to a command. No change stops a program that is running.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum CommandChange {
    Pause,
    Resume,
    Cancel,
}

/// Whether a chain of grants holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GrantStatus {
    /// The owner from whom it comes.
    pub owner: PublicKey,
    /// Its holder: the owner that has the holder's key, or else that key.
    pub holder: PublicKey,
    /// Why it does not hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<String>,
    /// Whether the reason is a revocation.
    pub revoked: bool,
}
