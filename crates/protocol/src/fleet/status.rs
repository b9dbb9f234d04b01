//! What the ledger says about commands and devices.

use super::{Command, DeviceRecord, Labels};
use crate::{Height, Job, JobId, Time};
use identity::{Digest, PublicKey, Signed};
use serde::{Deserialize, Serialize};
use std::{fmt, sync::Arc};

/// A node or an edge device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DeviceInfo {
    pub device: PublicKey,
    pub owner: PublicKey,
    pub labels: Labels,
    /// For an edge device, the node that talks to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub via: Option<PublicKey>,
    /// As in [`DeviceStatus::online`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub online: Option<bool>,
}

/// A command with all its devices.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CommandStatus {
    pub job: JobId,
    pub order: Arc<Signed<Job>>,
    /// The block with the order.
    pub ordered: Height,
    pub rollout: Rollout,
    /// In the order of the waves.
    pub devices: Vec<DeviceStatus>,
}

impl CommandStatus {
    /// # Panics
    /// If the order is of another kind.
    pub fn command(&self) -> &Command {
        self.order.payload.command.as_deref().expect("the ledger has checked the kind of the order")
    }
}

/// The progress of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Rollout {
    pub open_waves: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub halt: Option<Halt>,
    /// The block with the last [`super::Control`], or with the order.
    pub last_control: Height,
    /// The time of that block.
    pub last_control_time: Time,
    /// Devices with a record.
    pub recorded: u32,
    /// Devices with a record other than completion.
    pub failed: u32,
    /// Failures before the command was last resumed.
    pub failed_before_resume: u32,
    /// The time of the block in which it was last resumed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resumed_at: Option<Time>,
    /// Counts the transactions that changed the command.
    pub version: u64,
}

/// Why no further device begins a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Halt {
    Paused(PauseCause),
    Cancelled,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum PauseCause {
    Requested,
    /// The ledger has counted as many failures as the order tolerates.
    Failures,
    /// Failures and overdue devices together have reached that number.
    Overdue,
    /// No device of the first wave has begun, so its failure could not have shown.
    Untested,
}

/// One device of a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DeviceStatus {
    pub device: PublicKey,
    /// From 1.
    pub wave: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started: Option<Started>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recorded: Option<Recorded>,
    /// Why a device without a record may not begin now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold: Option<Hold>,
    /// Whether the answering node is in touch with the device; absent if it cannot know.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub online: Option<bool>,
}

impl DeviceStatus {
    pub fn is_completed(&self) -> bool {
        self.recorded.as_ref().is_some_and(|recorded| recorded.record.end.is_completed())
    }

    /// Whether the device has begun and has no record yet.
    pub fn is_running(&self) -> bool {
        self.started.is_some() && self.recorded.is_none()
    }

    /// Whether the device has a record, or will not begin.
    pub fn is_settled(&self) -> bool {
        self.recorded.is_some()
            || (self.started.is_none() && self.hold.is_some_and(Hold::is_permanent))
    }
}

/// The last [`super::Start`] of a device, and its block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Started {
    pub attempt: u8,
    pub nonce: Digest,
    pub height: Height,
    pub time: Time,
}

/// The record of a device, and its block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Recorded {
    pub record: Arc<DeviceRecord>,
    pub height: Height,
    pub time: Time,
    /// The number of earlier records of the command.
    pub position: u32,
}

/// Why a device may not begin a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Hold {
    /// Its wave is not open.
    Wave,
    Paused,
    /// It has to finish this command first.
    WaitsFor(JobId),
    Cancelled,
    Expired,
    /// The submitter's key or grant has ended.
    NoRight,
    /// The device was removed, or has lost a label that the order asks for.
    NoMatch,
    /// It has completed the same command under this order.
    CompletedIn(JobId),
    /// It has not completed the command that this one undoes.
    NothingToUndo,
}

impl Hold {
    /// Whether waiting does not help.
    pub fn is_permanent(self) -> bool {
        !matches!(self, Self::Wave | Self::Paused | Self::WaitsFor(_))
    }
}

impl fmt::Display for Hold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let short = |job: &JobId| {
            let text = job.to_string();
            text[text.len() - 8..].to_string()
        };
        match self {
            Self::Wave => f.write_str("its wave is not open"),
            Self::Paused => f.write_str("the command is paused"),
            Self::WaitsFor(job) => write!(f, "it has to finish job {} first", short(job)),
            Self::Cancelled => f.write_str("the command was cancelled"),
            Self::Expired => f.write_str("the command has expired"),
            Self::NoRight => f.write_str("the submitter's right has expired or was revoked"),
            Self::NoMatch => f.write_str("it was removed, or its labels have changed"),
            Self::CompletedIn(job) => write!(f, "it has completed this in job {}", short(job)),
            Self::NothingToUndo => f.write_str("it has not completed the command to undo"),
        }
    }
}
