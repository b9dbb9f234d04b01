//! Fixture: key 31 gives a command with a grant of owner 1, which signs with key 11 by now. The
//! devices are the founder's node 101, the admitted node 105, and the edge device 41.

#![allow(dead_code, reason = "each test program uses a part")]

use identity::{Digest, NetworkId, SecretKey, Sign, Signed};
use objects::{Cid, Codec};
use protocol::{
    Admission, Block, Certificate, Consent, End, Finality, Founder, Genesis, Header, Height,
    Invitation, InvitationKind, Job, JobId, KeyChange, KeyPurpose, Kind, Limits, Output, Params,
    Placement, Scheduling, TaskSpec, TaskTable, Time, Tx, Verification, Voucher,
    fleet::{
        Access, Action, Command, CommandReceipt, Control, DeviceCount, DeviceEnd, DeviceRecord,
        EdgeVoucher, FleetTx, Grant, GrantChain, HolderProof, JournalEntry, Labels, Launch,
        NodeLabels, Permission, ProvenBlock, Revocation, Start, Undo,
    },
    merkle::Inclusion,
};
use std::sync::LazyLock;

static GENESIS: LazyLock<Genesis> = LazyLock::new(|| {
    let founder = Founder { node: key(101).public(), name: "owner".into(), addresses: Vec::new() };
    let founders = vec![Signed::new(founder, NetworkId::FOUNDING, &key(1))];
    let params = Params { rules: 5, ..Params::default() };
    Genesis::found("fleet".into(), Time(1_000), founders, 1, params).expect("one owner founds")
});
static NETWORK: LazyLock<NetworkId> = LazyLock::new(|| GENESIS.network());
static JOB: LazyLock<JobId> = LazyLock::new(|| order().payload.id());

pub(crate) fn key(n: u8) -> SecretKey {
    SecretKey::from_seed([n; 32])
}

pub(crate) fn network() -> NetworkId {
    *NETWORK
}

pub(crate) fn job() -> JobId {
    *JOB
}

pub(crate) fn sign<T: Sign>(by: u8, payload: T) -> Signed<T> {
    Signed::new(payload, network(), &key(by))
}

fn labels() -> Labels {
    [("site".to_string(), "lab1".to_string())].into()
}

pub(crate) fn chain() -> GrantChain {
    let grant = |holder, labels| Grant {
        holder: key(holder).public(),
        may: [Permission::Read, Permission::Run].into(),
        labels,
        issued: Time(1_500),
        until: Time(900_000),
        parent: None,
        limits: Default::default(),
    };
    let first = GrantChain::sign(None, grant(30, Labels::new()), network(), &key(11));
    let first = first.expect("a valid grant");
    GrantChain::sign(Some(&first), grant(31, labels()), network(), &key(30)).expect("it narrows")
}

pub(crate) fn holder_proof() -> Signed<HolderProof> {
    sign(31, HolderProof { chain: chain(), issued: Time(2_000) })
}

fn table() -> TaskTable {
    let task = TaskSpec { name: "a".into(), inputs: Vec::new(), stdin: None, params: Vec::new() };
    TaskTable::of(Vec::new(), vec![task])
}

pub(crate) fn order() -> Signed<Job> {
    let one = |text: &str| [text.to_string()].into();
    let (read, write, devices) = (one("/etc/app"), one("/srv/app"), one("/dev/ttyS0"));
    let (program, launch) = (Cid::of(Codec::Raw, b"/bin/undo"), Launch::Native("/bin/undo".into()));
    let command = Command {
        devices: [101, 105, 41].map(|n| key(n).public()).into(),
        waves: vec![2, 1],
        pause_on: Some(DeviceCount::PerMille(20)),
        at_least_once: true,
        launch: Launch::Script("update.py".into()),
        access: Access { read, write, devices, env: one("HOME") },
        undo: Some(Undo { program, table: table().cid(), launch }),
        follows: None,
        grants: vec![chain()],
    };
    let job = Job {
        network: network(),
        home: key(101).public(),
        program: Cid::of(Codec::Raw, b"python"),
        table: table().cid(),
        tasks: 1,
        engine: Digest([3; 32]),
        seed: Digest([1; 32]),
        limits: Limits { fuel: 9, memory_bytes: 9, output_bytes: 9, wall_ms: 10_000 },
        placement: Placement::Fast,
        verification: Verification::SINGLE,
        issued: Time(2_000),
        expires: Time(900_000),
        nonce: Digest([2; 32]),
        terms: Scheduling::default(),
        kind: Kind::Fleet,
        owner: None,
        command: Some(command.into()),
    };
    sign(31, job)
}

