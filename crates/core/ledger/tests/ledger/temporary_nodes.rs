//! Nodes that only run tasks, such as workers on Slurm. Node 106 is a worker of owner 1.

use crate::fixture::{Polity, agree, key, public};
use identity::{Digest, Signed};
use ledger::{Quota, Refusal};
use protocol::{
    InvitationKind, MembershipProof, Removal, Tx, ValidatorChange, ValidatorsVote,
    catalog::{Attestation, AttestationType},
    fleet::{FleetTx, NodeLabels},
    kv::{Consistency, KvTx, LedgerWrite, Operation},
};

const RULES: u32 = InvitationKind::TEMPORARY_NODE_RULES;

fn with_worker(rules: u32, kind: InvitationKind) -> Polity {
    let mut polity = Polity::with(|params| params.rules = rules);
    polity.block(vec![polity.admission(kind, 1, 1, 106)]);
    polity
}

/// The worker acts as a home, writes a key, attests a request, and is proposed as a validator.
fn refusals(polity: &Polity) -> [Option<Refusal>; 4] {
    let network = polity.network();
    let issued = polity.time();
    let mut agreements = polity.agreed(&polity.order(2, 3), &[0]);
    agreements.sign(&key(106));
    let create =
        Operation::CreatePrefix { prefix: "a".parse().unwrap(), consistency: Consistency::Ledger };
    let write = KvTx::Write(LedgerWrite::new(Digest([1; 32]), issued, create));
    let request = Attestation {
        request_type: AttestationType::SnapshotCreate,
        payload: "{}".into(),
        key: Default::default(),
        signature: Default::default(),
        issued,
    };
    let change = ValidatorChange { add: vec![public(106)], remove: Vec::new() };
    let vote = ValidatorsVote { epoch: 0, change, issued };
    let txs = [
        agree(agreements),
        Tx::Kv(Signed::new(write, network, &key(106)).into()),
        Tx::Attest(Signed::new(request, network, &key(106)).into()),
        Tx::Validators(Signed::new(vote, network, &key(101)).into()),
    ];
    txs.map(|tx| polity.refusal(tx))
}

#[test]
fn a_worker_acts_for_its_owner_only_under_earlier_rules() {
    let worker = public(106);
    let earlier = with_worker(RULES - 1, InvitationKind::Machine);
    let marked = earlier.admission(InvitationKind::Temporary, 1, 1, 107);
    assert_eq!(earlier.refusal(marked), Some(Refusal::OlderRules(RULES)));
    assert_eq!(refusals(&earlier), [None, None, None, None]);
    assert!(earlier.ledger.catalog_writer(&worker).is_some());

    let polity = with_worker(RULES, InvitationKind::Temporary);
    let [as_home, others @ ..] = refusals(&polity);
    assert_eq!(as_home, Some(Refusal::NotTheHome(worker)));
    for refusal in others {
        assert_eq!(refusal, Some(Refusal::TemporaryNode(worker)));
    }
    assert_eq!(polity.ledger.catalog_writer(&worker), None);
    assert_eq!(polity.ledger.roster().represented_owner(&worker), None);
}

#[test]
fn a_temporary_node_runs_tasks_and_keeps_its_mark_after_its_removal() {
    let worker = public(106);
    let mut polity = with_worker(RULES, InvitationKind::Temporary);
    let admitted = polity.ledger.tip().clone();
    let mut agreements = polity.agreed_by(&polity.order(1, 1), &[0], |_| vec![worker]);
    agreements.tasks[0].first = Some(worker);
    polity.block(vec![agree(agreements)]);
    let removal = Signed::new(Removal { node: worker }, polity.network(), &key(1));
    polity.block(vec![Tx::Remove(removal)]);

    let ledger = &polity.ledger;
    assert_eq!(ledger.catalog_writer(&worker), None);
    assert_eq!(ledger.ownership(&worker), Some((public(1), polity.time())));
    assert!(ledger.roster_at(admitted.height).unwrap().is_temporary(&worker));
    let proof = MembershipProof::prove(ledger.roster(), &admitted, &[worker].into()).unwrap();
    assert!(proof.is_temporary(&worker));
    assert!(!ledger.roster().without_removed_nodes().is_temporary(&worker));
}

#[test]
fn a_temporary_node_neither_accuses_nor_spends_its_owners_quota_of_labels() {
    let mut polity = with_worker(RULES, InvitationKind::Temporary);
    let accusation = polity.unfounded_accusation(106, 102, &polity.order(2, 3), 0);
    assert_eq!(polity.refusal(accusation), Some(Refusal::TemporaryNode(public(106))));
    let labels = NodeLabels { number: 1, labels: [("site".into(), "a".into())].into() };
    polity.block(vec![FleetTx::Labels(Signed::new(labels, polity.network(), &key(106))).into()]);
    let left = polity.ledger.quota_left(&public(1), &public(1), Quota::DeviceBytes);
    assert_eq!(left, Quota::DeviceBytes.capacity());
}
