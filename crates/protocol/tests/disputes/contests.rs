//! Receipts of tasks that went to the owners of the validators.

use crate::{
    disputes::receipts::{after_verdict, part_of},
    fixture::{
        body,
        disputed::{TASK, claims, other, replica, third},
        key, network, order, outcome, sign_statements_as,
    },
};
use identity::Signed;
use protocol::{
    Body, Contest, Job, NotAgreed, Outcome, Receipt, ReceiptError, Report, Side, TaskIndex,
    Verification,
};

fn verify(body: Body) -> Result<Report, ReceiptError> {
    Receipt::decode(&Receipt::seal(body, network(), &key(101)).encode())?.verify(Some(network()))
}

/// These nodes outvote node 104.
fn settled_by(nodes: &[u8]) -> Body {
    let nodes: Vec<_> = nodes.iter().map(|node| (*node, outcome(2))).collect();
    let claims = claims(&[replica(104, &other(2))]);
    Body {
        parts: vec![part_of(after_verdict(&nodes, &[], true))],
        outcomes: vec![outcome(2)],
        unsettled: (0..2).map(|task| (TaskIndex(task), NotAgreed::Cancelled)).collect(),
        contests: vec![Contest { task: TASK, claims, outcomes: Vec::new() }],
        dissent: Vec::new(),
        vouchers: Vec::new(),
        ..body()
    }
}

#[test]
fn a_receipt_proves_the_majority_and_names_both_sides() {
    let report = verify(settled_by(&[101, 102, 103])).unwrap();
    let node = |owner: u8| (key(100 + owner).public(), key(owner).public());
    let majority = Side { outcome: outcome(2).digest(), executors: (1..=3).map(node).collect() };
    let outvoted = Side { outcome: other(2).digest(), executors: vec![node(4)] };
    assert_eq!(report.contests[&TASK], [majority, outvoted]);
    assert!(report.refuted.is_empty() && !report.settled[&TASK].decided);
    assert_eq!(verify(settled_by(&[101, 102])), Err(ReceiptError::NoVerdict(TASK)));
    let mut slander = settled_by(&[101, 102, 103]);
    slander.contests[0].claims = claims(&[replica(104, &outcome(2))]);
    assert_eq!(verify(slander), Err(ReceiptError::Surplus));
}

#[test]
fn a_contested_task_has_only_signed_outcomes() {
    let claims = claims(&[replica(103, &outcome(2)), replica(104, &other(2))]);
    let mut outcomes = vec![outcome(2), other(2)];
    outcomes.sort_by_key(Outcome::digest);
    let mut contested = Body {
        unsettled: vec![(TASK, NotAgreed::Undecided)],
        contests: vec![Contest { task: TASK, claims, outcomes }],
        ..body()
    };
    assert_eq!(verify(contested.clone()).unwrap().contests[&TASK].len(), 2);
    contested.contests[0].outcomes[0] = third(2);
    assert_eq!(verify(contested), Err(ReceiptError::Outcome(TASK)));
}

#[test]
fn a_majority_of_three_does_not_settle_a_job_that_needs_four() {
    let job = Job { verification: Verification { k: 4, n: 4 }, ..order().payload };
    let outcome = Outcome { job: job.id(), ..outcome(2) };
    let nodes = [101, 102, 103, 104].map(|node| (node, outcome.clone()));
    let statements = sign_statements_as(job.id(), TASK.0, &nodes);
    let order = Signed::new(job, network(), &key(1));
    let mut agreements = after_verdict(&nodes, &[104], true);
    agreements.order = order.clone();
    agreements.commits = statements.commits;
    agreements.reveals = statements.reveals;
    agreements.tasks[0].outcome = outcome.digest();
    let body = Body {
        order,
        parts: vec![part_of(agreements)],
        outcomes: vec![outcome],
        contests: Vec::new(),
        ..settled_by(&[101, 102, 103])
    };
    assert_eq!(verify(body), Err(ReceiptError::Owners(TASK)));
}
