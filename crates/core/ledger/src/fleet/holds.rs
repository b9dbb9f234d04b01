//! Which device may begin which command, and why not.

use super::{command::LedgerCommand, rights::Authority};
use crate::Ledger;
use identity::PublicKey;
use protocol::{
    Job, JobId, Time,
    fleet::{CommandStatus, DEVICE_OWNER_RULES, DeviceStatus, Halt, Hold, has_labels},
};

/// What the ledger demands of the devices of one command at one time.
pub(super) struct StartRules<'a> {
    ledger: &'a Ledger,
    record: &'a LedgerCommand,
    time: Time,
    authority: Authority<'a>,
    /// The other members of its family.
    relatives: Vec<&'a LedgerCommand>,
}

impl<'a> StartRules<'a> {
    pub(super) fn new(ledger: &'a Ledger, record: &'a LedgerCommand, time: Time) -> Self {
        let original = record.command().follows.map_or(record.job, |follows| follows.original());
        let relatives = ledger.family(&original).filter(|other| other.job != record.job).collect();
        Self { ledger, record, time, authority: ledger.authority(&record.order, time), relatives }
    }

    /// Why a device of this wave may not begin. Reasons that are final come first.
    pub(super) fn hold(&self, device: &PublicKey, wave: u32) -> Option<Hold> {
        let LedgerCommand { order, rollout, .. } = self.record;
        let is_rollback = self.record.command().is_rollback();
        let completed = |rollbacks: bool| {
            let mut all = self.relatives.iter();
            all.find(|it| it.command().is_rollback() == rollbacks && it.has_completed(device))
        };
        if let Some(other) = completed(is_rollback) {
            return Some(Hold::CompletedIn(other.job));
        }
        let known = self.ledger.owner_and_labels(device);
        if rollout.halt == Some(Halt::Cancelled)
            || known.is_some_and(|(owner, _)| self.is_cancelled_by(&owner))
        {
            return Some(Hold::Cancelled);
        }
        if order.payload.expires < self.time {
            return Some(Hold::Expired);
        }
        match known.filter(|(_, labels)| has_labels(labels, &order.payload.terms.needs.labels)) {
            None => return Some(Hold::NoMatch),
            Some((owner, labels)) if !self.authority.covers(&owner, labels) => {
                return Some(Hold::NoRight);
            }
            Some(_) => {}
        }
        let running = self.relatives.iter().find(|other| other.is_running_on(device));
        let knows_original = self.relatives.iter().any(|other| other.command().follows.is_none());
        if is_rollback && knows_original && running.is_none() && completed(false).is_none() {
            return Some(Hold::NothingToUndo);
        }
        if rollout.halt.is_some() {
            return Some(Hold::Paused);
        }
        if wave > rollout.open_waves {
            return Some(Hold::Wave);
        }
        running.map(|other| Hold::WaitsFor(other.job))
    }

    /// Whether an owner has ended the command on its devices, directly or by a rollback.
    fn is_cancelled_by(&self, owner: &PublicKey) -> bool {
        let undoes = |other: &&LedgerCommand| {
            other.command().is_rollback() && Job::submitter(&other.order) == *owner
        };
        let is_undone =
            || !self.record.command().is_rollback() && self.relatives.iter().any(undoes);
        self.ledger.rules() >= DEVICE_OWNER_RULES
            && (self.record.cancelled_by.contains(owner) || is_undone())
    }

    /// Whether the device is running the command, or may begin it later.
    fn is_pending_on(&self, device: &PublicKey) -> bool {
        self.record.progress(device).is_some_and(|progress| {
            let may_begin = || !self.hold(device, progress.wave).is_some_and(Hold::is_permanent);
            progress.recorded.is_none() && (progress.started.is_some() || may_begin())
        })
    }
}

impl Ledger {
    /// A command, until a day after its expiry.
    pub fn command(&self, job: &JobId) -> Option<&LedgerCommand> {
        self.fleet.command(job)
    }

    /// All commands that the ledger keeps, in no order.
    pub fn commands(&self) -> impl Iterator<Item = &LedgerCommand> {
        self.fleet.commands.iter().map(|(_, record)| record)
    }

    /// The commands for which some device has no record, in the order of the ledger.
    pub fn open_commands(&self) -> Vec<&LedgerCommand> {
        let mut open: Vec<_> = self.commands().filter(|record| !record.has_all_records()).collect();
        open.sort_by_key(|record| record.sequence);
        open
    }

    /// The owners whose devices a command may name: its submitter, and those whose grants it
    /// carries.
    pub fn device_owners(&self, record: &LedgerCommand) -> impl Iterator<Item = PublicKey> {
        let granting = record.command().grants.iter().map(|it| self.principal(&it.root_key()));
        granting.chain([Job::submitter(&record.order)])
    }

    /// A command with its reruns and rollbacks.
    pub(super) fn family(
        &self,
        original: &JobId,
    ) -> impl Iterator<Item = &LedgerCommand> + use<'_> {
        let original = self.command(original);
        let follow_ups = original.into_iter().flat_map(|original| &original.follow_ups);
        original.into_iter().chain(follow_ups.filter_map(|job| self.command(job)))
    }

    /// The state of a command at `time`.
    pub fn command_status(&self, record: &LedgerCommand, time: Time) -> CommandStatus {
        CommandStatus {
            job: record.job,
            order: record.order.clone(),
            ordered: record.ordered,
            rollout: record.rollout,
            devices: self.device_statuses(record, &record.command().devices, time),
        }
    }

    /// The state of those of `devices` that a command names.
    ///
    /// A device also waits for earlier commands that change the same things, so that all devices
    /// end with the same result. Validators leave this check to the device, which alone would
    /// suffer.
    pub fn device_statuses(
        &self,
        record: &LedgerCommand,
        devices: &[PublicKey],
        time: Time,
    ) -> Vec<DeviceStatus> {
        let rules = StartRules::new(self, record, time);
        let earlier = std::cell::LazyCell::new(|| self.earlier_conflicts(record, time));
        let status = |device: &PublicKey| {
            let progress = record.progress(device)?;
            let conflict = || {
                let other = earlier.iter().find(|other| other.is_pending_on(device))?;
                Some(Hold::WaitsFor(other.record.job))
            };
            let hold = || rules.hold(device, progress.wave).or_else(conflict);
            Some(DeviceStatus {
                device: *device,
                wave: progress.wave,
                started: progress.started,
                recorded: progress.recorded.clone(),
                hold: progress.recorded.is_none().then(hold).flatten(),
                online: None,
            })
        };
        devices.iter().filter_map(status).collect()
    }

    fn earlier_conflicts(&self, record: &LedgerCommand, time: Time) -> Vec<StartRules<'_>> {
        let command = record.command();
        if !command.changes_anything() {
            return Vec::new();
        }
        let conflicts = |other: &&LedgerCommand| {
            other.sequence < record.sequence && other.command().conflicts_with(command)
        };
        let earlier = self.open_commands().into_iter().filter(conflicts);
        earlier.map(|other| StartRules::new(self, other, time)).collect()
    }
}
