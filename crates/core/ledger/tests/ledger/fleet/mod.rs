//! Commands to devices. Owner 1 has the nodes 101, which is the home, and 106 to 109. Holders of
//! grants have keys from 31 on, and edge devices from 41 on.

mod access;
mod bounds;
mod conflicts;
mod device_owners;
mod devices;
mod families;
mod orders;
mod records;
mod rights;
mod state;
mod waves;

use crate::fixture::{Polity, key, public};
use identity::{Digest, Sign, Signed};
use ledger::{CheckedTx, Refusal};
use objects::{Cid, Codec};
use protocol::{
    End, InvitationKind, Job, JobId, KeyChange, KeyPurpose, Kind, RULES, Removal, Time, Tx,
    Verification,
    fleet::{
        Action, Command, CommandStatus, Control, DeviceEnd, DeviceRecord, EdgeVoucher, FleetTx,
        Follows, Grant, GrantChain, Hold, Labels, Launch, NodeLabels, Permission, Revocation,
        Start, Undo,
    },
};

const COMPLETED: DeviceEnd = DeviceEnd::Ended(End::Exit(0));
const FAILED: DeviceEnd = DeviceEnd::Ended(End::Exit(1));
/// The expiry of orders, unless a test sets another.
const EXPIRES: Time = Time(100_000);

fn polity() -> Polity {
    let mut polity = Polity::with(|params| params.rules = RULES);
    let admit = |node| polity.admission(InvitationKind::Machine, 1, 1, node);
    polity.block((106..=109).map(admit).collect());
    polity
}

fn labels(pairs: &[(&str, &str)]) -> Labels {
    pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
}

fn command(devices: &[u8]) -> Command {
    Command { devices: devices.iter().copied().map(public).collect(), ..Command::default() }
}

fn undo() -> Undo {
    let (program, table) = (Cid::of(Codec::Raw, b"undo"), Cid::of(Codec::DagCbor, b"undo"));
    Undo { program, table, launch: Launch::Wasm }
}

/// A grant to run commands on all devices, which outlasts the orders.
fn grant(holder: u8) -> Grant {
    Grant {
        holder: public(holder),
        may: [Permission::Run].into(),
        labels: Labels::new(),
        issued: Time(1_000),
        until: Time(200_000),
        parent: None,
        limits: Default::default(),
    }
}

impl Polity {
    fn sign<T: Sign>(&self, by: u8, payload: T) -> Signed<T> {
        Signed::new(payload, self.network(), &key(by))
    }

    /// Why the ledger refuses a transaction. Also checks that the refusal changes nothing.
    #[track_caller]
    fn refuse(&self, tx: Tx) -> Refusal {
        let refusal = self.refusal(tx.clone()).expect("the ledger takes the transaction");
        let propose = |txs: &[CheckedTx]| self.ledger.propose(&key(101), self.time(), txs).0;
        assert_eq!(propose(&[self.checked(tx)]), propose(&[]), "{refusal} has changed the state");
        refusal
    }

    /// Why a transaction fails the checks that need no state.
    #[track_caller]
    fn flaw(&self, tx: Tx) -> String {
        CheckedTx::new(tx, self.network()).expect_err("the form is valid").to_string()
    }

    fn take(&mut self, tx: Tx) {
        self.block(vec![tx]);
    }

    /// The orders of different blocks are different jobs.
    fn fleet_job(&self, command: Command) -> Job {
        Job {
            kind: Kind::Fleet,
            tasks: 1,
            verification: Verification::SINGLE,
            nonce: self.ledger.tip().digest(),
            expires: EXPIRES,
            command: Some(command.into()),
            ..self.order(1, 1).payload
        }
    }

    fn rerun_job(&self, original: JobId, devices: &[u8]) -> Job {
        self.fleet_job(Command { follows: Some(Follows::Reruns(original)), ..command(devices) })
    }

