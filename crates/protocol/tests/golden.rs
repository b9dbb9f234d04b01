//! Golden test of all encodings. They change only with a new version of a type: set
//! `UPDATE_GOLDEN=1`, and give the reason in a commit of its own.

use crate::decoders::specimens::{command, dataset, proofs, protected_object};
use crate::fixture;
use data_encoding::HEXLOWER;
use fixture::disputed::{
    TASK, accusation, audit, contradictions, decided, dispute, evidence, evidence_of_verdict,
    finding, replica, sanction, unsigned_dispute, verdict,
};
use fixture::{
    admission, agreements, body, certificate, genesis, header, key, network, order, outcome, part,
    receipt, sign_statements, table,
};
use identity::{Digest, Signed, canonical};
use protocol::{
    Addition, Agreed, Agreements, Attempt, Axis, Block, ChainReply, ChainRequest, Contradiction,
    Dispute, Endorsement, HandOver, Height, Job, JobEvent, KeyChange, KeyPurpose, Kind, Member,
    NoResult, NotAgreed, PeerInfo, PeerReport, PeerStatus, Profile, ProgressReply, ProgressRequest,
    Proof, Range, Recovery, RecoveryReport, Removal, ReplicaProgress, Ruled, RulesAdoption,
    RulesVote, Speed, Step, TaskIndex, TaskSpec, TaskTable, Time, ToHome, ToWorker, Tx,
    ValidatorChange, ValidatorsVote,
    fleet::{Action, DeviceCount, DeviceEnd, FleetTx, Follows, Halt, PauseCause},
    validators_digest,
};
use serde::Serialize;
use std::fmt::Write;

fn line<T: Serialize>(text: &mut String, name: &str, value: &T) {
    let bytes = canonical::encode(value);
    let digest = HEXLOWER.encode(Digest::plain(&bytes).as_bytes());
    // Small encodings are written in full, so that a change can be read.
    let shown = if bytes.len() <= 512 { HEXLOWER.encode(&bytes) } else { "-".into() };
    writeln!(text, "{name} {} {digest} {shown}", bytes.len()).unwrap();
}

