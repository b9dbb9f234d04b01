//! Decides what each edge device is told and when, and which of its statements go to the ledger.
//!
//! It keeps one entry for each device on the ledger, and at most one statement for each open command
//! of that device. No message adds anything else.

use super::programs::ProgramState;
use identity::{Digest, Immediate, NetworkId, PublicKey, Signed};
use protocol::{
    JobId,
    fleet::{
        DeviceRecord, DeviceStatus, FleetTx, Start,
        edge::{DeviceCommand, DeviceMessage, Instruction, NextAttempt, Presence, Report},
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

/// The pause before an instruction is repeated. It doubles with each repeat.
const FIRST_PAUSE: Duration = Duration::from_secs(2);
/// The longest pause for a device that has a command.
const BUSY_PAUSE: Duration = Duration::from_secs(8);
/// The longest pause between two calls to a device that is offline and has none.
const IDLE_PAUSE: Duration = Duration::from_secs(60);

/// A command with the devices of this node that it has not settled.
pub(super) struct OpenCommand {
    pub(super) job: JobId,
    pub(super) submitter: PublicKey,
    pub(super) wants_access: bool,
    pub(super) attempts: u8,
    pub(super) program: ProgramState,
    pub(super) statuses: Vec<DeviceStatus>,
}

pub(super) struct Relay {
    node: PublicKey,
    network: NetworkId,
    devices: BTreeMap<PublicKey, RelayedDevice>,
    /// Reports whose output is not stored yet.
    reports: BTreeMap<(PublicKey, JobId), Report>,
    has_presence_changed: bool,
    have_txs_changed: bool,
}

#[derive(Default)]
struct RelayedDevice {
    /// Present while the device is online.
    session: Option<Digest>,
    /// In the order of the ledger.
    commands: Vec<DeviceCommand>,
    /// The index of the command that the device is told about.
    current: Option<usize>,
    outstanding: BTreeMap<JobId, FleetTx>,
    /// When the instruction is repeated, and the pause until then. `None` if it has never been sent.
    repeat: Option<(Instant, Duration)>,
}

impl Relay {
    pub(super) fn new(node: PublicKey, network: NetworkId) -> Self {
        Self {
            node,
            network,
            devices: BTreeMap::new(),
            reports: BTreeMap::new(),
            has_presence_changed: false,
            have_txs_changed: false,
        }
    }

    /// Returns whether the set of devices has changed.
    pub(super) fn set_devices(&mut self, devices: &BTreeSet<PublicKey>) -> bool {
        if self.devices.keys().eq(devices) {
            return false;
        }
        let mut before = std::mem::take(&mut self.devices);
        let state = |device: &PublicKey| (*device, before.remove(device).unwrap_or_default());
        self.devices = devices.iter().map(state).collect();
        (self.has_presence_changed, self.have_txs_changed) = (true, true);
        true
    }

    /// Takes all open commands, in the order of the ledger.
    pub(super) fn set_commands(&mut self, commands: Vec<OpenCommand>) {
        let mut by_device: BTreeMap<PublicKey, Vec<_>> = BTreeMap::new();
        for command in &commands {
            for status in &command.statuses {
                by_device.entry(status.device).or_default().push((command, status));
            }
        }
        for (key, device) in &mut self.devices {
            let count = device.outstanding.len();
            device.set_commands(&by_device.remove(key).unwrap_or_default());
            self.have_txs_changed |= device.outstanding.len() != count;
        }
    }

    /// Nobody is connected without a broker.
    pub(super) fn disconnect(&mut self) {
        for device in self.devices.values_mut() {
            (device.session, device.repeat) = (None, None);
        }
        self.has_presence_changed = true;
    }

    /// Takes a message from the broker, on which anybody may write.
    pub(super) fn receive(&mut self, bytes: &[u8]) {
        let message = match DeviceMessage::decode(bytes) {
            Ok(message) => message,
            Err(error) => return tracing::debug!(%error, "a message from the broker is invalid"),
        };
        let key = message.signer();
        let Some(device) = self.devices.get_mut(&key) else {
            return tracing::debug!(%key, "a message comes from no edge device of this node");
        };
        let is_valid = |tx: &FleetTx| {
            let checked = tx.check_by(self.network, &mut Immediate);
            checked.inspect_err(|error| tracing::debug!(%error, "a statement is invalid")).is_ok()
        };
        match message {
            DeviceMessage::Presence(presence) => {
                if presence.payload.node == self.node && presence.check(self.network).is_ok() {
                    self.has_presence_changed |= device.set_presence(presence.payload);
                }
            }
            DeviceMessage::Start(start) => {
                let (job, tx) = (start.payload.job, FleetTx::Start(start));
                if device.is_new_statement(&tx) && is_valid(&tx) {
                    device.outstanding.insert(job, tx);
                    self.have_txs_changed = true;
                }
            }
            DeviceMessage::Report(report) => {
                let (job, tx) = (report.record.payload.job, FleetTx::Record(report.record.clone()));
                if device.is_new_statement(&tx) && is_valid(&tx) {
                    self.reports.entry((key, job)).or_insert(*report);
                }
            }
        }
    }

    /// The reports whose output the caller stores before it calls [`Self::add_records`].
    pub(super) fn take_reports(&mut self) -> Vec<Report> {
        std::mem::take(&mut self.reports).into_values().collect()
    }

    pub(super) fn add_records(&mut self, records: impl Iterator<Item = Signed<DeviceRecord>>) {
        for record in records {
            let (key, job, tx) = (record.by, record.payload.job, FleetTx::Record(record));
            if let Some(device) =
                self.devices.get_mut(&key).filter(|device| device.is_new_statement(&tx))
            {
                device.outstanding.insert(job, tx);
                self.have_txs_changed = true;
            }
        }
    }

    /// The devices that are connected, if they may have changed since the last call.
    pub(super) fn changed_presence(&mut self) -> Option<BTreeSet<PublicKey>> {
        let online = self.devices.iter().filter(|(_, device)| device.session.is_some());
        std::mem::take(&mut self.has_presence_changed).then(|| online.map(|it| *it.0).collect())
    }

    /// All statements that the ledger lacks, if they may have changed since the last call.
    pub(super) fn changed_txs(&mut self) -> Option<Vec<FleetTx>> {
        let txs = self.devices.values().flat_map(|device| device.outstanding.values());
        std::mem::take(&mut self.have_txs_changed).then(|| txs.cloned().collect())
    }

    /// The instructions to send now.
    pub(super) fn due_instructions(&mut self, now: Instant) -> Vec<Instruction> {
        self.devices.iter_mut().filter_map(|(key, device)| device.due(*key, now)).collect()
    }
}

impl RelayedDevice {
    fn command(&self) -> Option<&DeviceCommand> {
        self.commands.get(self.current?)
    }

    fn set_commands(&mut self, open: &[(&OpenCommand, &DeviceStatus)]) {
        let before = self.command().cloned();
        self.commands =
            open.iter().map(|(command, status)| device_command(command, status)).collect();
        self.current = choose(open);
        if self.command() != before.as_ref() {
            self.repeat = None;
        }
        let mut outstanding = std::mem::take(&mut self.outstanding);
        outstanding.retain(|_, tx| self.is_acceptable(tx));
        self.outstanding = outstanding;
    }

    /// Returns whether the session has changed. A last will ends only its own session.
    fn set_presence(&mut self, Presence { session, online, .. }: Presence) -> bool {
        let has_changed = online != (self.session == Some(session));
        if has_changed {
            (self.session, self.repeat) = (online.then_some(session), None);
        }
        has_changed
    }

    /// Whether the ledger would take a statement of this device.
    fn is_acceptable(&self, tx: &FleetTx) -> bool {
        let Some(command) = self.commands.iter().find(|it| Some(it.job) == tx.job()) else {
            return false;
        };
        let FleetTx::Start(start) = tx else { return command.started.is_some() };
        let last = command.started.map_or(0, |started| started.attempt);
        command.next == NextAttempt::Now && last.checked_add(1) == Some(start.payload.attempt)
    }

    /// The first record counts. A start replaces another, because the device may have lost that one.
    fn is_new_statement(&self, tx: &FleetTx) -> bool {
        let earlier = tx.job().and_then(|job| self.outstanding.get(&job));
        self.is_acceptable(tx)
            && earlier.is_none_or(|it| it != tx && matches!(it, FleetTx::Start(_)))
    }

    fn due(&mut self, device: PublicKey, now: Instant) -> Option<Instruction> {
        let has_answered =
            |it: &DeviceCommand| self.repeat.is_some() && self.outstanding.contains_key(&it.job);
        let is_waiting = self.session.is_none() || !self.command().is_none_or(has_answered);
        if !is_waiting || self.repeat.is_some_and(|(at, _)| now < at) {
            return None;
        }
        let longest = if self.current.is_some() { BUSY_PAUSE } else { IDLE_PAUSE };
        let pause = self.repeat.map_or(FIRST_PAUSE, |(_, last)| longest.min(last * 2));
        self.repeat = Some((now + pause, pause));
        let command = self.session.and(self.command()).cloned();
        Some(Instruction { device, session: self.session, command })
    }
}

/// The command for a device: first one that it has begun, then the earliest that it may begin. A begun
/// command that is held back comes last, because the device may have to wait for another attempt.
fn choose(open: &[(&OpenCommand, &DeviceStatus)]) -> Option<usize> {
    let rank = |(command, status): &(&OpenCommand, &DeviceStatus)| {
        let is_held = status.hold.is_some_and(|hold| !hold.is_permanent());
        let is_stopped = status.hold.is_some() && !is_held;
        let lacks_files = command.program == ProgramState::Unavailable && !is_stopped;
        match status.started {
            Some(_) if lacks_files || next_attempt(command, status) == NextAttempt::Later => {
                Some(2)
            }
            Some(_) => Some(0),
            None => (status.hold.is_none() && !lacks_files).then_some(1),
        }
    };
    let ranked = open.iter().enumerate().filter_map(|(index, it)| Some((rank(it)?, index)));
    let (_, index) = ranked.min()?;
    (open[index].0.program != ProgramState::Fetching).then_some(index)
}

fn next_attempt(command: &OpenCommand, status: &DeviceStatus) -> NextAttempt {
    let used = status.started.map_or(0, |started| started.attempt);
    match status.hold {
        _ if used >= command.attempts => NextAttempt::Never,
        None => NextAttempt::Now,
        Some(hold) if hold.is_permanent() => NextAttempt::Never,
        Some(_) => NextAttempt::Later,
    }
}

fn device_command(command: &OpenCommand, status: &DeviceStatus) -> DeviceCommand {
    let OpenCommand { job, submitter, wants_access, .. } = *command;
    let started = status.started.map(|it| Start { job, attempt: it.attempt, nonce: it.nonce });
    let (stop, program) = match (status.hold.filter(|hold| hold.is_permanent()), &command.program) {
        _ if started.is_none() => (None, None),
        (Some(hold), _) => (Some(hold.to_string()), None),
        (None, ProgramState::Unusable(reason)) => (Some(reason.clone()), None),
        (None, ProgramState::Ready(program)) => (None, Some(program.clone())),
        (None, ProgramState::Fetching | ProgramState::Unavailable) => (None, None),
    };
    let next = next_attempt(command, status);
    DeviceCommand { job, submitter, wants_access, started, next, stop, program }
}

#[cfg(test)]
mod tests;
