//! The home, which opens waves, and the administrator, who orders, resumes, reruns and rolls back.

use super::{
    Chain, Event, Simulation,
    chain::{key, table},
    device::RETRY_MS,
    liar::Lie,
};
use identity::{Digest, PublicKey, SecretKey, Signed};
use objects::{Cid, Codec};
use protocol::{
    Job, JobId, Kind, Limits, Placement, Scheduling, Time, Tx, Verification,
    fleet::{
        Access, Action, Command, CommandStatus, Control, DeviceCount, DeviceStatus, FleetTx,
        Follows, Grant, GrantChain, Halt, Labels, Launch, Permission, Undo,
    },
};
use std::collections::BTreeMap;

const REVIEW_MS: u64 = 1_000;
/// Longer than any run.
const LIFETIME_MS: u64 = 2 * super::DEADLINE_MS;

/// The orders that the administrator waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Nothing,
    Command,
    Reruns,
    Rollbacks,
    Done,
}

#[derive(Debug)]
pub(super) struct Home {
    pub(super) phase: Phase,
    pub(super) orders: Vec<(JobId, Signed<Job>)>,
    /// The administrator is not an owner, and holds a grant.
    administrator: SecretKey,
    grant: GrantChain,
    /// When each order was last sent.
    sent: BTreeMap<JobId, Time>,
}

impl Home {
    pub(super) fn new(chain: &Chain) -> Self {
        let administrator = key("administrator", 0);
        let grant = Grant {
            holder: administrator.public(),
            may: [Permission::Run].into(),
            labels: Labels::new(),
            issued: Time(0),
            until: Time(2 * LIFETIME_MS),
            parent: None,
            limits: Default::default(),
        };
        let grant = GrantChain::sign(None, grant, chain.network(), &chain.polity.owners[0]);
        let grant = grant.expect("the grant is valid");
        Self {
            phase: Phase::Nothing,
            orders: Vec::new(),
            administrator,
            grant,
            sent: BTreeMap::new(),
        }
    }

    pub(super) fn is_done(&self) -> bool {
        self.phase == Phase::Done
    }
}

fn undo() -> Undo {
    Undo { program: Cid::of(Codec::Raw, b"revert"), table: table().cid(), launch: Launch::Wasm }
}

impl Simulation {
    pub(super) fn review(&mut self) {
        self.schedule(REVIEW_MS, Event::Review);
        let statuses: Vec<_> = (0..self.home.orders.len()).map(|it| self.steer(it)).collect();
        let Some(statuses) = statuses.into_iter().collect::<Option<Vec<_>>>() else { return };
        let silent = self.devices.iter().filter(|it| it.lie == Some(Lie::SilentAfterStart));
        let silent: Vec<_> = silent.map(|device| device.key.public()).collect();
        let is_over =
            |device: &DeviceStatus| device.is_settled() || silent.contains(&device.device);
        if statuses.iter().flat_map(|status| &status.devices).all(is_over) {
            self.begin_next_phase(&statuses);
        }
    }

    /// Sends the next transaction that an order needs. Returns its status once the ledger has it.
    fn steer(&mut self, index: usize) -> Option<CommandStatus> {
        let (job, ledger) = (self.home.orders[index].0, self.chain.tip());
        let Some(record) = ledger.command(&job) else {
            if self.home.sent.get(&job).is_none_or(|sent| self.now.since_ms(*sent) >= RETRY_MS) {
                self.home.sent.insert(job, self.now);
                self.submit(Tx::Order(self.home.orders[index].1.clone().into()));
            }
            return None;
        };
        let mut status = ledger.command_status(record, self.now);
        let online: BTreeMap<_, _> =
            self.devices.iter().map(|device| (device.key.public(), device.is_up)).collect();
        for device in &mut status.devices {
            device.online = online.get(&device.device).copied();
        }
        let action = match status.rollout.halt {
            Some(Halt::Paused(_)) => self.random.chance(30).then_some(Action::Resume),
            _ => status.next_action(self.now),
        };
        if let Some(action) = action {
            let control = Control { job, after: status.rollout.last_control, action };
            self.submit(FleetTx::Control(self.chain.sign(control, &self.chain.polity.nodes[0])));
        }
        Some(status)
    }

    fn begin_next_phase(&mut self, statuses: &[CommandStatus]) {
        let all: Vec<_> = self.devices.iter().map(|device| device.key.public()).collect();
        self.home.phase = match self.home.phase {
            Phase::Nothing => {
                self.order(all, None);
                Phase::Command
            }
            // The reruns also name the devices that have completed, which the ledger must hold back.
            Phase::Command if self.setting.heals => {
                (0..2)
                    .for_each(|_| self.order(all.clone(), Some(Follows::Reruns(statuses[0].job))));
                Phase::Reruns
            }
            Phase::Reruns => {
                let devices = statuses.iter().flat_map(|status| &status.devices);
                let completed = devices.filter(|it| it.is_completed()).map(|it| it.device);
                let (completed, undoes) =
                    (Vec::from_iter(completed), Follows::Undoes(statuses[0].job));
                (0..2).for_each(|_| self.order(completed.clone(), Some(undoes)));
                Phase::Rollbacks
            }
            _ => Phase::Done,
        };
    }

    fn order(&mut self, devices: Vec<PublicKey>, follows: Option<Follows>) {
        let mut command = Command {
            devices,
            at_least_once: self.setting.at_least_once,
            follows,
            grants: vec![self.home.grant.clone()],
            ..Command::default()
        };
        if follows.is_none() {
            command.waves = self.setting.waves.clone();
            (command.pause_on, command.undo) = (Some(DeviceCount::PerMille(50)), Some(undo()));
        }
        // Without a conflict between them, two reruns race for each device.
        if self.random.chance(50) {
            command.access = Access { write: ["/srv/app".into()].into(), ..Access::default() };
        }
        let update = Cid::of(Codec::Raw, b"update");
        let job = Job {
            network: self.chain.network(),
            home: self.chain.polity.nodes[0].public(),
            program: if command.is_rollback() { undo().program } else { update },
            table: table().cid(),
            tasks: 1,
            engine: Digest::default(),
            seed: Digest::default(),
            limits: Limits { wall_ms: 2_000, ..Limits::default() },
            placement: Placement::Fast,
            verification: Verification::SINGLE,
            issued: self.now,
            expires: self.now.after_ms(LIFETIME_MS),
            nonce: self.nonce(),
            terms: Scheduling::default(),
            kind: Kind::Fleet,
            owner: None,
            command: Some(command.into()),
        };
        self.home.orders.push((job.id(), self.chain.sign(job, &self.home.administrator)));
    }
}
