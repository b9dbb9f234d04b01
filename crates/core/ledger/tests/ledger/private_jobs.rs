//! Private jobs: only the named owners run them, and nobody audits or disputes them.

use crate::{
    fixture::{Polity, agree, fair, lie, public},
    rules::updated,
};
use identity::Signed;
use ledger::Refusal;
use protocol::{
    Class, Job, Kind, TaskIndex, Tx, Verification,
    draw::{Skip, SkipReason},
};

/// An order of owner 1 that names owner 2.
fn private(polity: &Polity) -> Signed<Job> {
    polity.order_with(|job| {
        (job.kind, job.program) = (Kind::Private, job.table);
        job.verification = Verification { k: 2, n: 2 };
        (job.terms.needs.class, job.terms.needs.owners) = (Class::Internal, [public(2)].into());
    })
}

fn agreed_by(polity: &Polity, order: &Signed<Job>, nodes: [u8; 2]) -> Tx {
    let mut agreements = polity.agreed_by(order, &[0], |_| nodes.map(public).into());
    let candidates = polity.candidates(&order.payload.id(), 0, agreements.drawn);
    let last = candidates.iter().rposition(|node| nodes.contains(node)).unwrap();
    let others = candidates[..last].iter().filter(|node| !nodes.contains(node));
    agreements.tasks[0].skipped =
        others.map(|n| Skip { node: public(*n), reason: SkipReason::Unfit }).collect();
    agreements.tasks[0].skipped.sort();
    agree(agreements)
}

#[test]
fn private_jobs_wait_for_the_new_rules() {
    let polity = Polity::new();
    let agreed = agreed_by(&polity, &private(&polity), [101, 102]);
    assert_eq!(polity.refusal(agreed), Some(Refusal::UnknownKind(Kind::Private)));
}

#[test]
fn only_named_owners_run_a_private_job_and_nobody_runs_it_again() {
    let mut polity = updated();
    let (order, task) = (private(&polity), TaskIndex(0));
    let refused = Refusal::NotEligible { task, node: public(103) };
    assert_eq!(polity.refusal(agreed_by(&polity, &order, [101, 103])), Some(refused));
    let dispute = polity.dispute(&order, 0, &[(101, fair(0)), (102, lie(0))]);
    assert_eq!(polity.refusal(dispute), Some(Refusal::NotCompared(order.payload.id())));
    polity.block(vec![agreed_by(&polity, &order, [101, 102])]);
    polity.block(vec![]);
    assert!(polity.ledger.is_final(&order.payload.id(), task));
    assert_eq!(polity.ledger.pending_audits().count(), 0, "every task of a sweep is audited here");
}