pub(crate) fn files() -> Vec<Output> {
    vec![Output { path: "log.txt".into(), cid: Cid::of(Codec::Raw, b"log"), size_bytes: 3 }]
}

/// The record of a completion, with all fields.
pub(crate) fn completion() -> DeviceRecord {
    DeviceRecord {
        stdout: Some(Cid::of(Codec::Raw, b"done")),
        stderr: Some(Cid::of(Codec::Raw, b"a warning")),
        files: Some(Cid::of_value(&files())),
        program_sha256: Some(Digest([6; 32])),
        ..DeviceRecord::new(job(), DeviceEnd::Ended(End::Exit(0)), "done")
    }
}

fn first_start() -> Start {
    Start { job: job(), attempt: 1, nonce: Digest([7; 32]) }
}

pub(crate) fn start(device: u8) -> Tx {
    FleetTx::Start(sign(device, first_start())).into()
}

pub(crate) fn record(device: u8, record: DeviceRecord) -> Tx {
    FleetTx::Record(sign(device, record)).into()
}

pub(crate) fn edge_message() -> protocol::fleet::edge::DeviceMessage {
    use protocol::fleet::edge::{DeviceMessage, Report};
    let stdout = Some(Cid::of(Codec::Raw, b"ok"));
    let record = sign(41, DeviceRecord { stdout, stderr: None, files: None, ..completion() });
    DeviceMessage::Report(Report { record, stdout: "ok".into(), stderr: "".into() }.into())
}

pub(crate) fn control(action: Action) -> Tx {
    FleetTx::Control(sign(101, Control { job: job(), after: Height(3), action })).into()
}

pub(crate) fn node_labels() -> Tx {
    FleetTx::Labels(sign(101, NodeLabels { number: 1, labels: labels() })).into()
}

pub(crate) fn edge_voucher(by: u8) -> Signed<EdgeVoucher> {
    let (device, node) = (key(41).public(), Some(key(101).public()));
    sign(by, EdgeVoucher { device, node, labels: labels(), issued: Time(1_500) })
}

pub(crate) fn revocation() -> Tx {
    FleetTx::Revoke(sign(11, Revocation { chain: chain() })).into()
}

pub(crate) fn journal() -> [JournalEntry; 3] {
    [
        JournalEntry::Asked(first_start()),
        JournalEntry::Running(first_start()),
        JournalEntry::Finished(first_start(), completion().into()),
    ]
}

/// Proves `txs`, in a final block that begins with another transaction.
pub(crate) fn block(height: u64, txs: &[Tx]) -> ProvenBlock {
    let all = [&[node_labels()], txs].concat();
    let header = Header {
        height: Height(height),
        time: Time(height * 1_000),
        proposer: Some(key(101).public()),
        tx_root: Block::tx_root(&all),
        ..Header::of_genesis(&GENESIS, Digest([5; 32]))
    };
    let (payload, signatures) = (header.digest(), Vec::new());
    let mut certificate = Certificate { epoch: 0, view: 7, parent_view: 6, payload, signatures };
    certificate.signatures.push((0, key(101).sign(&certificate.signing_bytes(network()))));
    let proofs = Inclusion::of_all(&all.iter().map(Tx::encode).collect::<Vec<_>>());
    let txs = all.into_iter().zip(proofs).skip(1).collect();
    ProvenBlock { header, finality: Finality { above: Vec::new(), certificate }, txs }
}

fn admission() -> Signed<Admission> {
    let (owner, kind) = (key(1).public(), InvitationKind::Machine);
    let invitation = Invitation { kind, key: key(50).public(), expires: Time(9_000), owner: None };
    let admission = Admission {
        invitation: sign(1, invitation),
        voucher: sign(50, Voucher { owner, node: key(105).public(), name: "owner".into() }),
        consent: sign(105, Consent { owner }),
    };
    sign(50, admission)
}

/// Node 101 has completed the command, 105 is running, and the edge device has not begun.
pub(crate) fn receipt() -> CommandReceipt {
    let rotation =
        KeyChange::sign(key(1).public(), KeyPurpose::Rotation, &key(11), network(), &key(1));
    CommandReceipt {
        genesis: GENESIS.clone(),
        table: table(),
        blocks: vec![
            block(3, &[Tx::Order(order().into()), start(101)]),
            block(5, &[start(105), record(101, completion()), control(Action::OpenNextWave)]),
        ],
        files: vec![files()],
        vouchers: vec![admission()],
        edge_vouchers: vec![edge_voucher(11)],
        key_changes: vec![rotation],
        hand_overs: Vec::new(),
        membership: None,
    }
}
