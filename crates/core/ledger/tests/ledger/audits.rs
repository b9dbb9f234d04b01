//! Audits: the next beacon chooses final tasks, and other owners run them again.

use crate::fixture::{Polity, agree, fair, lie, public};
use identity::{PublicKey, Signed};
use ledger::{Effect, PendingAudit, Refusal};
use protocol::AuditCount;
use protocol::{Dispute, Height, Job, TaskIndex, Time, Tx, draw};

/// A polity in which two auditors check every final task.
fn polity() -> (Polity, Signed<Job>) {
    let polity = Polity::with(|params| (params.audit_per_mille, params.auditors) = (1_000, 2));
    let order = polity.order(2, 3);
    (polity, order)
}

/// A polity in which task 0 is final and must be audited.
fn picked() -> (Polity, Signed<Job>, PendingAudit, Vec<PublicKey>) {
    let (mut polity, order) = polity();
    let agreements = polity.agreed(&order, &[0]);
    let executors = agreements.commits.iter().map(|batch| batch.statement.by).collect();
    polity.block(vec![agree(agreements)]);
    polity.block(vec![]);
    let audit = polity.ledger.pending_audits().next().unwrap().clone();
    (polity, order, audit, executors)
}

fn number(node: &PublicKey) -> u8 {
    (100..=110).find(|n| public(*n) == *node).unwrap()
}

fn answer(polity: &Polity, by: u8, order: &Signed<Job>, outcome: protocol::OutcomeDigest) -> Tx {
    Tx::Audit(polity.audit(by, order, 0, outcome))
}

#[test]
fn the_beacon_of_the_next_block_chooses_audits_and_auditors() {
    let (mut polity, order) = polity();
    let id = order.payload.id();
    let agreements = polity.agreed(&order, &[0, 1]);
    let tx = agree(agreements.clone());
    polity.block(vec![tx.clone()]);
    assert_eq!(polity.ledger.pending_audits().count(), 0, "the auditors are not known yet");
    assert_eq!(polity.ledger.audit_count(&id), AuditCount { picked: 0, audited: 0 });
    assert!(polity.ledger.needs_next_block());
    polity.block(vec![]);
    assert!(!polity.ledger.needs_next_block());
    assert_eq!(polity.ledger.audit_count(&id), AuditCount { picked: 2, audited: 0 });
    let duties: Vec<_> = polity.ledger.pending_audits().cloned().collect();
    assert_eq!(duties.len(), 2);
    let beacon = polity.ledger.beacon_at(Height(2)).unwrap();
    for audit in duties {
        let commits = agreements.commits.iter().filter(|b| b.leaves[0].task == audit.task);
        let executors: Vec<_> = commits.map(|batch| batch.statement.by).collect();
        let roster = polity.ledger.roster();
        let expected = draw::auditors(beacon, (&id, audit.task), roster, &executors, 2);
        assert_eq!((expected.len(), &audit.auditors), (2, &expected));
        assert!(audit.auditors.iter().all(|auditor| !executors.contains(auditor)));
        assert_eq!((audit.job, audit.tx, audit.settled), (id, tx.digest(), Height(1)));
        assert_eq!((audit.outcome, audit.answered), (fair(audit.task.0), vec![]));
        assert_eq!(audit.expires, polity.time().after_ms(5_000));
    }
    polity.block(vec![]);
    assert_eq!(polity.ledger.audit_count(&id).picked, 2, "once");
}

#[test]
fn the_share_of_audited_tasks_is_that_of_the_genesis() {
    let mut polity = Polity::with(|params| params.audit_per_mille = 300);
    let mut picked = 0;
    for n in 0..20 {
        let order = polity.order_with(|job| job.nonce = identity::Digest([n; 32]));
        polity.block(vec![agree(polity.agreed(&order, &[0, 1, 2, 3, 4, 5, 6, 7]))]);
        polity.block(vec![]);
        picked += polity.ledger.audit_count(&order.payload.id()).picked;
    }
    // Of 160 tasks, 48 are expected; the range is four standard deviations.
    assert!((24..=72).contains(&picked), "{picked}");
}

