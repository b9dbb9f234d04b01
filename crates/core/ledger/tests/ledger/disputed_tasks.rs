//! Agreements on disputed tasks.

use crate::fixture::{Polity, agree, fair, lie, public};
use identity::Signed;
use ledger::{CheckedTx, Effect, Refusal};
use protocol::{
    AgreementError, Attempt, CommitBatch, Commitment, Error, Height, Job, OutcomeDigest, TaskIndex,
    Tx, draw::SkipReason,
};

/// A polity, an order, and the candidates of its task 0 in the draw of the genesis beacon.
fn polity() -> (Polity, Signed<Job>, Vec<u8>) {
    let polity = Polity::new();
    let order = polity.order(2, 3);
    let candidates = polity.candidates(&order.payload.id(), 0, Height(0));
    (polity, order, candidates)
}

const AT: (u32, Height) = (0, Height(0));

/// The first candidate lies, the others do not.
fn claims(candidates: &[u8], replicas: usize) -> Vec<(u8, OutcomeDigest)> {
    let outcome = |n: usize| if n == 0 { lie(0) } else { fair(0) };
    (0..replicas).map(|n| (candidates[n], outcome(n))).collect()
}

fn decide(polity: &mut Polity, order: &Signed<Job>, candidates: &[u8]) {
    let claims = claims(candidates, 3);
    polity.block(vec![polity.dispute(order, 0, &claims)]);
    polity.rule(order, 0);
    assert!(!polity.ledger.findings().is_empty());
}

#[test]
fn agreements_wait_while_the_task_is_disputed() {
    let (mut polity, order, nodes) = polity();
    let honest = polity.agreement(&order, AT, &claims(&nodes, 3), &[(nodes[0], SkipReason::Lost)]);
    let tx = agree(honest);
    assert_eq!(polity.refusal(tx.clone()), None);
    polity.block(vec![polity.dispute(&order, 0, &claims(&nodes, 3))]);
    let (job, task) = (order.payload.id(), TaskIndex(0));
    let refused = polity.refusal(tx.clone()).unwrap();
    assert_eq!(refused, Refusal::Disputed { job, task });
    assert!(refused.is_temporary());
    let other = agree(polity.agreed(&order, &[1]));
    assert_eq!(polity.refusal(other), None, "other tasks do not wait");
    polity.rule(&order, 0);
    let effects = polity.block(vec![tx]);
    assert!(matches!(&effects[..], [Effect::Settled { .. }]), "{effects:?}");
}

#[test]
fn an_outcome_that_a_verdict_refutes_cannot_be_agreed_on() {
    let (mut polity, order, nodes) = polity();
    // Two liars agree, and the third replica shows it.
    let claims = [(nodes[0], lie(0)), (nodes[1], lie(0)), (nodes[2], fair(0))];
    let mut lies = polity.agreement(&order, AT, &claims[..2], &[]);
    lies.tasks[0].outcome = lie(0);
    let tx = agree(lies);
    assert_eq!(polity.refusal(tx.clone()), None, "without a dispute the lie is accepted");
    polity.block(vec![polity.dispute(&order, 0, &claims)]);
    polity.rule(&order, 0);
    let (job, task) = (order.payload.id(), TaskIndex(0));
    let refused = polity.refusal(tx).unwrap();
    assert_eq!(refused, Refusal::Refuted { job, task });
    assert!(!refused.is_temporary());
}

#[test]
fn an_undecided_task_cannot_be_agreed_on() {
    let (mut polity, order, nodes) = polity();
    let skipped = [(nodes[0], SkipReason::Lost)];
    let tx = agree(polity.agreement(&order, AT, &claims(&nodes, 3), &skipped));
    let by_verdict = polity.decided(&order, AT, &claims(&nodes, 3), &skipped);
    polity.block(vec![polity.dispute(&order, 0, &claims(&nodes, 3))]);
    polity.leave_undecided(&order, 0);
    let (job, task) = (order.payload.id(), TaskIndex(0));
    for tx in [tx, by_verdict] {
        assert_eq!(polity.refusal(tx), Some(Refusal::Undecided { job, task }));
    }
}

