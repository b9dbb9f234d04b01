//! Evidence files: what they prove, and how false ones are refused.

use super::elsewhere;
use crate::fixture::{
    admission,
    disputed::{
        TASK, claims, contradictions, decided, dispute, evidence, evidence_of_verdict, other,
        replica, third, unsigned_dispute, verdict, verdicts,
    },
    genesis, key, network, order, outcome,
};
use identity::{Digest, Signed};
use protocol::{
    Accused, Admission, Cause, Decided, Dispute, Evidence, EvidenceError, Proof, TaskIndex,
    TaskSpec, TaskTable, Warning,
};

fn of(change: impl FnOnce(&mut Decided)) -> Evidence {
    let mut decided = decided();
    change(&mut decided);
    evidence(Proof::Verdict(Box::new(decided)))
}

fn refusal(change: impl FnOnce(&mut Decided)) -> EvidenceError {
    of(change).verify(Some(network())).unwrap_err()
}

fn sign(dispute: Dispute) -> Signed<Dispute> {
    Signed::new(dispute, network(), &key(101))
}

/// Node and owner of each of these, in the order of the nodes.
fn nodes(numbers: &[u8]) -> Vec<(identity::PublicKey, identity::PublicKey)> {
    let node = |n: &u8| (key(*n).public(), key(*n - 100).public());
    let mut nodes: Vec<_> = numbers.iter().map(node).collect();
    nodes.sort();
    nodes
}

#[test]
fn a_contradiction_of_each_kind_can_be_verified_offline() {
    for (name, contradiction, cause) in contradictions(104) {
        let evidence = evidence(Proof::Contradiction(Box::new(contradiction)));
        let bytes = evidence.encode();
        assert!(Evidence::has_magic(&bytes));
        assert_eq!(Evidence::decode(&bytes).unwrap(), evidence, "{name}");
        let report = evidence.verify(Some(network())).unwrap();
        let (node, owner) = (key(104).public(), key(4).public());
        assert_eq!(report.accused, [Accused { node, owner, cause, claimed: None }], "{name}");
        assert_eq!((report.verdict, report.confirmed, report.warnings), (None, vec![], vec![]));
    }
}

#[test]
fn a_verdict_names_the_refuted_and_the_confirmed_nodes() {
    let evidence = evidence_of_verdict();
    assert_eq!(Evidence::decode(&evidence.encode()).unwrap(), evidence);
    let report = evidence.verify(Some(network())).unwrap();
    let (job, task) = (order().payload.id(), TASK);
    let accused = Accused {
        node: key(104).public(),
        owner: key(4).public(),
        cause: Cause::Refuted { job, task },
        claimed: Some(other(2).digest()),
    };
    assert_eq!(report.accused, [accused]);
    assert_eq!(report.verdict, Some((job, task, outcome(2).digest())));
    let mut confirmed = report.confirmed;
    confirmed.sort();
    assert_eq!(confirmed, nodes(&[102, 103, 105]));
    assert_eq!(report.network, network());
}

#[test]
fn a_validator_that_signed_another_outcome_is_accused_too() {
    let evidence = of(|d| d.verdicts.push(verdict(104, Some(&third(2)))));
    let report = evidence.verify(Some(network())).unwrap();
    let statement: Vec<_> = report.accused.iter().map(|one| (one.node, one.claimed)).collect();
    let liar = key(104).public();
    assert_eq!(statement, [(liar, Some(other(2).digest())), (liar, Some(third(2).digest()))]);
    // A validator whose ruling equals its claim is accused once.
    let same = of(|d| d.verdicts.push(verdict(104, Some(&other(2)))));
    assert_eq!(same.verify(Some(network())).unwrap().accused.len(), 1);
}

#[test]
fn a_verdict_can_refute_all_claims() {
    let report = of(|d| {
        d.verdicts = (102..=104).map(|node| verdict(node, Some(&third(2)))).collect();
    })
    .verify(Some(network()))
    .unwrap();
    assert_eq!((report.accused.len(), report.confirmed.len()), (4, 0));
}

