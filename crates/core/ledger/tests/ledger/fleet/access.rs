//! Every kind of transaction, signed by every kind of party. The transactions concern owner 1.

use super::{COMPLETED, Polity, command, grant, key, public};
use crate::fixture::{agree, fair, lie};
use identity::Signed;
use ledger::CheckedTx;
use protocol::{
    Endorsement, ExpulsionVote, Invitation, InvitationKind, Job, JobId, KeyChange, KeyPurpose,
    Placement, RULES, Removal, RulesAdoption, RulesVote, Time, Tx, ValidatorChange, ValidatorsVote,
    Withdrawal,
    catalog::{Attestation, AttestationType},
    fleet::{Action, Command, FleetTx, Grant, GrantChain},
    kv::{KvTx, Refresh},
};
use serde::de::{DeserializeOwned, value};
use std::collections::{BTreeMap, BTreeSet};

/// Each party with the keys that it has. The holders have grants of owner 1.
const PARTIES: &[(&str, &[u8])] = &[
    ("owner", &[1, 101]),
    ("stranger", &[30]),
    ("removed", &[107]),
    ("expelled", &[8, 108]),
    ("member", &[5, 105]),
    ("read", &[31]),
    ("run", &[32]),
    ("write:a", &[33]),
    ("call:a", &[34]),
];

/// The kind of a transaction, the parties from which the ledger takes it, and how a key signs it.
type Row = (&'static str, &'static str, fn(&Scene, u8) -> Tx);

#[rustfmt::skip]
const TABLE: &[Row] = &[
    ("admit", "owner member", |s, by| s.polity.admission(InvitationKind::Owner, by, 9, 109)),
    ("admit", "owner", Scene::admit_machine),
    ("second", "owner member", |s, by| Tx::Second(s.polity.sign(by, Endorsement { owner: public(10) }))),
    ("agree", "owner", Scene::agree),
    ("order", "owner member", |s, by| s.sealed_order(by, None)),
    ("order", "owner", |s, by| s.sealed_order(by, Some(1))),
    ("order", "owner run", Scene::command),
    // Task 10 is final, and task 2 is not.
    ("dispute", "owner member", |s, by| s.polity.file(by, s.polity.disputed(&s.order, 10, &[(103, fair(10)), (104, lie(10))]))),
    ("dispute", "owner", |s, by| s.polity.file(by, s.polity.disputed(&s.order, 2, &[(103, fair(2)), (104, lie(2))]))),
    ("verdict", "owner", |s, by| s.polity.verdict(by, &s.order, &[(1, Some(fair(1)))])),
    ("accuse", "owner member", |s, by| s.polity.expose(by, 104, &s.order, 3)),
    // The member's node and the expelled one were drawn for this audit.
    ("audit", "member", |s, by| Tx::Audit(s.polity.audit(by, &s.order, s.audited, fair(s.audited)))),
    ("rules", "", |s, by| Tx::Rules(RulesAdoption { votes: vec![s.polity.sign(by, RulesVote { rules: RULES, issued: s.polity.time() })] }.into())),
    ("remove", "owner", |s, by| Tx::Remove(s.polity.sign(by, Removal { node: public(106) }))),
    ("validators", "owner", Scene::elect),
    ("key", "owner", |s, by| Tx::Key(KeyChange::sign(public(1), KeyPurpose::Rotation, &key(50), s.polity.network(), &key(by)).into())),
    ("recover", "", |_, by| Tx::Recover(vec![public(by)])),
    ("attest", "owner member", Scene::attest),
    ("expel", "owner", |s, by| expel(&s.polity, by, 10)),
    // It ends only an invitation of its signer.
    ("withdraw", "owner member", |s, by| Tx::Withdraw(s.polity.sign(by, Withdrawal { key: public(51), expires: Time(50_000) }))),
    // It concerns only the keys of its signer's owner.
    ("kv", "owner member", |s, by| Tx::Kv(s.polity.sign(by, KvTx::Refresh(Refresh { issued: s.polity.time(), nonce: Default::default() })).into())),
    // The commands name the removed node, too.
    ("start", "owner", |s, by| s.polity.start(s.waiting, by)),
    ("record", "owner", |s, by| s.polity.record(s.started, by, COMPLETED)),
    ("control", "owner", |s, by| s.polity.control(s.waiting, by, Action::Cancel)),
    ("control", "owner", |s, by| s.polity.control(s.waiting, by, Action::CancelOnOwnDevices)),
    ("labels", "owner member", |s, by| s.polity.labels_tx(by, 1, &[])),
    ("edge", "owner", |s, by| s.polity.edge(by, 41, Some(101), s.polity.time())),
    ("revoke", "owner", |s, by| s.polity.revocation(by, &s.grants[&32])),
];

#[test]
fn every_kind_of_transaction_has_a_row() {
    let kinds = variants::<Tx>().into_iter().chain(variants::<FleetTx>());
    let kinds: BTreeSet<_> = kinds.filter(|kind| kind != "fleet").collect();
    assert_eq!(kinds, TABLE.iter().map(|(kind, ..)| kind.to_string()).collect());
}

