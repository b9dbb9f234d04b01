//! The files of `polity proof`: what their reports say, and every kind of forgery.

#[path = "../../protocol/tests/decoders/proofs.rs"]
#[allow(dead_code, reason = "the messages between voters are for the tests of `protocol`")]
mod specimens;

use identity::{Digest, NetworkId, Signed};
use offline::{
    Exit,
    verify::{self, Expectation, NetworkPins, ProofCheck},
};
use protocol::{
    Certificate, HandOver, Header, Height, Time,
    catalog::Record,
    kv::Consistency,
    proofs::{
        DataCommitment, Freshness, InvalidProof, KeyProof, LogProof, NameProof, PossessionProof,
        ProofFile, TablePath,
    },
    validators_digest,
};
use serde_json::json;
use specimens::{CHALLENGE, files, key, key_proof, log_proof, name_proof, network, record};
use std::{fs, path::Path};

const VOTERS: [u8; 3] = [101, 102, 103];
const OTHER: Digest = Digest([0xee; 32]);

fn pinned() -> NetworkPins {
    NetworkPins::one(network(), "a test")
}

fn answering(challenge: Digest) -> Expectation {
    Expectation { challenge: Some(challenge), commitment: None }
}

fn check(file: &ProofFile, expected: &Expectation, pins: &NetworkPins) -> ProofCheck {
    ProofCheck::of(Path::new("a.proof"), ProofFile::decode(&file.encode()), expected, pins).unwrap()
}