#[test]
fn the_claims_of_several_filings_of_one_dispute_are_combined() {
    let mut first = unsigned_dispute();
    first.claims = claims(&[replica(103, &outcome(2)), replica(104, &other(2))]);
    first.audits.clear();
    let mut second = unsigned_dispute();
    second.claims = claims(&[replica(102, &third(2)), replica(103, &outcome(2))]);
    let evidence = of(|d| d.disputes = vec![sign(first), sign(second)]);
    let report = evidence.verify(Some(network())).unwrap();
    let mut accused: Vec<_> = report.accused.iter().map(|a| (a.node, a.owner)).collect();
    accused.sort();
    assert_eq!(accused, nodes(&[102, 104]));
    assert!(report.confirmed.contains(&nodes(&[103])[0]));
}

#[test]
fn a_reader_that_pins_no_network_is_warned() {
    let report = evidence_of_verdict().verify(None).unwrap();
    assert_eq!(report.warnings, [Warning::Unpinned]);
}

#[test]
fn evidence_of_another_network_is_refused() {
    let refused = evidence_of_verdict().verify(Some(elsewhere())).unwrap_err();
    assert_eq!(refused, EvidenceError::OtherNetwork { pinned: elsewhere(), found: network() });
    let mut forged = evidence_of_verdict();
    forged.genesis.validators.truncate(1);
    let refused = forged.verify(Some(network())).unwrap_err();
    assert!(matches!(refused, EvidenceError::OtherNetwork { .. }), "{refused}");
    assert!(forged.verify(None).is_err(), "nothing in it was signed for that network");
}

#[test]
fn fewer_than_a_quorum_is_not_a_verdict() {
    assert_eq!(refusal(|d| drop(d.verdicts.pop())), EvidenceError::NoVerdict);
    assert_eq!(refusal(|d| d.verdicts.clear()), EvidenceError::NoVerdict);
    let twice = refusal(|d| d.verdicts[2] = d.verdicts[1].clone());
    assert_eq!(twice, EvidenceError::NoVerdict, "one validator counts once");
    let split = refusal(|d| d.verdicts[2] = verdict(103, Some(&other(2))));
    assert_eq!(split, EvidenceError::NoVerdict, "they must have found the same");
    let silent = refusal(|d| d.verdicts[2] = verdict(103, None));
    assert_eq!(silent, EvidenceError::NoVerdict, "who could not run it found nothing");
    assert!(of(|d| d.verdicts.push(verdict(104, None))).verify(Some(network())).is_ok());
    assert!(of(|d| d.verdicts.push(verdict(104, Some(&other(2))))).verify(None).is_ok());
}

#[test]
fn verdicts_of_other_keys_than_validators_are_refused() {
    // Node 105 is admitted but no validator; key 77 is unknown.
    for unknown in [105, 77] {
        let refused = refusal(|d| d.verdicts[2] = verdict(unknown, Some(&outcome(2))));
        assert!(matches!(refused, EvidenceError::Part(_)), "{refused}");
        let refused = refusal(|d| d.verdicts.push(verdict(unknown, Some(&outcome(2)))));
        assert!(matches!(refused, EvidenceError::Part(_)), "{refused}");
    }
    let forged = refusal(|d| d.verdicts[0].by = key(104).public());
    assert!(matches!(forged, EvidenceError::Part(_)), "{forged}");
}

#[test]
fn a_verdict_of_another_task_decides_nothing() {
    let about = |task: u32| {
        let other = |node: u8| {
            let mut statement = verdict(node, Some(&outcome(2))).payload;
            statement.rulings.retain(|ruling| ruling.task == TASK);
            statement.rulings[0].task = TaskIndex(task);
            Signed::new(statement, network(), &key(node))
        };
        of(|d| d.verdicts = (101..=103).map(other).collect()).verify(Some(network()))
    };
    assert!(about(2).is_ok());
    assert_eq!(about(0).unwrap_err(), EvidenceError::NoVerdict);
}