#[test]
fn one_replica_is_enough_only_with_a_verdict() {
    let (mut polity, order, nodes) = polity();
    let skipped = [(nodes[0], SkipReason::Refuted)];
    let tx = polity.decided(&order, AT, &claims(&nodes, 2), &skipped);
    assert_eq!(polity.refusal(tx.clone()), Some(Refusal::NoVerdict(TaskIndex(0))));
    decide(&mut polity, &order, &nodes);
    let alone = polity.agreement(&order, AT, &claims(&nodes, 2), &skipped);
    let few = AgreementError::TooFew { task: TaskIndex(0), got: 1, needed: 2 };
    assert_eq!(CheckedTx::new(agree(alone), polity.network()), Err(Error::Agreement(few)));
    let effects = polity.block(vec![tx.clone()]);
    assert!(matches!(&effects[..], [Effect::Settled { .. }]), "{effects:?}");
    assert!(polity.ledger.is_final(&order.payload.id(), TaskIndex(0)));
    assert!(matches!(polity.refusal(tx), Some(Refusal::Final { .. })));
}

#[test]
fn with_a_verdict_any_candidate_may_be_the_executor() {
    let (mut polity, order, nodes) = polity();
    decide(&mut polity, &order, &nodes);
    // Only the last candidate, with no others skipped. This is enough because the validators have
    // run the task.
    let last = [(nodes[0], lie(0)), (nodes[4], fair(0))];
    let skipped = [(nodes[0], SkipReason::Refuted)];
    assert_eq!(polity.refusal(polity.decided(&order, AT, &last, &skipped)), None);
    let stranger = [(nodes[0], lie(0)), (110, fair(0))];
    let refused = polity.refusal(polity.decided(&order, AT, &stranger, &skipped));
    assert_eq!(refused, Some(Refusal::Unfair(TaskIndex(0))));
    let unfair = [(nodes[0], lie(0)), (nodes[3], fair(0)), (nodes[4], fair(0))];
    let refused = polity.refusal(agree(polity.agreement(&order, AT, &unfair, &skipped)));
    assert_eq!(
        refused,
        Some(Refusal::Unfair(TaskIndex(0))),
        "an agreement with enough replicas must follow the draw"
    );
}

#[test]
fn a_refuted_node_cannot_be_an_executor() {
    let (mut polity, order, nodes) = polity();
    decide(&mut polity, &order, &nodes);
    let beside = polity.decided(&order, AT, &claims(&nodes, 2), &[]);
    let dissent = CheckedTx::new(beside, polity.network());
    let expected = AgreementError::Dissent { task: TaskIndex(0), by: public(nodes[0]) };
    assert_eq!(dissent, Err(Error::Agreement(expected)));
}

#[test]
fn a_candidate_that_was_sanctioned_after_the_draw_may_be_skipped() {
    let (mut polity, order, nodes) = polity();
    let skipped = [(nodes[0], SkipReason::Sanctioned)];
    let honest = [(nodes[1], fair(0)), (nodes[2], fair(0))];
    let tx = agree(polity.agreement(&order, AT, &honest, &skipped));
    let refused = Some(Refusal::NotSanctioned(public(nodes[0])));
    assert_eq!(polity.refusal(tx.clone()), refused);
    let other = polity.order_with(|job| job.nonce = identity::Digest([9; 32]));
    polity.refute(&other, 0, nodes[0]);
    assert_eq!(polity.refusal(tx.clone()), None);
    // The candidate was sanctioned at its turn, so the end of the sanction makes no difference.
    let until = polity.ledger.sanctions()[0].until;
    polity.block_at(until, vec![]);
    assert!(!polity.ledger.is_barred(&public(nodes[0] - 100)));
    assert_eq!(polity.refusal(tx), None);
}