    fn rollback_job(&self, original: JobId, devices: &[u8]) -> Job {
        let command = Command { follows: Some(Follows::Undoes(original)), ..command(devices) };
        Job { program: undo().program, table: undo().table, ..self.fleet_job(command) }
    }

    fn order_tx(&self, by: u8, job: Job) -> Tx {
        Tx::Order(self.sign(by, job).into())
    }

    fn place(&mut self, by: u8, job: Job) -> JobId {
        let id = job.id();
        self.take(self.order_tx(by, job));
        id
    }

    /// Owner 1 gives a command.
    fn give(&mut self, command: Command) -> JobId {
        self.place(1, self.fleet_job(command))
    }

    fn start_attempt(&self, job: JobId, device: u8, attempt: u8) -> Tx {
        let nonce = Digest([attempt; 32]);
        FleetTx::Start(self.sign(device, Start { job, attempt, nonce })).into()
    }

    fn start(&self, job: JobId, device: u8) -> Tx {
        self.start_attempt(job, device, 1)
    }

    fn record(&self, job: JobId, device: u8, end: DeviceEnd) -> Tx {
        FleetTx::Record(self.sign(device, DeviceRecord::new(job, end, "a line"))).into()
    }

    fn run(&mut self, job: JobId, device: u8, end: DeviceEnd) {
        self.block(vec![self.start(job, device), self.record(job, device, end)]);
    }

    fn control(&self, job: JobId, by: u8, action: Action) -> Tx {
        let after = self.status(job).rollout.last_control;
        FleetTx::Control(self.sign(by, Control { job, after, action })).into()
    }

    fn act(&mut self, job: JobId, action: Action) {
        self.take(self.control(job, 101, action));
    }

    fn status(&self, job: JobId) -> CommandStatus {
        self.ledger.command_status(self.ledger.command(&job).unwrap(), self.time())
    }

    fn hold(&self, job: JobId, device: u8) -> Option<Hold> {
        let mut devices = self.status(job).devices.into_iter();
        devices.find(|status| status.device == public(device)).unwrap().hold
    }

    /// Checks that the status shows a hold, and that validators enforce it.
    #[track_caller]
    fn assert_held(&self, job: JobId, device: u8, hold: Hold) {
        assert_eq!(self.hold(job, device), Some(hold));
        assert_eq!(self.refuse(self.start(job, device)), Refusal::Held(public(device), hold));
    }

    fn labels_tx(&self, node: u8, number: u64, pairs: &[(&str, &str)]) -> Tx {
        FleetTx::Labels(self.sign(node, NodeLabels { number, labels: labels(pairs) })).into()
    }

    fn edge(&self, by: u8, device: u8, node: Option<u8>, issued: Time) -> Tx {
        let (device, node, labels) =
            (public(device), node.map(public), labels(&[("role", "pump")]));
        FleetTx::Edge(self.sign(by, EdgeVoucher { device, node, labels, issued })).into()
    }

    fn chain(&self, parent: Option<&GrantChain>, by: u8, grant: Grant) -> GrantChain {
        GrantChain::sign(parent, grant, self.network(), &key(by)).unwrap()
    }

    fn granted_job(&self, chain: &GrantChain, devices: &[u8]) -> Job {
        self.fleet_job(Command { grants: vec![chain.clone()], ..command(devices) })
    }

    fn revocation(&self, by: u8, chain: &GrantChain) -> Tx {
        FleetTx::Revoke(self.sign(by, Revocation { chain: chain.clone() })).into()
    }

    /// Owner 1 gets a new key.
    fn new_key(&mut self, by: u8, purpose: KeyPurpose, new: u8) {
        let change = KeyChange::sign(public(1), purpose, &key(new), self.network(), &key(by));
        self.take(Tx::Key(change.into()));
    }

    fn remove(&mut self, node: u8) {
        self.take(Tx::Remove(self.sign(1, Removal { node: public(node) })));
    }
}
