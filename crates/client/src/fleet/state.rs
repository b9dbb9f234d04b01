//! The state of a command on one device, in one word.

use crate::exit::Exit;
use api::CommandInfo;
use protocol::{
    End,
    fleet::{DeviceEnd, DeviceStatus, Hold},
};
use serde::Serialize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum DeviceState {
    /// The program ended with exit code 0, under this order or an earlier one for the same command.
    Completed,
    Failed,
    Refused,
    Unknown,
    /// The device has begun, and is out of reach or overdue.
    Vanished,
    Running,
    /// The device may begin, and is out of reach.
    Offline,
    Waiting,
    /// The device will not begin.
    NotRun,
}

impl DeviceState {
    pub fn of(info: &CommandInfo, device: &DeviceStatus) -> Self {
        let is_away = device.online == Some(false);
        match (&device.recorded, device.hold) {
            (Some(recorded), _) => Self::of_end(recorded.record.end),
            _ if device.is_running() && (is_away || info.status.is_overdue(device, info.time)) => {
                Self::Vanished
            }
            _ if device.is_running() => Self::Running,
            (None, Some(Hold::CompletedIn(_))) => Self::Completed,
            (None, Some(hold)) if hold.is_permanent() => Self::NotRun,
            (None, None | Some(Hold::WaitsFor(_))) if is_away => Self::Offline,
            (None, _) => Self::Waiting,
        }
    }

    pub fn of_end(end: DeviceEnd) -> Self {
        match end {
            _ if end.is_completed() => Self::Completed,
            DeviceEnd::Refused => Self::Refused,
            DeviceEnd::Unknown => Self::Unknown,
            DeviceEnd::Ended(_) | DeviceEnd::TimedOut | DeviceEnd::Failed => Self::Failed,
        }
    }

    pub fn word(self) -> &'static str {
        match self {
            Self::Completed => "completed",
            Self::Failed => "failed",
            Self::Refused => "refused",
            Self::Unknown => "unknown",
            Self::Vanished => "vanished",
            Self::Running => "running",
            Self::Offline => "offline",
            Self::Waiting => "waiting",
            Self::NotRun => "not run",
        }
    }
}

/// The exit code for a command: that of the first device that failed, or else whether all completed.
pub fn exit_of(info: &CommandInfo) -> Exit {
    let devices = &info.status.devices;
    let mut ends = devices.iter().filter_map(|it| Some(it.recorded.as_ref()?.record.end));
    let is_done = |device: &DeviceStatus| {
        DeviceState::of(info, device) == DeviceState::Completed
            || device.hold == Some(Hold::NothingToUndo)
    };
    match ends.find(|end| !end.is_completed() && *end != DeviceEnd::Unknown) {
        Some(DeviceEnd::Ended(End::Exit(code))) => Exit::Program(code),
        Some(DeviceEnd::Ended(_) | DeviceEnd::TimedOut | DeviceEnd::Failed) => Exit::Stopped,
        Some(DeviceEnd::Refused) => Exit::Refused,
        None if devices.iter().all(is_done) => Exit::Success,
        Some(DeviceEnd::Unknown) | None => Exit::NotAgreed,
    }
}