fn encodings() -> String {
    let mut text = String::new();
    let job = order().payload.id();
    let statements = sign_statements(0, &[(102, outcome(0)), (103, outcome(0))]);
    let endorsement = Endorsement { owner: key(5).public() };
    let endorsement = Signed::new(endorsement, network(), &key(2));
    let tx = Tx::Agree(Box::new(agreements()));
    let block = Block {
        header: header(4, Digest([6; 32]), std::slice::from_ref(&tx)),
        txs: vec![tx.clone()],
    };
    let own = certificate(&block.header, &[0, 1, 2]);
    let members = vec![Member {
        node: key(102).public(),
        attempt: Attempt(0),
        hidden: statements.commits[0].leaves[0].hidden,
    }];
    let t = &mut text;
    line(t, "founder", &genesis().founders[0]);
    line(t, "genesis", &genesis());
    line(t, "network", &network());
    line(t, "admission", &admission());
    line(t, "seconding", &endorsement);
    line(t, "job", &order());
    line(t, "job id", &job);
    line(t, "table", &table());
    line(t, "table of a grid", &grid());
    line(t, "outcome", &outcome(0));
    line(t, "commit batch", &statements.commits[0]);
    line(t, "reveal batch", &statements.reveals[0]);
    line(t, "agreements", &agreements());
    line(t, "tx admit", &Tx::Admit(Box::new(admission())));
    line(t, "tx second", &Tx::Second(endorsement));
    line(t, "tx agree", &tx);
    line(t, "header", &block.header);
    line(t, "block", &block);
    line(t, "certificate", &own);
    line(t, "part", &part());
    line(t, "body", &body());
    line(t, "receipt", &receipt());
    line(
        t,
        "assign",
        &ToWorker::Assign {
            order: order(),
            drawn: Height(3),
            replicas: vec![(TaskIndex(0), Attempt(1))],
            addition: None,
        },
    );
    line(
        t,
        "sets",
        &ToWorker::Sets {
            job,
            sets: vec![(TaskIndex(0), members)],
            commits: statements.commits.clone(),
        },
    );
    line(t, "close", &ToWorker::Close { job, tasks: vec![TaskIndex(0)] });
    line(t, "committed", &ToHome::Committed(statements.commits[0].clone()));
    line(
        t,
        "revealed",
        &ToHome::Revealed { batch: statements.reveals[0].clone(), outcomes: vec![outcome(0)] },
    );
    line(
        t,
        "no result",
        &ToHome::NoResult { job, replicas: vec![(TaskIndex(0), Attempt(0), NoResult::WallTime)] },
    );
    let replicas = vec![(job, TaskIndex(0), Attempt(1))];
    line(t, "ask for progress", &ProgressRequest { replicas });
    let replicas = vec![ReplicaProgress::Unknown, ReplicaProgress::AtWork, ReplicaProgress::Done];
    line(t, "progress", &ProgressReply { replicas });
    line(t, "ask blocks", &ChainRequest::Blocks { from: Height(3) });
    line(t, "ask to order", &ChainRequest::Submit(Box::new(tx)));
    line(t, "blocks", &ChainReply::Blocks { head: Height(4), blocks: vec![(block, Some(own))] });
    line(t, "taken", &ChainReply::Taken);
    line(t, "refused", &ChainReply::Refused("no".into()));
    let (engine, clock) = (Digest([4; 32]), Time(1_000));
    let about = PeerStatus { version: "0.1.0".into(), engine, height: Height(4), clock };
    line(t, "about", &about);
    line(t, "introduction", &PeerInfo { about, profile: Some(profile()) });
    line(t, "event", &JobEvent::Final { tasks: vec![TaskIndex(1)], height: Height(4) });
    disputed(t);
    line(t, "agreements that their home signed", &fixture::proven::signed_by(101, agreements()));
    line(t, "membership", &fixture::proven::membership());
    let proven = protocol::Receipt::seal(fixture::proven::body(), network(), &key(101));
    line(t, "digest of a receipt file with members", &Digest::plain(&proven.encode()));
    durability_messages(t);
    standing_orders(t);
    commands(t);
    line(t, "dataset delivery", &dataset::delivery());
    line(t, "dataset offers", &dataset::offers());
    line(t, "dataset proceed", &dataset::proceed());
    line(t, "dataset request", &dataset::request());
    line(t, "dataset spending", &dataset::spending());
    line(t, "dataset terms", &dataset::terms());
    line(t, "account credit", &fixture::accounts::credit(1, Some(500)));
    line(t, "account entry id", &fixture::accounts::work(1, 0..2).id());
    for file in proofs::files() {
        line(t, "proof", &file);
        line(t, "digest of a proof file", &Digest::plain(&file.encode()));
    }
    line(t, "log proof messages", &proofs::log_messages());
    keys(t);
    lending(t);
    text
}

/// Encodings of the transactions about keys.
fn keys(t: &mut String) {
    use protocol::kv::{Action, Change, Consistency, Entry, KvTx, LedgerWrite, Operation, Refresh};
    let name = |text: &str| text.parse::<protocol::catalog::Name>().unwrap();
    let tx = |tx: KvTx| Tx::Kv(Box::new(Signed::new(tx, network(), &key(101))));
    let (id, issued, consistency) = (Digest([1; 32]), Time(9), Consistency::Hybrid);
    let changes = vec![
        Change { if_version: Some(4), ..Change::new(name("a/b"), Action::Set("0.7".into())) },
        Change { fence: Some(2), ..Change::new(name("a/c"), Action::Check) },
        Change::new(name("a/d"), Action::Add(-1)),
        Change::new(name("a/e"), Action::Remove),
    ];
    let write = LedgerWrite::new(id, issued, Operation::Write(changes));
    let write = LedgerWrite { is_prepared: true, acknowledged: [Digest([2; 32])].into(), ..write };
    line(t, "tx kv write", &tx(KvTx::Write(write)));
    line(t, "tx kv refresh", &tx(KvTx::Refresh(Refresh { issued, nonce: id })));
    let operations = vec![
        Operation::Acquire { key: name("a/b"), holder: "me".into(), lease_ms: 1_000 },
        Operation::Renew { key: name("a/b"), fence: 2, lease_ms: 1_000 },
        Operation::Release { key: name("a/b"), fence: 2 },
        Operation::CreatePrefix { prefix: name("a"), consistency },
        Operation::RemovePrefix { prefix: name("a"), consistency, floor: 3 },
    ];
    line(t, "kv operations", &operations);
    let entry = Entry { key: name("a/b"), version: 5, value: Some("0.7".into()), write: Some(id) };
    line(t, "kv entry with its path", &(Entry::path("a/b"), entry));
}

