//! Requests and answers about commands to devices, and about grants.

use crate::{JobState, JobSummary};
use identity::{Digest, PublicKey, Signed};
use protocol::{
    Job, JobId, Priority, Time,
    fleet::{CommandStatus, Follows, GrantLimits, Halt, Labels, Rollout},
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

    /// Whether a device may still begin.
    pub fn is_open(&self, now: Time) -> bool {
        !self.settled && self.rollout.halt != Some(Halt::Cancelled) && now <= self.expires
    }

    /// The command as a job with one task for each device.
    pub fn as_job(&self, now: Time) -> JobSummary {
        let Self { job, submitter, issued, devices, rollout, .. } = *self;
        let is_open = self.is_open(now);
        JobSummary {
            job,
            submitter,
            issued,
            state: if is_open { JobState::Running } else { JobState::Finished },
            tasks: devices,
            agreed: rollout.recorded,
            settled: rollout.recorded,
            unsettled: if is_open { 0 } else { devices - rollout.recorded },
            failed: rollout.failed,
            cancelled: rollout.halt == Some(Halt::Cancelled) && rollout.recorded < devices,
            receipt: None,
            priority: Priority::default(),
            deadline: None,
            paused: is_open && rollout.halt.is_some(),
            running: 0,
            open: false,
            private: false,
            finished: None,
        }
    }
}

/// A command with all its devices.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CommandInfo {
    pub status: CommandStatus,
    /// The time at which the status was taken.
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

/// A grant that was given or accepted on a node's machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GrantInfo {
    pub id: Digest,
    /// The key that signed it.
    pub by: PublicKey,
    /// Its rights, such as `read` or `call:shop`.
    pub may: Vec<String>,
    /// It covers the devices that have all these labels.
    pub labels: Labels,
    pub issued: Time,
    pub until: Time,
    pub limits: GrantLimits,
    pub status: GrantStatus,
}

/// Whether a chain of grants is valid.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GrantStatus {
    /// The owner from whom it comes.
    pub owner: PublicKey,
    /// Its holder: the owner that has the holder's key, or else that key.
    pub holder: PublicKey,
    /// Why it is not valid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<String>,
    /// Whether the reason is a revocation.
    pub revoked: bool,
    /// What this node could still serve under a licence of its owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub calls_left: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_left: Option<u64>,
    /// What the jobs of the right `submit` have cost in this cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spent: Option<protocol::accounts::Amount>,
}