#[test]
fn a_sanction_that_ended_before_the_draw_is_no_reason_to_skip() {
    let (mut polity, order, nodes) = polity();
    let liar = nodes[0];
    polity.refute(&order, 0, liar);
    polity.block_at(polity.ledger.sanctions()[0].until, vec![]);
    let drawn = polity.height();
    // A job for which the draw has that node in first place.
    let (order, nodes) = (1..100)
        .map(|n| polity.order_with(|job| job.nonce = identity::Digest([n; 32])))
        .map(|order| (order.clone(), polity.candidates(&order.payload.id(), 0, drawn)))
        .find(|(_, nodes)| nodes[0] == liar)
        .unwrap();
    let honest = [(nodes[1], fair(0)), (nodes[2], fair(0))];
    let with = |reason| {
        let agreements = polity.agreement(&order, (0, drawn), &honest, &[(liar, reason)]);
        polity.refusal(agree(agreements))
    };
    assert_eq!(with(SkipReason::Sanctioned), Some(Refusal::NotSanctioned(public(liar))));
    assert_eq!(with(SkipReason::Offline), None);
}

#[test]
fn a_node_has_only_one_attempt_at_a_task() {
    let (polity, order, nodes) = polity();
    let mut twice = polity.agreement(&order, AT, &[(nodes[0], fair(0)), (nodes[0], fair(0))], &[]);
    let (task, by) = (TaskIndex(0), public(nodes[0]));
    let refused = CheckedTx::new(agree(twice.clone()), polity.network()).unwrap_err();
    let expected = AgreementError::Twice { task, attempt: Attempt(1), by };
    assert_eq!(refused, Error::Agreement(expected));
    // Two commitments in one batch are refused too.
    let leaf = |attempt| Commitment { task, attempt, hidden: twice.commits[0].leaves[0].hidden };
    let leaves = vec![leaf(Attempt(0)), leaf(Attempt(1))];
    let secret = crate::fixture::key(nodes[0]);
    let batch = CommitBatch::sign(order.payload.id(), leaves, polity.network(), &secret);
    twice.commits = vec![batch];
    let refused = CheckedTx::new(Tx::Agree(Box::new(twice)), polity.network()).unwrap_err();
    assert!(matches!(refused, Error::Agreement(AgreementError::Twice { .. })), "{refused}");
}

#[test]
fn the_owners_of_most_validators_settle_a_task_without_a_verdict() {
    for (rules, is_filed) in [(8, false), (8, true), (9, false), (9, true)] {
        let mut polity = Polity::with(|params| params.rules = rules);
        let order = polity.order(2, 2);
        let job = order.payload.id();
        let task = TaskIndex(0);
        let signed_by = |nodes: [u8; 3]| nodes.map(|node| (node, fair(0)));
        let majority = polity.decided(&order, AT, &signed_by([101, 102, 103]), &[]);
        // Owner 5 has no validator.
        let half = polity.decided(&order, AT, &signed_by([101, 102, 105]), &[]);
        let mut refusal = Refusal::NoVerdict(task);
        if is_filed {
            polity.block(vec![polity.dispute(&order, 0, &[(103, fair(0)), (104, lie(0))])]);
            assert!(polity.refusal(majority.clone()).is_some());
            polity.leave_undecided(&order, 0);
            refusal = Refusal::Undecided { job, task };
        }
        if rules < protocol::MAJORITY_RULES {
            assert_eq!(polity.refusal(majority), Some(Refusal::TooMany(task)));
            continue;
        }
        assert_eq!(polity.refusal(half), Some(refusal));
        polity.block(vec![majority]);
        assert!(polity.ledger.is_final(&job, task));
        assert!(polity.ledger.findings().is_empty());
    }
}

#[test]
fn the_majority_needs_as_many_parties_as_the_order() {
    let mut polity = Polity::found(3, 1, |params| params.rules = protocol::RULES);
    polity.block(vec![polity.admission(protocol::InvitationKind::Machine, 1, 1, 106)]);
    let order = polity.order(2, 3);
    let refusal = |nodes: [u8; 2]| {
        let outcomes = nodes.map(|node| (node, fair(0)));
        polity.refusal(polity.decided(&order, (0, polity.height()), &outcomes, &[]))
    };
    assert_eq!(refusal([101, 106]), Some(Refusal::NoVerdict(TaskIndex(0))));
    assert_eq!(refusal([102, 106]), None);
}
