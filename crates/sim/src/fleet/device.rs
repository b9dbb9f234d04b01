//! A simulated device: it does what [`DeviceStep::next`] says, and may crash at every step.

use super::{Event, Setting, Simulation, chain::key, liar::Lie};
use crate::Random;
use identity::{Digest, SecretKey};
use objects::{Cid, Codec};
use protocol::{
    End, Height, JobId, Time,
    fleet::{DeviceEnd, DeviceRecord, DeviceStep, FleetTx, JournalEntry, Start},
};
use std::collections::BTreeMap;

/// How long a device waits before it sends a statement again.
pub(super) const RETRY_MS: u64 = 5_000;

#[derive(Debug)]
pub(super) struct Device {
    pub(super) key: SecretKey,
    pub(super) lie: Option<Lie>,
    pub(super) is_up: bool,
    /// The last block of its own ledger.
    height: Height,
    journal: BTreeMap<JobId, JournalEntry>,
    running: Option<(Start, DeviceEnd)>,
    /// The last step that sent something, for each command.
    sent: BTreeMap<JobId, (DeviceStep, Time)>,
    crashes: u64,
}

/// A program that really began.
#[derive(Debug)]
pub(super) struct Run {
    pub(super) job: JobId,
    pub(super) device: usize,
    /// The last final block at that time.
    pub(super) height: Height,
    /// How it ends unless the device crashes.
    pub(super) end: DeviceEnd,
}

impl Device {
    pub(super) fn all(setting: &Setting, random: &mut Random) -> Vec<Self> {
        let new = |number| Self {
            key: key("device", number),
            lie: None,
            is_up: true,
            height: Height(0),
            journal: BTreeMap::new(),
            running: None,
            sent: BTreeMap::new(),
            crashes: 0,
        };
        let mut devices: Vec<_> = (0..setting.devices).map(new).collect();
        let mut choose = |count| {
            let mut left: Vec<_> = (0..setting.devices).collect();
            (0..count).map(|_| left.swap_remove(random.index(left.len()))).collect::<Vec<_>>()
        };
        for number in choose(setting.offline) {
            devices[number].is_up = false;
        }
        for (number, lie) in choose(setting.liars).into_iter().zip(Lie::ALL.into_iter().cycle()) {
            devices[number].lie = Some(lie);
        }
        devices
    }
}

impl Simulation {
    /// A device catches up to a block. One that is behind passes through an outdated state first.
    pub(super) fn follow(&mut self, number: usize, height: Height) {
        let device = &mut self.devices[number];
        if !device.is_up || height <= device.height {
            return;
        }
        let between = Height(self.random.between(device.height.0 + 1, height.0));
        device.height = between;
        if between < height {
            self.wake(number);
            if !self.devices[number].is_up {
                return;
            }
            self.devices[number].height = height;
        }
        self.lie(number);
        self.wake(number);
    }

    pub(super) fn boot(&mut self, number: usize) {
        self.devices[number].is_up = true;
        self.wake(number);
        self.send(Event::Announced(number, self.chain.tip().tip().height));
    }

    /// Takes the next step of each command, as far as the device's own ledger knows them.
    pub(super) fn wake(&mut self, number: usize) {
        for index in 0..self.home.orders.len() {
            let job = self.home.orders[index].0;
            if let Some(DeviceStep::Prepare { .. }) = self.step(number, job) {
                self.step(number, job);
            }
        }
    }

    fn step(&mut self, number: usize, job: JobId) -> Option<DeviceStep> {
        let step = self.next_step(number, job)?;
        match &step {
            DeviceStep::Prepare { attempt } => {
                self.survive(number, "crashes while preparing")?;
                let start = Start { job, attempt: *attempt, nonce: self.nonce() };
                self.devices[number].journal.insert(job, JournalEntry::Asked(start));
            }
            DeviceStep::Ask(start) => {
                self.survive(number, "crashes before asking")?;
                let signed = self.chain.sign(*start, &self.devices[number].key);
                self.submit_step(number, job, &step, FleetTx::Start(signed));
                self.survive(number, "crashes after asking")?;
            }
            DeviceStep::Run(start) => self.begin_program(number, *start)?,
            DeviceStep::Publish(record) => {
                let journal = &mut self.devices[number].journal;
                let entry = journal.get(&job).and_then(|entry| entry.before_publishing(record));
                journal.extend(entry.map(|entry| (job, entry)));
                self.survive(number, "crashes before publishing")?;
                let signed = self.chain.sign(record.as_ref().clone(), &self.devices[number].key);
                self.submit_step(number, job, &step, FleetTx::Record(signed));
                self.survive(number, "crashes after publishing")?;
            }
        }
        Some(step)
    }