/// A table with axes of parameters.
fn grid() -> TaskTable {
    let range = Range { first: 0, step: 5, count: 1_000, scale: 1, width: 0 };
    let axes = vec![
        Axis { names: vec!["x".into()], steps: vec![Step::Range(range)] },
        Axis {
            names: vec!["y".into(), "z".into()],
            steps: vec![Step::Row(vec!["a".into(), "b".into()])],
        },
    ];
    let row = TaskSpec { name: String::new(), inputs: Vec::new(), stdin: None, params: Vec::new() };
    TaskTable::grid(vec!["{x}".into()], vec![row], axes)
}

fn profile() -> Signed<Profile> {
    let profile = Profile {
        labels: [("zone".to_string(), "north".to_string())].into(),
        arch: "x86_64".into(),
        cores: 8,
        memory_bytes: 16 << 30,
        disk_bytes: 1 << 40,
        gpus: vec!["one".into()],
        speed: Some(Speed { mflops: 900, memory_mib_s: 5_000, disk_mib_s: 70, fuel_ms: 9 }),
        price: 3,
        offers: Vec::new(),
        at: Time(1_000),
    };
    Signed::new(profile, network(), &key(102))
}

/// An agreed task with an executor that the home chose by score.
fn agreed_first() -> Agreed {
    let mut agreed = agreements().tasks.remove(1);
    agreed.first = Some(key(104).public());
    agreed
}