/// The report in one line.
fn words(check: &ProofCheck) -> String {
    check.text().split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn assert_refused(check: &ProofCheck, code: &str, reason: &str) {
    let (json, text) = (check.json(), words(check));
    assert_eq!((&json["code"], &json["holds"]), (&json!(code), &json!(false)), "{text}");
    assert!(text.starts_with("FAIL: ") && text.contains(reason), "{text}");
    assert_eq!(check.exit(), Exit::Unverified);
}

fn changed_name(change: impl FnOnce(&mut NameProof)) -> ProofFile {
    let mut proof = name_proof(record(), 102);
    change(&mut proof);
    ProofFile::Name(Box::new(proof))
}

fn changed_log(change: impl FnOnce(&mut LogProof)) -> ProofFile {
    let mut proof = log_proof(&VOTERS, &[101, 103]);
    change(&mut proof);
    ProofFile::Log(Box::new(proof))
}

/// A commitment under this secret, and a proof for it.
fn possession_of(secret: u8) -> (DataCommitment, PossessionProof) {
    let (data, secret) = (b"embargoed".as_slice(), [secret; 32]);
    let (mut once, mut again) = (data, data);
    let points = possession::commit(&mut once, 9, &secret).unwrap();
    let response = possession::prove(&points, &CHALLENGE.0, &mut again, &secret, &[2; 32]).unwrap();
    let commitment = DataCommitment { size_bytes: 9, points: points.points };
    let proof = PossessionProof { commitment: commitment.id(), challenge: CHALLENGE, response };
    (commitment, proof)
}

#[test]
fn reports_say_what_is_proven_by_whom_and_as_of_when() {
    let [name, log, ..] = files();
    let name = check(&name, &answering(CHALLENGE), &pinned());
    let log = check(&log, &Expectation::default(), &pinned());
    for (check, phrases) in [
        (&name, ["weather/2013@1.2.0 of lab1", "of lab2", "00:00:05Z", "after you chose"]),
        (&log, ["Entries 4..6", "through 2 of 3 voters", "00:01:41Z", "that the proof is recent"]),
    ] {
        let text = words(check);
        assert!(phrases.iter().all(|phrase| text.contains(phrase)), "{text}");
        assert_eq!((check.exit(), &check.json()["holds"]), (Exit::Success, &json!(true)));
    }
    let cid = record().entry.unwrap().cid.unwrap();
    assert_eq!(name.json()["cid"], json!(cid.to_string()));
    assert_eq!(log.json()["digests"][2], json!(Digest([6; 32]).to_string()));
}

#[test]
fn the_text_of_an_entry_cannot_imitate_a_report() {
    let mut record = record();
    record.entry.as_mut().unwrap().metadata = "\u{1b}[2J\nProven    all".into();
    let file = ProofFile::Name(Box::new(name_proof(record, 102)));
    let text = check(&file, &Expectation::default(), &pinned()).text();
    assert!(!text.contains('\u{1b}') && !text.contains("\nProven    all"), "{text}");
}

#[test]
fn network_and_challenge_come_from_the_verifier() {
    for file in &files()[..2] {
        let unpinned = check(file, &Expectation::default(), &NetworkPins::default());
        assert_eq!(unpinned.exit(), Exit::Unpinned);
        let foreign = NetworkPins::one(NetworkId(OTHER), "a test");
        let refused = check(file, &Expectation::default(), &foreign);
        assert_refused(&refused, "foreign_network", "not from the pinned");
        assert_refused(&check(file, &answering(OTHER), &pinned()), "wrong_challenge", "old one");
    }
    let without = changed_name(|it| {
        it.statement.payload.challenge = None;
        it.statement = Signed::new(it.statement.payload.clone(), network(), &key(104));
    });
    assert_refused(&check(&without, &answering(OTHER), &pinned()), "wrong_challenge", "old one");
}

#[test]
fn forged_names_are_refused() {
    let written = |record, writer| ProofFile::Name(Box::new(name_proof(record, writer)));
    let signed_again = |it: &mut NameProof, node| {
        it.statement = Signed::new(it.statement.payload.clone(), network(), &key(node));
    };
    let elsewhere = "not the one in the signed catalog";
    let older = Record { version: None, ..record() };
    for (file, reason) in [
        (changed_name(|it| it.record.payload.version = None), "signature"),
        (changed_name(|it| it.statement.payload.challenge = Some(OTHER)), "signature"),
        (changed_name(|it| it.statement.payload.time = Time(9_000)), "signature"),
        (changed_name(|it| it.record = name_proof(older, 102).record), elsewhere),
        (changed_name(|it| it.path.leaf.push(OTHER)), elsewhere),
        (changed_name(|it| it.path.leaf.clear()), elsewhere),
        (changed_name(|it| it.path.siblings.clear()), elsewhere),
        (changed_name(|it| it.path.siblings[0].truncate(1)), elsewhere),
        (changed_name(|it| it.path.siblings = vec![vec![OTHER; 15]; 70]), elsewhere),
        (
            // The record is in the tree, but another one wins.
            changed_name(|it| {
                it.statement.payload.record = OTHER;
                signed_again(it, 104);
            }),
            elsewhere,
        ),
        (changed_name(|it| signed_again(it, 105)), "is a member"),
        (changed_name(|it| it.members.membership = None), "is a member"),
        (
            changed_name(|it| {
                it.members.membership.as_mut().unwrap().nodes[0].0.name = "lab2".into();
            }),
            "does not list",
        ),
        (written(record(), 104), "no node of the name's owner"),
        (written(Record { entry: None, ..record() }, 102), "deletes the name"),
    ] {
        assert_refused(&check(&file, &Expectation::default(), &pinned()), "forged", reason);
    }
}

#[test]
fn forged_logs_are_refused() {
    let signed =
        |voters: &[u8], signers: &[u8]| ProofFile::Log(Box::new(log_proof(voters, signers)));
    let other_digests = "not those that the voters signed";
    for (file, reason) in [
        (changed_log(|it| it.digests[1] = OTHER), other_digests),
        (changed_log(|it| it.digests.swap(0, 1)), other_digests),
        (changed_log(|it| it.digests.truncate(2)), other_digests),
        (changed_log(|it| it.digests.push(OTHER)), other_digests),
        (changed_log(|it| it.statements.clear()), "nobody has signed"),
        (changed_log(|it| it.statements[0].payload.range.first = 0), "signature"),
        (
            changed_log(|it| {
                it.statements.retain(|statement| statement.by == key(101).public());
                it.statements.extend(log_proof(&[101, 103], &[103]).statements);
                it.statements.sort_by_key(|statement| statement.by);
            }),
            "has signed something else",
        ),
        (signed(&VOTERS, &[101, 101]), "repeat"),
        (signed(&[101, 101, 102], &[101, 102]), "repeat"),
        (signed(&[101, 102], &[101, 103]), "is not a voter"),
        (signed(&[101, 102, 104], &[101, 104]), "belongs to another owner"),
        (signed(&[101, 102, 105], &[101, 105]), "is a member"),
    ] {
        assert_refused(&check(&file, &Expectation::default(), &pinned()), "forged", reason);
    }
    for file in [signed(&VOTERS, &[101]), signed(&[101, 102], &[102])] {
        assert_refused(
            &check(&file, &Expectation::default(), &pinned()),
            "no_majority",
            "only 1 of",
        );
    }
}

#[test]
fn possession_holds_only_for_the_commitment_and_challenge_of_the_verifier() {
    let ((commitment, proof), (_, of_another)) = (possession_of(1), possession_of(2));
    let checked = |file: ProofFile, challenge| {
        let expected = Expectation { commitment: Some(commitment.clone()), ..answering(challenge) };
        check(&file, &expected, &NetworkPins::default())
    };
    let file = ProofFile::Possession;
    let genuine = checked(file(proof.clone()), CHALLENGE);
    assert_eq!(genuine.exit(), Exit::Success);
    assert!(words(&genuine).contains("nobody has audited"));

    assert_refused(&checked(file(proof.clone()), OTHER), "wrong_challenge", "old one");
    assert_refused(
        &checked(file(of_another.clone()), CHALLENGE),
        "wrong_commitment",
        "not a proof",
    );
    let [name, ..] = files();
    assert_refused(&checked(name, CHALLENGE), "wrong_commitment", "not a proof of possession");
    for (forged, challenge) in [
        (PossessionProof { challenge: OTHER, ..proof.clone() }, OTHER),
        (PossessionProof { commitment: commitment.id(), ..of_another }, CHALLENGE),
        (PossessionProof { response: Vec::new(), ..proof.clone() }, CHALLENGE),
    ] {
        assert_refused(&checked(file(forged), challenge), "forged", "does not answer");
    }
    for alone in [file(proof), ProofFile::Commitment(commitment)] {
        let failure = ProofCheck::of(Path::new("a"), Ok(alone), &answering(CHALLENGE), &pinned());
        assert_eq!(failure.unwrap_err().exit, Exit::Usage);
    }
}

#[test]
fn cut_extended_and_newer_files_are_refused() {
    for good in files().map(|file| file.encode()) {
        let is_damaged =
            |bytes: &[u8]| matches!(ProofFile::decode(bytes), Err(InvalidProof::Damaged(_)));
        assert!((0..good.len()).all(|length| is_damaged(&good[..length])));
        assert!(is_damaged(&[good.as_slice(), b"\n".as_slice()].concat()));
    }
    let dir = tempfile::tempdir().unwrap();
    let (path, good) = (dir.path().join("a.proof"), files()[0].encode());
    let of_new_kind = b"POLITYP1\xa1\x63new\x00".as_slice();
    for (bytes, code, reason) in [
        (good[..100].to_vec(), "damaged", "get a new copy"),
        ([b"POLITYP2".as_slice(), &good[8..]].concat(), "unsupported", "newer"),
        ([of_new_kind, &Digest::plain(of_new_kind).0[..]].concat(), "unsupported", "newer"),
    ] {
        fs::write(&path, bytes).unwrap();
        assert!(ProofCheck::is_proof(&path));
        let refused = ProofCheck::new(&path, &Expectation::default(), &pinned()).unwrap();
        assert_refused(&refused, code, reason);
    }
    let as_receipt = verify::check_at(&path, None, &pinned()).unwrap_err();
    assert!(as_receipt.message.contains("not a receipt"), "{as_receipt}");
}

#[test]
fn a_key_is_proven_only_as_the_validators_signed_it() {
    fn table(proof: &mut KeyProof) -> &mut TablePath {
        proof.path.table.as_mut().unwrap()
    }
    let file = |proof: KeyProof| ProofFile::Key(Box::new(proof));
    let good = file(key_proof(Consistency::Hybrid));
    let report = check(&good, &answering(CHALLENGE), &pinned());
    let text = words(&report);
    let phrases =
        ["run/limit of lab1", "Value 0.7", "after block 9", "after you chose", "provisional"];
    assert!(phrases.iter().all(|phrase| text.contains(phrase)), "{text}");
    assert_eq!((report.exit(), &report.json()["version"]), (Exit::Success, &json!(4)));
    assert_refused(&check(&good, &answering(OTHER), &pinned()), "wrong_challenge", "old one");
    let foreign = NetworkPins::one(NetworkId(OTHER), "a test");
    assert_refused(&check(&good, &answering(CHALLENGE), &foreign), "foreign_network", "pinned");

    let refused = |proof: KeyProof, reason: &str| {
        assert_refused(&check(&file(proof), &Expectation::default(), &pinned()), "forged", reason);
    };
    let forged = |reason: &str, change: fn(&mut KeyProof)| {
        let mut proof = key_proof(Consistency::Ledger);
        change(&mut proof);
        refused(proof, reason);
    };
    let (astray, no_prefix) = ("does not lead", "below a prefix");
    forged(astray, |it| table(it).entry.as_mut().unwrap().value = Some("0.9".into()));
    forged(astray, |it| table(it).entry.as_mut().unwrap().version = 5);
    forged(astray, |it| table(it).entry = None);
    forged(astray, |it| table(it).entries.branches = vec![[None; 16]; 65]);
    forged(astray, |it| it.path.table = None);
    forged(astray, |it| it.path.key = "run/other".parse().unwrap());
    forged(astray, |it| it.path.owner = key(2).public());
    forged(astray, |it| it.path.checkpoint = None);
    forged(astray, |it| {
        if let Freshness::Answered(path) = &mut it.path.freshness {
            path.answer.challenge = OTHER;
        }
    });
    forged("another block", |it| it.header.time = Time(77_000));
    forged("forged", |it| it.certificate.signatures.clear());
    forged("another set", |it| it.certificate.epoch = 1);
    forged(no_prefix, |it| table(it).prefix = None);
    forged(no_prefix, |it| table(it).prefix.as_mut().unwrap().1 = Consistency::Hybrid);
    refused(key_proof(Consistency::Cluster), no_prefix);
    refused(key_proof(Consistency::Eventual), no_prefix);
}

#[test]
fn a_key_is_proven_by_later_validators_and_not_by_those_that_have_handed_over() {
    let certify = |header: &Header, epoch: u64, node: u8| {
        let (payload, signatures) = (header.digest(), Vec::new());
        let mut certificate = Certificate { epoch, view: 9, parent_view: 8, payload, signatures };
        certificate.signatures.push((0, key(node).sign(&certificate.signing_bytes(network()))));
        certificate
    };
    let report = |proof: &KeyProof| {
        check(&ProofFile::Key(Box::new(proof.clone())), &answering(CHALLENGE), &pinned())
    };
    let mut proof = key_proof(Consistency::Ledger);
    let validators = vec![key(104).public()];
    let next = validators_digest(&validators);
    let header = Header { height: Height(5), next_validators: Some(next), ..proof.header.clone() };
    let certificate = certify(&header, 0, 101);
    proof.members.hand_overs.push(HandOver { header, certificate, validators });
    assert_refused(&report(&proof), "forged", "had handed over");
    proof.header.validators = next;
    proof.certificate = certify(&proof.header, 1, 104);
    assert_eq!(report(&proof).exit(), Exit::Success);
    proof.members.hand_overs.clear();
    assert_refused(&report(&proof), "forged", "another set");
}