    fn next_step(&self, number: usize, job: JobId) -> Option<DeviceStep> {
        let device = &self.devices[number];
        if !device.is_up || device.running.is_some_and(|(start, _)| start.job == job) {
            return None;
        }
        let (ledger, public) = (self.chain.at(device.height), device.key.public());
        let record = ledger.command(&job).filter(|record| record.recorded(&public).is_none())?;
        let status = ledger.device_statuses(record, &[public], self.now).pop()?;
        let attempts = record.command().attempts();
        let step = DeviceStep::next(job, attempts, &status, device.journal.get(&job))?;
        let is_recent = |(sent, time): &(DeviceStep, Time)| {
            *sent == step && self.now.since_ms(*time) < RETRY_MS
        };
        let waits = match step {
            DeviceStep::Run(_) => device.running.is_some(),
            DeviceStep::Publish(_) if device.lie == Some(Lie::SilentAfterStart) => true,
            _ => device.sent.get(&job).is_some_and(is_recent),
        };
        (!waits).then_some(step)
    }

    fn submit_step(&mut self, number: usize, job: JobId, step: &DeviceStep, tx: FleetTx) {
        self.devices[number].sent.insert(job, (step.clone(), self.now));
        self.submit(tx);
        self.schedule(RETRY_MS, Event::Wake(number));
    }

    fn begin_program(&mut self, number: usize, start: Start) -> Option<()> {
        self.survive(number, "crashes before the journal says running")?;
        if !self.setting.skips_journal {
            self.devices[number].journal.insert(start.job, JournalEntry::Running(start));
        }
        self.survive(number, "crashes before the program")?;
        let code = u32::from(self.random.chance(self.setting.failure_percent));
        let (end, height) = (DeviceEnd::Ended(End::Exit(code)), self.chain.tip().tip().height);
        self.runs.push(Run { job: start.job, device: number, height, end });
        self.count("runs");
        self.devices[number].running = Some((start, end));
        let after_ms = self.random.between(50, 500);
        self.schedule(after_ms, Event::ProgramEnds(number, self.devices[number].crashes));
        Some(())
    }

    pub(super) fn end_program(&mut self, number: usize, crashes: u64) {
        if self.devices[number].crashes != crashes
            || self.survive(number, "crashes in the program").is_none()
        {
            return;
        }
        let device = &mut self.devices[number];
        let (start, end) = device.running.take().expect("only a crash stops a program");
        let stdout = Some(Cid::of(Codec::Raw, start.nonce.as_bytes()));
        let record = DeviceRecord::new(start.job, end, "version 2.4.1 is installed");
        let record = DeviceRecord { stdout, ..record };
        device.journal.insert(start.job, JournalEntry::Finished(start, record.into()));
        self.wake(number);
    }

    /// `None` if the device crashes here. It returns later with its key and an older ledger.
    fn survive(&mut self, number: usize, crash: &str) -> Option<()> {
        if !self.random.chance(self.setting.crash_percent) {
            return Some(());
        }
        self.count(crash);
        let device = &mut self.devices[number];
        (device.is_up, device.running) = (false, None);
        device.crashes += 1;
        device.sent.clear();
        device.height = Height(device.height.0.saturating_sub(self.random.below(4)));
        if self.random.below(3) == 0 {
            device.journal.clear();
            device.height = Height(0);
            self.count("lost disks");
        }
        let after_ms = self.random.between(100, 6_000);
        self.schedule(after_ms, Event::Returns(number));
        None
    }

    pub(super) fn nonce(&mut self) -> Digest {
        Digest::of("polity sim nonce", &[&self.random.next_u64().to_be_bytes()])
    }
}
