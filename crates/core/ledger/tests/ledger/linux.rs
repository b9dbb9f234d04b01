//! Linux jobs: only their owner's nodes run them unless they borrow, and they never stand for WebAssembly.

use crate::{
    fixture::{Polity, agree, fair, lie, public},
    rules::updated,
};
use identity::Signed;
use ledger::Refusal;
use objects::{Cid, Codec};
use protocol::{
    Input, Job, Kind, Limits, TaskIndex, TaskSpec, TaskTable, Tx, Verification,
    draw::{Skip, SkipReason},
    lending::LENDING_RULES,
    linux::{BoxVersion, LINUX_RULES, linux_engine},
};

fn with_linux_engine(polity: &Polity, kind: Kind) -> Signed<Job> {
    polity.order_with(|job| {
        job.kind = kind;
        job.engine = linux_engine();
        job.verification = Verification::SINGLE;
    })
}

fn run_by(polity: &Polity, order: &Signed<Job>, node: u8) -> Tx {
    let mut agreements = polity.agreed_by(order, &[0], |_| vec![public(node)]);
    let candidates = polity.candidates(&order.payload.id(), 0, agreements.drawn);
    let before = candidates.iter().take_while(|candidate| **candidate != node);
    agreements.tasks[0].skipped =
        before.map(|n| Skip { node: public(*n), reason: SkipReason::Unfit }).collect();
    agreements.tasks[0].skipped.sort();
    agree(agreements)
}

#[test]
fn only_its_owner_runs_a_linux_job_and_nobody_audits_it() {
    let mut polity = updated();
    let order = with_linux_engine(&polity, Kind::Linux);
    let refused = Refusal::NotEligible { task: TaskIndex(0), node: public(102) };
    assert_eq!(polity.refusal(run_by(&polity, &order, 102)), Some(refused));
    polity.block(vec![run_by(&polity, &order, 101)]);
    polity.block(vec![]);
    assert!(polity.ledger.is_final(&order.payload.id(), TaskIndex(0)));
    assert_eq!(polity.ledger.pending_audits().count(), 0, "every task of a sweep is audited here");
}

#[test]
fn the_engine_belongs_to_the_kind_from_the_new_rules_on() {
    for (rules, accepted, refused) in
        [(LINUX_RULES - 1, Kind::Sweep, Kind::Linux), (LINUX_RULES, Kind::Linux, Kind::Sweep)]
    {
        let polity = Polity::with(|params| params.rules = rules);
        let refusal =
            |kind| polity.refusal(run_by(&polity, &with_linux_engine(&polity, kind), 101));
        assert_eq!(refusal(accepted), None);
        assert_eq!(refusal(refused), Some(Refusal::UnknownKind(refused)));
    }
    let polity = Polity::new();
    let order = polity.order_with(|job| {
        job.kind = Kind::Linux;
        job.verification = Verification::SINGLE;
    });
    let error = Job::check(&order, polity.network()).unwrap_err();
    assert!(error.to_string().contains("a different engine"), "{error}");
}

#[test]
fn files_change_the_key_of_a_linux_task_but_not_its_randomness() {
    let job = with_linux_engine(&Polity::new(), Kind::Linux).payload;
    let key_and_seed = |job: &Job, script: &[u8], index: &str| {
        let input = Input { name: "fit.R".into(), cid: Cid::of(Codec::Raw, script), size_bytes: 1 };
        let params = vec![("index".into(), index.into())];
        let row = TaskSpec { name: "a".into(), inputs: vec![input], stdin: None, params };
        let table = TaskTable::of(Vec::new(), vec![row.clone()]);
        (job.key_of(&table, &row), job.random_seed_of(&table, &row))
    };
    let (key, seed) = key_and_seed(&job, b"1", "0");
    let (edited_key, edited_seed) = key_and_seed(&job, b"2", "0");
    assert_ne!(edited_key, key);
    assert_eq!(edited_seed, seed);
    assert_ne!(key_and_seed(&job, b"1", "1").1, seed);
    let limits = Limits { memory_bytes: 8 << 30, ..job.limits.with_time(7) };
    assert_eq!(key_and_seed(&Job { limits, ..job.clone() }, b"1", "0").0, key);
    assert_ne!(key_and_seed(&Job { kind: Kind::Sweep, ..job }, b"1", "0").0, key);
}

fn borrowing(polity: &Polity) -> Signed<Job> {
    polity.order_with(|job| {
        job.kind = Kind::Linux;
        job.engine = BoxVersion::V2.engine();
        job.terms.borrows = true;
    })
}

fn agreed_by(polity: &Polity, order: &Signed<Job>, nodes: [u8; 2]) -> Tx {
    agree(polity.agreed_by(order, &[0], |_| nodes.map(public).into()))
}

#[test]
fn any_two_parties_can_agree_on_a_lent_task_from_the_new_rules_on() {
    let old = Polity::with(|params| params.rules = LENDING_RULES - 1);
    let refusal = old.refusal(agreed_by(&old, &borrowing(&old), [102, 103]));
    assert_eq!(refusal, Some(Refusal::UnknownKind(Kind::Linux)));

    let mut polity = updated();
    let order = borrowing(&polity);
    for pair in [[101, 102], [101, 103], [102, 104]] {
        assert_eq!(polity.refusal(agreed_by(&polity, &order, pair)), None, "{pair:?}");
    }
    polity.block(vec![agreed_by(&polity, &order, [102, 103])]);
    polity.block(vec![]);
    assert!(polity.ledger.is_final(&order.payload.id(), TaskIndex(0)));
    assert_eq!(polity.ledger.pending_audits().count(), 0);
}

#[test]
fn an_owner_and_its_invitee_are_one_lender() {
    let mut polity = updated();
    polity.block(vec![polity.admission(protocol::InvitationKind::Owner, 2, 9, 109)]);
    polity.block(vec![]);
    let order = borrowing(&polity);
    let refusal = polity.refusal(agreed_by(&polity, &order, [102, 109]));
    assert_eq!(refusal, Some(Refusal::Unfair(TaskIndex(0))));
}

#[test]
fn lenders_who_differ_cannot_be_brought_before_the_validators() {
    let polity = updated();
    let dispute = |order: &Signed<Job>| {
        let [first, second] =
            [0, 1].map(|at| polity.candidates(&order.payload.id(), 0, polity.height())[at]);
        polity.refusal(polity.dispute(order, 0, &[(first, fair(0)), (second, lie(0))]))
    };
    assert_eq!(dispute(&polity.order(2, 3)), None);
    assert!(dispute(&borrowing(&polity)).is_some());
}