/// Encodings of everything about disputes.
fn disputed(t: &mut String) {
    let (job, found) = (order().payload.id(), outcome(2));
    let one = replica(104, &found);
    line(t, "commit quote", &one.commit());
    line(t, "reveal quote", &one.reveal());
    line(t, "claim", &one.claim());
    line(t, "audit", &audit(102, &found));
    line(t, "dispute", &dispute());
    line(t, "verdicts", &verdict(101, Some(&found)));
    line(t, "decided", &decided());
    for (name, contradiction, cause) in contradictions(104) {
        if let Contradiction::Votes(pair) = &contradiction {
            line(t, "vote", &pair.first);
            line(t, "vote pair", pair);
        }
        line(t, &format!("contradiction {name}"), &contradiction);
        line(t, &format!("cause {name}"), &cause);
    }
    let (_, contradiction, _) = contradictions(104).remove(0);
    let accusation = accusation(102, 104, contradiction.clone());
    line(t, "accusation", &accusation);
    let accused = Some(protocol::AccusedJob { order: order().payload, addition: None }.into());
    line(
        t,
        "accusation with job",
        &protocol::Accusation { job: accused, ..accusation.payload.clone() },
    );
    line(t, "evidence contradiction", &evidence(Proof::Contradiction(Box::new(contradiction))));
    line(t, "evidence verdict", &evidence_of_verdict());
    line(
        t,
        "ruled",
        &Ruled { task: TASK, outcome: found.digest(), claims: vec![one.claim()], epoch: 0 },
    );
    line(t, "finding", &finding());
    line(t, "sanction", &sanction());
    line(t, "agreed first", &agreed_first());
    line(t, "tx order", &Tx::Order(Box::new(order())));
    line(t, "tx dispute", &Tx::Dispute(Box::new(dispute())));
    line(t, "tx verdict", &Tx::Verdict(Box::new(verdict(101, Some(&found)))));
    line(t, "tx accuse", &Tx::Accuse(Box::new(accusation)));
    line(t, "tx audit", &Tx::Audit(audit(102, &found)));
    for why in [NotAgreed::Dissent, NotAgreed::Undecided, NotAgreed::Refuted] {
        line(t, "unsettled", &why);
    }
    line(t, "event drawn", &JobEvent::Drawn { drawn: Height(5) });
    line(t, "event disputed", &JobEvent::Disputed { task: TASK });
    let refuted = vec![key(104).public()];
    let outcome = Some(found.digest());
    line(t, "event ruled", &JobEvent::Ruled { task: TASK, outcome, refuted });
    let verification = order().payload.verification;
    let admitted = |drawn| JobEvent::Admitted { job, tasks: 3, drawn, verification };
    line(t, "event admitted", &admitted(Some(Height(3))));
    line(t, "event sealed", &admitted(None));
    line(t, "event held", &JobEvent::Held { after: vec![job] });
    line(t, "unsettled", &NotAgreed::After(job));
    let Job { program, seed, .. } = order().payload;
    let terms = protocol::PrivateTerms {
        salt: identity::Digest([5; 32]),
        program,
        seed,
        public: [program].into(),
    };
    let private = protocol::TaskTable::of(Vec::new(), Vec::new()).with_private(Some(terms));
    line(t, "private table", &private);
    line(t, "private job", &order().payload.concealed_by(&private));
    let trial = Job { kind: Kind::Trial, ..order().payload };
    line(t, "job of another kind", &Signed::new(trial, network(), &key(1)));
    let vote = Signed::new(RulesVote { rules: 2, issued: Time(9) }, network(), &key(101));
    line(t, "rules vote", &vote);
    let votes = vec![vote.clone()];
    line(t, "tx rules", &Tx::Rules(Box::new(RulesAdoption { votes })));
    let about = PeerStatus {
        version: "0.1.0".into(),
        engine: Digest([1; 32]),
        height: Height(3),
        clock: Time(4),
    };
    let info = PeerInfo { about, profile: None };
    let change = ValidatorChange { add: vec![key(109).public()], remove: vec![key(104).public()] };
    let elects = ValidatorsVote { epoch: 0, change, issued: Time(9) };
    line(t, "tx validators", &Tx::Validators(Box::new(Signed::new(elects, network(), &key(101)))));
    let removal = Signed::new(Removal { node: key(104).public() }, network(), &key(4));
    line(t, "tx remove", &Tx::Remove(removal));
    let expels = protocol::ExpulsionVote { owner: key(4).public(), issued: Time(9) };
    line(t, "tx expel", &Tx::Expel(Signed::new(expels, network(), &key(101))));
    let withdrawal = protocol::Withdrawal { key: key(9).public(), expires: Time(9) };
    line(t, "tx withdraw", &Tx::Withdraw(Signed::new(withdrawal, network(), &key(4))));
    let mut header = header(7, Digest([6; 32]), &[]);
    header.next_validators = Some(validators_digest(&[key(101).public()]));
    let (certificate, validators) = (certificate(&header, &[0, 1, 2]), vec![key(101).public()]);
    let signature = Recovery::sign(&header, &key(101));
    let recovery =
        Recovery { after: Height(6), parent: header.parent, validators: validators.clone() };
    line(t, "recovery id", &recovery.id());
    line(
        t,
        "recovery report",
        &RecoveryReport { hand_overs: vec![], signed: Some((recovery, signature)) },
    );
    line(t, "tx recover", &Tx::Recover(validators.clone()));
    for purpose in [KeyPurpose::Rotation, KeyPurpose::Revocation, KeyPurpose::Recovery] {
        let change = KeyChange::sign(key(1).public(), purpose, &key(11), network(), &key(1));
        line(t, &format!("tx key {purpose:?}").to_lowercase(), &Tx::Key(Box::new(change)));
    }
    line(t, "hand-over", &HandOver { header, certificate, validators });
    line(t, "peer report", &PeerReport { info, rules: 2, in_force: 1, vote: Some(vote) });
}

/// Encodings of what only jobs at lenders have.
fn lending(t: &mut String) {
    for (name, kind) in [("linux", Kind::Linux), ("image", Kind::Image)] {
        let body = fixture::lent::Lent::new(kind).body();
        line(t, &format!("lent {name} order"), &body.order);
        line(t, &format!("lent {name} task key"), &body.task_keys()(TaskIndex(0)));
        line(t, &format!("lent {name} outcome"), &body.outcomes[0]);
        line(t, &format!("lent {name} outcome digest"), &body.outcomes[0].digest());
        line(t, &format!("lent {name} contests"), &body.contests);
        let file = protocol::Receipt::seal(body, network(), &key(101)).encode();
        line(t, &format!("digest of a lent {name} receipt file"), &Digest::plain(&file));
    }
    let offer = protocol::lending::Offer {
        borrower: key(1).public(),
        cores: 4,
        memory_bytes: 1 << 30,
        disk_bytes: 1 << 34,
        daily_core_ms: Some(3_600_000),
        used_core_ms: 5,
        lacks_gvisor: true,
    };
    line(t, "offer", &offer);
}

