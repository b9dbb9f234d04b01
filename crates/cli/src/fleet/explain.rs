//! `polity job explain` for a command: why it is in its current state, and what to do.

use super::report;
use crate::{context::Context, lookup::device_names::DeviceNames};
use api::{CommandInfo, NodeApi};
use client::{exit::Exit, failure::Failure, fleet::DeviceState, text};
use protocol::fleet::{DeviceStatus, Halt, Hold, PauseCause};
use serde_json::json;
use std::collections::BTreeMap;

/// The maximum number of devices that are named for one reason.
const NAMED: usize = 5;
/// The maximum number of reasons that are shown.
const GROUPS: usize = 20;

pub(crate) async fn run(
    node: &impl NodeApi,
    info: &CommandInfo,
    device: Option<&str>,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let (names, all) = (DeviceNames::fetch(node).await?, &info.status.devices);
    let only = device.map(|text| names.find(text, all.iter().map(|it| it.device))).transpose()?;
    let is_shown = |device: &&DeviceStatus| match only {
        Some(only) => device.device == only,
        None => DeviceState::of(info, device) != DeviceState::Completed,
    };
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for device in all.iter().filter(is_shown) {
        let reason = (DeviceState::of(info, device), report::result_of(info, device));
        groups.entry(reason).or_default().push(names.of(&device.device));
    }
    let summary = format!("{} Devices: {}.", state_text(info), report::counts_text(info));
    let advice: Vec<_> = advice(info).iter().map(|line| context.advice(line)).collect();
    let mut whole = report::command_json(info);
    (whole["text"], whole["next"]) = (json!(summary), json!(advice.first()));
    context.out.data(&whole, || {
        let mut shown = text::wrap_sentences(&summary);
        for ((_, (result, line)), devices) in groups.iter().take(GROUPS) {
            let more = match devices.len() {
                0..=NAMED => String::new(),
                count => format!(", … ({count} devices)"),
            };
            let devices = devices[..devices.len().min(NAMED)].join(", ");
            let line = format!("{devices}{more}: {result}: {line}");
            shown += &text::wrap_sentences(line.trim_end_matches([':', ' ']));
        }
        if groups.len() > GROUPS {
            let job = text::short_id(info.status.job);
            shown += &context.advice(&format!("… and more: polity job describe {job}\n"));
        }
        advice.iter().fold(shown, |shown, line| format!("{shown}  > {line}\n"))
    })?;
    Ok(Exit::Success)
}

/// The state of the command as a whole, in one sentence.
pub(super) fn state_text(info: &CommandInfo) -> String {
    let (status, expires) = (&info.status, info.status.order.payload.expires);
    let waves = match status.command().wave_count() {
        1 => String::new(),
        all => format!(" in wave {} of {all}", status.rollout.open_waves),
    };
    let paused = |reason: &str| format!("The command is paused{waves}, because {reason}.");
    match status.rollout.halt {
        _ if status.has_all_records() => "The command has ended.".into(),
        Some(Halt::Cancelled) => format!("The command was cancelled{waves}."),
        _ if expires < info.time => {
            format!("The command expired at {}.", text::format_time(expires))
        }
        _ if status.is_settled() => "The command has ended.".into(),
        Some(Halt::Paused(PauseCause::Requested)) => paused("somebody requested it"),
        Some(Halt::Paused(PauseCause::Failures)) => paused("too many devices failed"),
        Some(Halt::Paused(PauseCause::Overdue)) => paused("too many devices failed or vanished"),
        Some(Halt::Paused(PauseCause::Untested)) => paused("no device has begun it"),
        None => format!("The command is running{waves}, until {}.", text::format_time(expires)),
    }
}

/// What the user can run next.
pub(super) fn advice(info: &CommandInfo) -> Vec<String> {
    let (status, counts) = (&info.status, report::counts(info));
    let (job, mut lines) = (text::short_id(status.job), Vec::new());
    let has = |states: &[DeviceState]| states.iter().any(|state| counts.contains_key(state));
    let has_failures = has(&[DeviceState::Failed, DeviceState::Refused, DeviceState::Unknown]);
    if let Some(follow_up) = info.follow_ups.last() {
        let follow_up = text::short_id(follow_up);
        return vec![format!("A rerun or rollback followed: polity job explain {follow_up}")];
    }
    if matches!(status.rollout.halt, Some(Halt::Paused(_))) && !status.is_settled() {
        lines.push(format!("The command is paused. Resume it with: polity job resume {job}"));
        lines.push(format!("End it with: polity job cancel {job}"));
    }
    let waits_for = |device: &DeviceStatus| match device.hold {
        Some(Hold::WaitsFor(other)) => Some(text::short_id(other)),
        _ => None,
    };
    if let Some(other) = status.devices.iter().find_map(waits_for) {
        lines.push(format!("An earlier command comes first. See why: polity job explain {other}"));
    }
    if has(&[DeviceState::Unknown]) {
        lines.push(
            "A device that reports 'unknown' may have done all of it, a part, or nothing.".into(),
        );
    }
    if has_failures {
        lines.push(format!("Try the failed devices again with: polity rerun {job} --failed"));
    }
    if has_failures && status.command().undo.is_some() && has(&[DeviceState::Completed]) {
        lines.push(format!("Undo it with: polity job rollback {job}"));
    }
    lines
}