#[test]
fn the_ledger_takes_each_transaction_only_from_the_parties_in_its_row() {
    let scene = Scene::new();
    let ledger = &scene.polity.ledger;
    let is_taken = |tx| {
        CheckedTx::new(tx, ledger.network())
            .is_ok_and(|tx| ledger.check_tx(&tx, scene.polity.time()).is_ok())
    };
    let mut wrong = Vec::new();
    for (kind, expected, sign) in TABLE {
        let can =
            PARTIES.iter().filter(|(_, keys)| keys.iter().any(|by| is_taken(sign(&scene, *by))));
        let found = can.map(|(party, _)| *party).collect::<Vec<_>>().join(" ");
        wrong.extend((found != *expected).then(|| format!("{kind}: '{found}', not '{expected}'")));
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn the_edge_devices_of_an_expelled_owner_leave_with_it() {
    let mut polity = Polity::with(|params| params.rules = RULES);
    polity.block(vec![polity.admission(InvitationKind::Owner, 2, 8, 108)]);
    polity.block(vec![polity.edge(8, 41, Some(108), polity.time())]);
    assert!(polity.ledger.device(&public(41)).is_some());
    polity.block((101..=103).map(|by| expel(&polity, by, 8)).collect());
    assert!(polity.ledger.device(&public(41)).is_none());
}

/// The names of an enum's variants, which its decoder lists when it meets another name.
fn variants<T: DeserializeOwned>() -> Vec<String> {
    let error = T::deserialize(value::StrDeserializer::<value::Error>::new("?")).err().unwrap();
    error.to_string().split('`').skip(3).step_by(2).map(String::from).collect()
}

fn expel(polity: &Polity, by: u8, owner: u8) -> Tx {
    Tx::Expel(polity.sign(by, ExpulsionVote { owner: public(owner), issued: polity.time() }))
}

/// A ledger on which somebody can send each kind of transaction.
struct Scene {
    polity: Polity,
    /// Its task 1 is disputed.
    order: Signed<Job>,
    audited: u32,
    waiting: JobId,
    started: JobId,
    grants: BTreeMap<u8, GrantChain>,
}

impl Scene {
    fn new() -> Self {
        let mut polity = Polity::with(|params| {
            (params.rules, params.audit_per_mille, params.auditors) = (RULES, 1_000, 2);
        });
        polity.block(vec![
            polity.admission(InvitationKind::Machine, 1, 1, 106),
            polity.admission(InvitationKind::Machine, 1, 1, 107),
            polity.admission(InvitationKind::Owner, 2, 8, 108),
            polity.admission(InvitationKind::Owner, 2, 10, 110),
            Tx::Second(polity.sign(3, Endorsement { owner: public(8) })),
        ]);
        let order = polity.order_with(|job| job.tasks = 200);
        polity.take(agree(polity.agreed(&order, &(10..200).collect::<Vec<_>>())));
        polity.take(polity.dispute(&order, 1, &[(103, fair(1)), (104, lie(1))]));
        let auditors = [105, 108].map(public);
        let audit = polity
            .ledger
            .pending_audits()
            .find(|it| it.auditors.iter().all(|node| auditors.contains(node)));
        let audited = audit.unwrap().task.0;
        let [started, waiting] = [(); 2].map(|()| polity.give(command(&[101, 107])));
        polity.block(vec![polity.start(started, 101), polity.start(started, 107)]);
        polity.remove(107);
        polity.block((101..=103).map(|by| expel(&polity, by, 8)).collect());
        let give = |(right, keys): &(&str, &[u8])| {
            let grant = Grant { may: [right.parse().ok()?].into(), ..grant(keys[0]) };
            Some((keys[0], polity.chain(None, 1, grant)))
        };
        let grants = PARTIES.iter().filter_map(give).collect();
        Self { polity, order, audited, waiting, started, grants }
    }

    fn admit_machine(&self, by: u8) -> Tx {
        let Tx::Admit(genuine) = self.polity.admission(InvitationKind::Machine, 1, 1, 109) else {
            unreachable!("it is an admission")
        };
        let (mut admission, owner) = (genuine.payload, (by != 1).then(|| public(1)));
        admission.invitation =
            self.polity.sign(by, Invitation { owner, ..admission.invitation.payload });
        Tx::Admit(self.polity.sign(209, admission).into())
    }

    fn agree(&self, by: u8) -> Tx {
        let mut agreements = self.polity.agreed(&self.order, &[0]);
        agreements.sign(&key(by));
        Tx::Agree(agreements.into())
    }

    fn sealed_order(&self, by: u8, in_name_of: Option<u8>) -> Tx {
        let owner = in_name_of.filter(|owner| *owner != by).map(public);
        self.polity
            .order_tx(by, Job { placement: Placement::Sealed, owner, ..self.order.payload.clone() })
    }

    fn command(&self, by: u8) -> Tx {
        let grants = self.grants.get(&by).cloned().into_iter().collect();
        self.polity.order_tx(by, self.polity.fleet_job(Command { grants, ..command(&[106]) }))
    }

    fn elect(&self, by: u8) -> Tx {
        let change = ValidatorChange { add: vec![public(105)], remove: Vec::new() };
        let vote = ValidatorsVote { epoch: 0, change, issued: self.polity.time() };
        Tx::Validators(self.polity.sign(by, vote).into())
    }

    fn attest(&self, by: u8) -> Tx {
        let ((key, signature), issued) = (Default::default(), self.polity.time());
        let (request_type, payload) = (AttestationType::SnapshotCreate, "{}".into());
        let request = Attestation { request_type, payload, key, signature, issued };
        Tx::Attest(self.polity.sign(by, request).into())
    }
}