/// Encodings of what only standing orders have.
fn standing_orders(t: &mut String) {
    let job = Job { kind: Kind::Standing, tasks: 0, ..order().payload };
    let order = Signed::new(job, network(), &key(1));
    let place = (TaskIndex(3), order.payload.table);
    let addition = Addition::signed(order.payload.id(), place, network(), &key(1));
    line(t, "standing order", &order);
    line(t, "addition", &addition);
    line(t, "addition id", &addition.id(&order.payload.id()));
    let (drawn, replicas) = (Height(3), vec![(TaskIndex(4), Attempt(1))]);
    let assign =
        ToWorker::Assign { order: order.clone(), drawn, replicas, addition: Some(addition) };
    line(t, "assign an added task", &assign);
    let additions = vec![addition];
    line(t, "agreements on added tasks", &Agreements { order, additions, ..agreements() });
    let dispute = Dispute { addition: Some(addition), ..unsigned_dispute() };
    line(t, "dispute about an added task", &dispute);
    line(t, "event added", &JobEvent::Added { first: TaskIndex(3), tasks: 2 });
    line(t, "event closed", &JobEvent::Closed);
}

/// Encodings of everything about commands to devices.
fn commands(t: &mut String) {
    let job = command::job();
    line(t, "command", &command::order());
    line(t, "command follows", &[Follows::Reruns(job), Follows::Undoes(job)]);
    line(t, "command threshold", &[DeviceCount::Devices(2), DeviceCount::PerMille(20)]);
    line(t, "grant chain", &command::chain());
    line(t, "grant id", &command::chain().id());
    line(t, "holder proof", &command::holder_proof());
    line(t, "tx start", &command::start(101));
    line(t, "tx record", &command::record(101, command::completion()));
    let ends = [DeviceEnd::TimedOut, DeviceEnd::Refused, DeviceEnd::Failed, DeviceEnd::Unknown];
    line(t, "device ends", &ends);
    line(t, "tx control", &command::control(Action::OpenNextWave));
    line(t, "actions", &[Action::Pause(PauseCause::Requested), Action::Resume, Action::Cancel]);
    line(t, "cancel on own devices", &Action::CancelOnOwnDevices);
    let paused = [PauseCause::Failures, PauseCause::Overdue].map(Halt::Paused);
    line(t, "halts", &(paused, Halt::Cancelled));
    line(t, "tx labels", &command::node_labels());
    line(t, "tx edge", &Tx::from(FleetTx::Edge(command::edge_voucher(11))));
    line(t, "tx revoke", &command::revocation());
    command::journal().iter().for_each(|entry| line(t, "journal entry", entry));
    line(t, "command receipt", &command::receipt());
}

/// Encodings of everything about protected objects.
fn durability_messages(t: &mut String) {
    line(t, "groups", &protected_object::groups());
    line(t, "manifest", &protected_object::manifest());
    line(t, "placement", &protected_object::placement());
    protected_object::requests().iter().for_each(|request| line(t, "keep request", request));
    protected_object::replies().iter().for_each(|reply| line(t, "keep reply", reply));
}

#[test]
fn all_encodings_match_the_golden_file() {
    // Read at run time, because several checkouts may share one build.
    let crate_dir = std::env::var("CARGO_MANIFEST_DIR").unwrap();
    let path = std::path::Path::new(&crate_dir).join("tests/golden/nouns.txt");
    let found = encodings();
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::write(&path, &found).unwrap();
    }
    let golden = std::fs::read_to_string(&path).unwrap();
    for (found, golden) in found.lines().zip(golden.lines()) {
        assert_eq!(found, golden);
    }
    assert_eq!(found.lines().count(), golden.lines().count());
}
