//! Tables and JSON about commands and their devices.

pub(crate) use client::fleet::label_text;

use crate::{
    lookup::device_names::DeviceNames, ordering::job::program_names::ProgramNames, terminal::out,
};
use api::{CommandInfo, CommandSummary};
use client::{fleet::DeviceState, machine, text};
use protocol::{
    End, Kind,
    fleet::{DeviceEnd, DeviceStatus, Follows, Halt},
};
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(crate) fn presence(online: Option<bool>) -> &'static str {
    match online {
        Some(true) => "online",
        Some(false) => "offline",
        None => "-",
    }
}

/// How a command ended on a device, or else its state; and the device's last line, or else the
/// reason.
pub(super) fn result_of(info: &CommandInfo, device: &DeviceStatus) -> (String, String) {
    if let Some(recorded) = &device.recorded {
        return (recorded.record.end.to_string(), recorded.record.line.clone());
    }
    let state = DeviceState::of(info, device);
    let reason = match (state, device.hold) {
        (DeviceState::Vanished, _) => "it has begun, and has not reported since".into(),
        (DeviceState::Running, _) => String::new(),
        (DeviceState::Offline, _) => "it runs the command when it returns".into(),
        (_, Some(hold)) => hold.to_string(),
        (_, None) => "it has not begun".into(),
    };
    (state.word().into(), reason)
}

pub(super) fn device_table(info: &CommandInfo, names: &DeviceNames) -> String {
    let mut devices: Vec<_> = info.status.devices.iter().collect();
    // Devices that need attention come last, where they stay on the screen.
    devices.sort_by_key(|device| DeviceState::of(info, device) != DeviceState::Completed);
    let row = |device: &&DeviceStatus| {
        let (result, line) = result_of(info, device);
        vec![names.of(&device.device), result, line]
    };
    out::table(&["DEVICE", "RESULT", "LAST LINE"], &devices.iter().map(row).collect::<Vec<_>>())
}

pub(super) fn counts(info: &CommandInfo) -> BTreeMap<DeviceState, usize> {
    let mut counts = BTreeMap::new();
    for device in &info.status.devices {
        *counts.entry(DeviceState::of(info, device)).or_default() += 1;
    }
    counts
}

/// `4 completed, 1 failed, 2 offline`
pub(super) fn counts_text(info: &CommandInfo) -> String {
    let counts = counts(info).into_iter().map(|(state, count)| format!("{count} {}", state.word()));
    counts.collect::<Vec<_>>().join(", ")
}

pub(super) fn command_json(info: &CommandInfo) -> Value {
    let device = |device: &DeviceStatus| {
        let end = device.recorded.as_ref().map(|recorded| recorded.record.end);
        let exit = end.and_then(|end| match end {
            DeviceEnd::Ended(End::Exit(code)) => Some(code),
            _ => None,
        });
        let mut entry = json!(device);
        entry["state"] = json!(DeviceState::of(info, device));
        entry["exit"] = json!(exit);
        entry["line"] = json!(result_of(info, device).1);
        entry
    };
    json!({
        "job": info.status.job, "kind": Kind::Fleet, "rollout": info.status.rollout,
        "follow_ups": info.follow_ups, "counts": counts(info),
        "devices": info.status.devices.iter().map(device).collect::<Vec<_>>(),
    })
}

fn state_word(summary: &CommandSummary) -> &'static str {
    match summary.rollout.halt {
        _ if summary.rollout.recorded == summary.devices && summary.rollout.failed > 0 => "failed",
        _ if summary.rollout.recorded == summary.devices => "finished",
        Some(Halt::Cancelled) => "cancelled",
        _ if summary.expires < machine::now() => "expired",
        _ if summary.settled && summary.rollout.failed > 0 => "failed",
        _ if summary.settled => "finished",
        Some(Halt::Paused(_)) => "paused",
        None => "running",
    }
}

/// A command in the JSON of `job list`. It has the fields of every job, with a task for each
/// device.
pub(crate) fn list_entry(summary: &CommandSummary) -> Value {
    let mut entry = json!(summary.as_job(machine::now()));
    (entry["kind"], entry["follows"]) = (json!(Kind::Fleet), json!(summary.follows));
    entry
}

pub(crate) fn list_table(commands: &[CommandSummary], programs: &ProgramNames) -> String {
    let row = |summary: &CommandSummary| {
        let (recorded, failed) = (summary.rollout.recorded, summary.rollout.failed);
        let follows = summary.follows.map(|follows| match follows {
            Follows::Reruns(job) => format!("reruns {}", text::short_id(job)),
            Follows::Undoes(job) => format!("undoes {}", text::short_id(job)),
        });
        vec![
            text::short_id(summary.job),
            programs.cell(&summary.job),
            out::minute(summary.issued),
            state_word(summary).into(),
            format!("{}/{}", recorded - failed, summary.devices),
            failed.to_string(),
            follows.unwrap_or_default(),
        ]
    };
    let rows: Vec<_> = commands.iter().map(row).collect();
    out::table_shortening(
        1,
        &["COMMAND", "PROGRAM", "STARTED", "STATE", "DONE", "FAILED", ""],
        rows,
    )
}