#[test]
fn a_verdict_that_refutes_nobody_is_not_evidence() {
    // Both claims equal the verdict. The dispute itself is refused, because its claims do not
    // differ.
    let mut agreed = unsigned_dispute();
    agreed.claims = claims(&[replica(103, &outcome(2)), replica(105, &outcome(2))]);
    let refused = refusal(|d| d.disputes = vec![sign(agreed)]);
    assert!(matches!(refused, EvidenceError::Part(_)), "{refused}");
}

#[test]
fn a_node_without_a_voucher_cannot_be_accused() {
    let mut unvouched = evidence_of_verdict();
    unvouched.vouchers.clear();
    let refused = unvouched.verify(Some(network())).unwrap_err();
    assert_eq!(refused, EvidenceError::Unvouched(key(105).public()));
    for (name, contradiction, cause) in contradictions(105) {
        let with = |vouchers| Evidence {
            genesis: genesis(),
            vouchers,
            proof: Proof::Contradiction(Box::new(contradiction.clone())),
            hand_overs: Vec::new(),
            key_changes: Vec::new(),
            membership: None,
        };
        let alone = with(Vec::new()).verify(Some(network())).unwrap_err();
        let vouched = with(vec![admission()]).verify(Some(network()));
        if matches!(cause, Cause::Votes { .. } | Cause::Verdicts { .. }) {
            let expected = EvidenceError::NoValidator(key(105).public());
            assert_eq!((alone, vouched.unwrap_err()), (expected.clone(), expected), "{name}");
        } else {
            assert_eq!(alone, EvidenceError::Unvouched(key(105).public()), "{name}");
            assert_eq!(vouched.unwrap().accused[0].owner, key(5).public(), "{name}");
        }
    }
}

#[test]
fn a_voucher_that_does_not_hold_is_refused() {
    let mut forged = evidence_of_verdict();
    forged.vouchers[0].payload.voucher.payload.owner = key(1).public();
    let refused = forged.verify(Some(network())).unwrap_err();
    assert!(matches!(refused, EvidenceError::Part(_)), "{refused}");
}

/// An admission of `node` to owner 5 with the consent of the node, which may belong to another
/// owner.
fn adopted(node: u8) -> Signed<Admission> {
    let mut adopted = admission();
    let statement = &mut adopted.payload;
    statement.voucher.payload.node = key(node).public();
    statement.voucher = Signed::new(statement.voucher.payload.clone(), network(), &key(5));
    statement.consent = Signed::new(statement.consent.payload.clone(), network(), &key(node));
    Signed::new(adopted.payload, network(), &key(200))
}

#[test]
fn an_accused_node_cannot_move_to_another_owner_by_its_consent() {
    assert_eq!(adopted(105), admission());
    for vouchers in [vec![admission(), adopted(104)], vec![admission(), admission()]] {
        let evidence = Evidence { vouchers, ..evidence_of_verdict() };
        let refused = evidence.verify(Some(network())).unwrap_err();
        assert!(matches!(refused, EvidenceError::Part(_)), "{refused}");
    }
}

#[test]
fn vouchers_out_of_order_are_refused() {
    let mut further = adopted(106).payload;
    further.invitation.payload.key = key(201).public();
    further.invitation = Signed::new(further.invitation.payload, network(), &key(1));
    let mut vouchers = vec![admission(), Signed::new(further, network(), &key(201))];
    vouchers.sort_by_key(|voucher| voucher.by);
    let verify = |vouchers| Evidence { vouchers, ..evidence_of_verdict() }.verify(Some(network()));
    assert!(verify(vouchers.clone()).is_ok());
    vouchers.reverse();
    let refused = verify(vouchers).unwrap_err();
    assert!(refused.to_string().contains("out of order"), "{refused}");
}

