//! Keeps a rerun or a rollback from overwriting the changes of a later command.

use super::{DeviceState, find, list};
use crate::{exit::Exit, failure::Failure, text};
use api::{CommandInfo, path, request::RequestHandler};
use identity::PublicKey;
use protocol::{
    JobId,
    fleet::{Command, CommandStatus, DeviceStatus, Follows},
};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of commands that a refusal names.
const MAX_NAMED: usize = 5;

/// Checks that no command after `original` changes the same things on the devices of `follow_up`.
///
/// # Errors
/// [`Exit::Refused`] with the ids of such commands.
pub async fn check_no_later_conflict(
    node: &impl RequestHandler,
    original: &CommandStatus,
    follow_up: &Command,
) -> Result<(), Failure> {
    let conflicts = |other: &Command| {
        other.conflicts_with(follow_up) || other.conflicts_with(original.command())
    };
    if !follow_up.changes_anything() && !original.command().changes_anything() {
        return Ok(());
    }
    let (all, short) = (list(node, true).await?, text::short_id(original.job));
    let wanted: BTreeSet<_> = follow_up.devices.iter().collect();
    // The devices that each later order changes, under the first order of its family.
    let mut changed: BTreeMap<JobId, BTreeMap<PublicKey, JobId>> = BTreeMap::new();
    let mut later = BTreeSet::new();
    for summary in all.iter().rev() {
        let family = summary.follows.map_or(summary.job, Follows::original);
        if family == original.job || summary.rollout.last_control < original.ordered {
            continue;
        }
        let info = find(node, summary.job).await?;
        let Some(info) = info.filter(|it| it.status.ordered >= original.ordered) else { continue };
        later.insert(summary.job);
        let (command, devices) = (info.status.command(), changed.entry(family).or_default());
        let (undoes_later, is_conflict) =
            (command.is_rollback() && later.contains(&family), conflicts(command));
        for status in info.status.devices.iter().filter(|it| wanted.contains(&it.device)) {
            if undoes_later && DeviceState::of(&info, status) == DeviceState::Completed {
                devices.remove(&status.device);
            } else if is_conflict && may_change(&info, status) {
                devices.insert(status.device, summary.job);
            }
        }
    }
    let jobs: BTreeSet<_> = changed.values().flat_map(BTreeMap::values).collect();
    let message = if !jobs.is_empty() {
        let devices: BTreeSet<_> = changed.values().flat_map(BTreeMap::keys).collect();
        let named: Vec<_> = jobs.iter().take(MAX_NAMED).map(text::short_id).collect();
        format!(
            "on {}, this would overwrite the changes of {} after job {short}: {}",
            text::plural(devices.len(), "device"),
            text::plural(jobs.len(), "command"),
            named.join(", ")
        )
    } else if all.len() >= path::JOBS && all.iter().all(|it| it.job != original.job) {
        format!("too many commands came after job {short} to check whether this overwrites one")
    } else {
        return Ok(());
    };
    Err(Failure::new(Exit::Refused, message)
        .next("look at a command with 'polity job describe ID'; to go ahead anyway, add --force"))
}

/// A device that has not begun a command yet runs it before any follow-up that is ordered now.
fn may_change(info: &CommandInfo, device: &DeviceStatus) -> bool {
    !matches!(DeviceState::of(info, device), DeviceState::Refused | DeviceState::NotRun)
}