#[test]
fn a_task_is_not_audited_if_no_party_is_left_to_do_it() {
    let (mut polity, _) = polity();
    let order = polity.order(5, 5);
    polity.block(vec![agree(polity.agreed(&order, &[0]))]);
    polity.block(vec![]);
    assert_eq!(polity.ledger.pending_audits().count(), 0);
    assert_eq!(polity.ledger.audit_count(&order.payload.id()), AuditCount::default());
}

#[test]
fn an_audit_counts_with_the_first_answer_and_ends_with_the_last() {
    let (mut polity, order, audit, _) = picked();
    let (job, task) = (order.payload.id(), TaskIndex(0));
    let [one, two] = audit.auditors[..] else { panic!("two auditors") };
    let first = answer(&polity, number(&one), &order, fair(0));
    let effects = polity.block(vec![first.clone()]);
    assert_eq!(effects, [Effect::Audited { job, task, by: one }]);
    assert_eq!(polity.ledger.audit_count(&job), AuditCount { picked: 1, audited: 1 });
    assert_eq!(polity.ledger.pending_audits().next().unwrap().answered, [one]);
    assert_eq!(polity.refusal(first.clone()), Some(Refusal::NothingNew));
    let second = answer(&polity, number(&two), &order, fair(0));
    let effects = polity.block(vec![second]);
    assert_eq!(effects, [Effect::Audited { job, task, by: two }]);
    assert_eq!(polity.ledger.audit_count(&job), AuditCount { picked: 1, audited: 1 });
    assert_eq!(polity.ledger.pending_audits().count(), 0);
    assert_eq!(polity.refusal(first), Some(Refusal::NotAnAuditor(one)));
}

#[test]
fn an_audit_with_another_outcome_is_refused() {
    let (polity, order, audit, _) = picked();
    let tx = answer(&polity, number(&audit.auditors[0]), &order, lie(0));
    let (job, task) = (order.payload.id(), TaskIndex(0));
    assert_eq!(polity.refusal(tx), Some(Refusal::Differs { job, task }));
}

#[test]
fn only_drawn_auditors_can_audit() {
    let (polity, order, audit, executors) = picked();
    let others = (101..=105).map(public).filter(|node| !audit.auditors.contains(node));
    for node in others.chain(executors).chain([public(110)]) {
        let tx = answer(&polity, number(&node), &order, fair(0));
        assert_eq!(polity.refusal(tx), Some(Refusal::NotAnAuditor(node)));
    }
    let elsewhere = polity.audit(number(&audit.auditors[0]), &order, 1, fair(1));
    let refused = polity.refusal(Tx::Audit(elsewhere));
    assert_eq!(
        refused,
        Some(Refusal::NotAnAuditor(audit.auditors[0])),
        "the node must audit another task"
    );
}

#[test]
fn a_late_audit_does_not_count() {
    let (mut polity, order, audit, _) = picked();
    let tx = answer(&polity, number(&audit.auditors[0]), &order, fair(0));
    polity.block_at(audit.expires, vec![]);
    assert_eq!(polity.ledger.pending_audits().count(), 1);
    let mut in_time = Polity { genesis: polity.genesis.clone(), ledger: polity.ledger.clone() };
    polity.block_at(Time(audit.expires.0 + 1), vec![]);
    assert_eq!(polity.ledger.pending_audits().count(), 0);
    assert_eq!(polity.refusal(tx.clone()), Some(Refusal::NotAnAuditor(audit.auditors[0])));
    let count = polity.ledger.audit_count(&order.payload.id());
    assert_eq!(count, AuditCount { picked: 1, audited: 0 }, "the task does not count as audited");
    let now = Time(audit.expires.0 + 1);
    let (block, _) = in_time.ledger.propose(&crate::fixture::key(101), now, &[in_time.checked(tx)]);
    assert_eq!(block.txs, [], "the block that drops the audit refuses the answer");
    in_time.block(vec![]);
}

/// A dispute of an auditor that found another outcome than the executors.
fn contradicted(
    polity: &Polity,
    order: &Signed<Job>,
    (executors, claimed): (&[PublicKey], protocol::OutcomeDigest),
    (auditor, found): (u8, protocol::OutcomeDigest),
) -> Dispute {
    let claimed: Vec<_> = executors.iter().map(|node| (number(node), claimed)).collect();
    let mut dispute = polity.disputed(order, 0, &claimed);
    dispute.audits = vec![polity.audit(auditor, order, 0, found)];
    dispute.drawn = Height(0);
    dispute
}