#[test]
fn a_table_of_another_job_is_refused() {
    assert_eq!(refusal(|d| d.table.args.clear()), EvidenceError::Table);
    let changed = |change: fn(&mut Vec<TaskSpec>)| {
        refusal(|d| {
            let mut rows = d.table.rows().to_vec();
            change(&mut rows);
            d.table = TaskTable::of(d.table.args.clone(), rows);
        })
    };
    assert_eq!(changed(|rows| rows.swap(0, 1)), EvidenceError::Table);
    let bad = changed(|rows| rows[0].name = "../x".into());
    assert!(matches!(bad, EvidenceError::Part(_)), "{bad}");
}

#[test]
fn disputes_are_about_one_task_of_one_order() {
    assert_eq!(refusal(|d| d.disputes.clear()), EvidenceError::Tasks);
    let mut elsewhere = unsigned_dispute();
    elsewhere.task = TaskIndex(1);
    let refused = refusal(|d| d.disputes.push(sign(elsewhere)));
    assert_eq!(refused, EvidenceError::Tasks);
    let mut other = unsigned_dispute();
    let mut job = order().payload;
    job.nonce = Digest([77; 32]);
    other.order = Signed::new(job, network(), &key(1));
    let refused = refusal(|d| d.disputes.push(sign(other)));
    assert_eq!(refused, EvidenceError::Tasks);
    let mut changed = dispute();
    changed.payload.claims.pop();
    let refused = refusal(|d| d.disputes.push(changed));
    assert!(matches!(refused, EvidenceError::Part(_)), "{refused}");
}

#[test]
fn a_contradiction_that_proves_nothing_is_not_evidence() {
    let one = replica(104, &outcome(2));
    let same = protocol::Contradiction::Commits { first: one.commit(), second: one.commit() };
    let refused =
        evidence(Proof::Contradiction(Box::new(same))).verify(Some(network())).unwrap_err();
    assert!(matches!(refused, EvidenceError::Part(_)), "{refused}");
}

#[test]
fn a_file_that_is_cut_or_changed_is_refused_at_every_byte() {
    let bytes = evidence_of_verdict().encode();
    for at in 0..bytes.len() {
        assert!(Evidence::decode(&bytes[..at]).is_err(), "cut after {at}");
        let mut wrong = bytes.clone();
        wrong[at] ^= 1 << (at % 8);
        assert!(Evidence::decode(&wrong).is_err(), "byte {at}");
    }
    assert!(Evidence::decode(&[&bytes[..], b"x"].concat()).is_err());
    assert!(!Evidence::has_magic(b"POLITYR1"));
}

/// Changes every byte and computes a new checksum, as an attacker would.
fn no_byte_can_change(evidence: &Evidence) {
    let bytes = evidence.encode();
    let end = bytes.len() - 32;
    for at in 0..end {
        let mut wrong = bytes[..end].to_vec();
        wrong[at] ^= 1 << (at % 8);
        let digest = Digest::plain(&wrong);
        wrong.extend(digest.as_bytes());
        let refused = Evidence::decode(&wrong).and_then(|read| read.verify(Some(network())));
        assert!(refused.is_err(), "byte {at}");
    }
}

#[test]
fn a_verdict_with_a_changed_byte_is_refused_under_a_right_checksum() {
    assert_eq!(verdicts().len(), 3, "no vote can be spared");
    no_byte_can_change(&evidence_of_verdict());
}

#[test]
fn a_contradiction_with_a_changed_byte_is_refused_under_a_right_checksum() {
    for (_, contradiction, _) in contradictions(104) {
        no_byte_can_change(&Evidence {
            genesis: genesis(),
            vouchers: Vec::new(),
            proof: Proof::Contradiction(Box::new(contradiction)),
            hand_overs: Vec::new(),
            key_changes: Vec::new(),
            membership: None,
        });
    }
}
