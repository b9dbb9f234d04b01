//! Finds the devices for a rerun or a rollback of a command.

use super::{DeviceState, find};
use crate::{exit::Exit, failure::Failure, text};
use api::{CommandInfo, request::RequestHandler};
use identity::PublicKey;
use protocol::{
    JobId,
    fleet::{DeviceStatus, Hold},
};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

/// A command with its reruns and rollbacks.
pub struct Family {
    /// The first one is the original.
    members: Vec<CommandInfo>,
}

/// Which devices a rerun is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Remaining {
    /// Those that had their turn, and have failed or are away.
    Failed,
    /// Also those whose wave never opened.
    All,
}

impl Family {
    /// The family of any of its members.
    pub async fn of(node: &impl RequestHandler, member: &CommandInfo) -> Result<Self, Failure> {
        let get = async |job: JobId| {
            find(node, job).await?.ok_or_else(|| {
                let message = format!("this node no longer knows job {}", text::short_id(job));
                Failure::new(Exit::Refused, message).next("ask the node to which it was submitted")
            })
        };
        let follows = member.status.command().follows;
        let mut members = vec![get(follows.map_or(member.status.job, |it| it.original())).await?];
        for job in members[0].follow_ups.clone() {
            members.push(get(job).await?);
        }
        Ok(Self { members })
    }

    pub fn original(&self) -> &CommandInfo {
        &self.members[0]
    }

    /// How many devices may still begin each rollback, or each other member. Leaves out zeros.
    pub fn open_members(&self, of_rollbacks: bool) -> BTreeMap<JobId, usize> {
        let mut open = BTreeMap::new();
        for (member, device) in self.devices(of_rollbacks) {
            if device.started.is_none() && !device.is_settled() {
                *open.entry(member.status.job).or_default() += 1;
            }
        }
        open
    }

    /// The devices of all rollbacks, or of all other members, the oldest member first.
    fn devices(&self, of_rollbacks: bool) -> impl Iterator<Item = (&CommandInfo, &DeviceStatus)> {
        let members = self.members.iter();
        let members = members.filter(move |it| it.status.command().is_rollback() == of_rollbacks);
        members.flat_map(|member| member.status.devices.iter().map(move |device| (member, device)))
    }

    fn completed(&self, of_rollbacks: bool) -> BTreeSet<PublicKey> {
        let completed = self.devices(of_rollbacks).filter(|(_, device)| device.is_completed());
        completed.map(|(_, device)| device.device).collect()
    }

    /// The devices that have not completed the command, or else its rollback, in their order.
    pub fn to_rerun(&self, is_rollback: bool, remaining: Remaining) -> Vec<PublicKey> {
        let mut is_wanted = BTreeMap::new();
        for (member, device) in self.devices(is_rollback) {
            let had_turn = device.wave <= member.status.rollout.open_waves;
            let wanted = match DeviceState::of(member, device) {
                DeviceState::Running => false,
                _ if device.hold == Some(Hold::NothingToUndo) => false,
                DeviceState::Waiting => remaining == Remaining::All || device.hold.is_none(),
                _ => remaining == Remaining::All || had_turn,
            };
            // The latest member that names a device knows best.
            is_wanted.insert(device.device, wanted);
        }
        let completed = self.completed(is_rollback);
        let all = self.devices(is_rollback).map(|(_, device)| device.device);
        all.filter(|device| is_wanted.remove(device) == Some(true) && !completed.contains(device))
            .collect()
    }

    /// The number of devices that may have run the command, and have not completed it.
    pub fn count_failed(&self) -> usize {
        let has_failed = |(member, device): &(&CommandInfo, &DeviceStatus)| {
            matches!(DeviceState::of(member, device), DeviceState::Failed | DeviceState::Unknown)
        };
        let failed = self.devices(false).filter(has_failed).map(|(_, device)| device.device);
        failed.collect::<BTreeSet<_>>().difference(&self.completed(false)).count()
    }

    /// The devices that have completed the command and not undone it, the latest first. Devices
    /// that are running it come before all others; they undo it only if they complete it.
    pub fn to_undo(&self) -> Vec<PublicKey> {
        let mut seen = self.completed(true);
        let mut devices: Vec<_> = self.devices(false).map(|(_, device)| device).collect();
        devices.retain(|device| device.is_completed() || device.is_running());
        devices.sort_by_key(|it| it.recorded.as_ref().map(|it| Reverse((it.height, it.position))));
        devices.into_iter().map(|device| device.device).filter(|key| seen.insert(*key)).collect()
    }
}
