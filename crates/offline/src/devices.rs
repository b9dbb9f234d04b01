//! The results of a command to devices: the state of each device, its files, and what it could
//! touch.

use crate::exit::Exit;
use api::CommandInfo;
use identity::PublicKey;
use objects::Cid;
use protocol::{
    End,
    fleet::{Access, CommandReport, DeviceEnd, DeviceStatus, Hold, ProvenDevice},
};
use serde::Serialize;
use std::{collections::BTreeMap, path::PathBuf};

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

/// The exit code for a command: that of the first device that failed, or else whether all
/// completed.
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

/// A file that a device has signed.
pub struct OutputFile {
    pub device: PublicKey,
    /// Below the directory of the results.
    pub path: PathBuf,
    pub cid: Cid,
}

/// All files of a receipt. A device's directory has the end of its key as its name, or the whole
/// key if two ends differ only in their case.
pub fn files_of(report: &CommandReport) -> Vec<OutputFile> {
    let mut users: BTreeMap<String, usize> = BTreeMap::new();
    for proven in &report.devices {
        *users.entry(proven.device.short().to_lowercase()).or_default() += 1;
    }
    let of_device = |ProvenDevice { device, record, files, .. }: &ProvenDevice| {
        let is_unique = users[&device.short().to_lowercase()] == 1;
        let dir = PathBuf::from(if is_unique { device.short() } else { device.to_string() });
        let streams =
            record.iter().flat_map(|(_, it)| [("stdout", it.stdout), ("stderr", it.stderr)]);
        let streams = streams.filter_map(|(name, cid)| Some((dir.join(name), cid?)));
        let files = files.iter().map(|file| (dir.join("files").join(&file.path), file.cid));
        let file = |(path, cid)| OutputFile { device: *device, path, cid };
        streams.chain(files).map(file).collect::<Vec<_>>()
    };
    report.devices.iter().flat_map(of_device).collect()
}

/// What a command may touch on a device, in words.
pub fn access_text(access: &Access) -> String {
    let Access { read, write, devices, env } = access;
    let kinds = [("read", read), ("write", write), ("device", devices), ("variable", env)];
    let all =
        kinds.iter().flat_map(|(kind, names)| names.iter().map(move |it| format!("{kind} {it}")));
    match access.is_empty() {
        true => "no files, devices or variables of a node".into(),
        false => all.collect::<Vec<_>>().join(", "),
    }
}