#[test]
fn an_auditor_can_dispute_a_final_task() {
    let (mut polity, order, audit, executors) = picked();
    let auditor = number(&audit.auditors[0]);
    let claimed = (&executors[..], fair(0));
    let dispute = contradicted(&polity, &order, claimed, (auditor, lie(0)));
    polity.block(vec![polity.file(auditor, dispute)]);
    let record = polity.ledger.dispute(&order.payload.id(), TaskIndex(0)).unwrap();
    assert!(record.after_final);
    assert_eq!(record.claims.len(), 3);
    polity.rule(&order, 0);
    assert!(polity.ledger.is_barred(&public(auditor - 100)), "the auditor lied");
    assert_eq!(polity.ledger.findings().len(), 1);
    assert_eq!(polity.ledger.audit_count(&order.payload.id()).audited, 0);
    assert!(polity.ledger.is_final(&order.payload.id(), TaskIndex(0)));
}

#[test]
fn an_audit_exposes_executors_that_agreed_on_a_lie() {
    let (mut polity, order) = polity();
    let nodes = polity.candidates(&order.payload.id(), 0, Height(0));
    let claimed = [(nodes[0], lie(0)), (nodes[1], lie(0))];
    let mut agreements = polity.agreement(&order, (0, Height(0)), &claimed, &[]);
    agreements.tasks[0].outcome = lie(0);
    polity.block(vec![agree(agreements)]);
    polity.block(vec![]);
    let audit = polity.ledger.pending_audits().next().unwrap().clone();
    assert_eq!(audit.outcome, lie(0));
    let auditor = number(&audit.auditors[0]);
    let executors = [public(nodes[0]), public(nodes[1])];
    let dispute = contradicted(&polity, &order, (&executors, lie(0)), (auditor, fair(0)));
    let tx = polity.file(auditor, dispute);
    polity.block(vec![tx]);
    polity.rule(&order, 0);
    for node in &nodes[..2] {
        assert!(polity.ledger.is_barred(&public(node - 100)));
    }
    assert!(!polity.ledger.is_barred(&public(auditor - 100)));
}

#[test]
fn only_drawn_auditors_can_claim_an_outcome() {
    let (mut polity, order, audit, executors) = picked();
    let claimed = (&executors[..], fair(0));
    let outsider = (101..=105)
        .find(|n| !audit.auditors.contains(&public(*n)) && !executors.contains(&public(*n)))
        .unwrap();
    let dispute = contradicted(&polity, &order, claimed, (outsider, lie(0)));
    let refused = polity.refusal(polity.file(outsider, dispute));
    assert_eq!(refused, Some(Refusal::NotAnAuditor(public(outsider))));
    let auditor = number(&audit.auditors[0]);
    let late = contradicted(&polity, &order, claimed, (auditor, lie(0)));
    let late = polity.file(auditor, late);
    assert_eq!(polity.refusal(late.clone()), None);
    polity.block_at(Time(audit.expires.0 + 1), vec![]);
    assert_eq!(polity.refusal(late), Some(Refusal::NotAnAuditor(public(auditor))));
}

#[test]
fn sanctioned_parties_do_not_audit() {
    let (mut polity, order) = polity();
    let nodes = polity.candidates(&order.payload.id(), 0, Height(0));
    let tx = agree(polity.agreed(&order, &[0]));
    let other = polity.order_with(|job| job.nonce = identity::Digest([9; 32]));
    let claimed: Vec<_> = nodes[2..].iter().map(|node| (*node, lie(0))).collect();
    let claimed = [&claimed[..], &[(nodes[0], fair(0))]].concat();
    polity.block(vec![polity.dispute(&other, 0, &claimed)]);
    polity.rule(&other, 0);
    assert_eq!(polity.ledger.sanctions().len(), 3);
    polity.block(vec![tx]);
    polity.block(vec![]);
    assert_eq!(polity.ledger.pending_audits().count(), 0, "no auditor is left");
}
