//! Authors that avoid disputes, and members that abuse them.

use crate::fixture::{Polity, agree, fair, lie, public};
use identity::Signed;
use ledger::{DisputeRecord, Quota, Refusal};
use protocol::{Dispute, InvitationKind, Job, Placement, TaskIndex, Tx, VERDICT_RULES};

const BOTH_RULES: [(u32, bool); 2] = [(VERDICT_RULES - 1, false), (VERDICT_RULES, true)];

fn under(rules: u32) -> Polity {
    Polity::with(|params| params.rules = rules)
}

fn filed_by(polity: &Polity, node: u8, order: &Signed<Job>, task: u32) -> Tx {
    polity.file(node, polity.disputed(order, task, &[(104, fair(task)), (105, lie(task))]))
}

#[test]
fn a_high_fuel_limit_does_not_protect_a_final_task() {
    for (rules, is_mended) in BOTH_RULES {
        let mut polity = under(rules);
        let order = polity.order_with(|job| job.limits.fuel += 1);
        let refusal = polity.refusal(filed_by(&polity, 101, &order, 0));
        assert!(matches!(refusal, Some(Refusal::Fuel { .. })), "{refusal:?}");
        polity.block(vec![agree(polity.agreed(&order, &[0]))]);
        assert_eq!(polity.refusal(filed_by(&polity, 105, &order, 0)).is_none(), is_mended);
    }
}

#[test]
fn a_final_task_can_be_disputed_for_a_while_after_its_order_expired() {
    for (rules, is_mended) in BOTH_RULES {
        let mut polity = under(rules);
        let order = polity.order_with(|job| job.placement = Placement::Sealed);
        let expires = order.payload.expires;
        polity.block(vec![Tx::Order(Box::new(order.clone()))]);
        polity.block(vec![]);
        let [first, second, never_final] =
            [0, 1, 2].map(|task| filed_by(&polity, 101, &order, task));
        polity.block_at(expires, vec![agree(polity.agreed(&order, &[0, 1]))]);
        polity.block(vec![]);
        assert!(matches!(polity.refusal(never_final), Some(Refusal::Expired { .. })));
        assert_eq!(polity.refusal(first.clone()).is_none(), is_mended);
        if is_mended {
            polity.block(vec![first.clone()]);
            polity.rule(&order, 0);
            polity.block(vec![]);
            assert!(polity.ledger.is_barred(&public(5)));
            assert_eq!(polity.refusal(first), Some(Refusal::NothingNew));
        }
        polity.block_at(expires.after_ms(polity.ledger.params().verdict_ms + 1), vec![]);
        assert!(matches!(polity.refusal(second), Some(Refusal::Expired { .. })));
        assert_eq!(polity.ledger.disputes().count(), 0);
    }
}

#[test]
fn only_its_home_can_hold_up_a_task() {
    for (rules, is_mended) in BOTH_RULES {
        let polity = under(rules);
        let order = polity.order(2, 3);
        let expected = is_mended.then_some(Refusal::NotFinal(TaskIndex(0)));
        assert_eq!(polity.refusal(filed_by(&polity, 105, &order, 0)), expected);
        assert_eq!(polity.refusal(filed_by(&polity, 101, &order, 0)), None);
    }
}

#[test]
fn a_witness_disputes_a_final_task_with_its_own_finding() {
    for (rules, is_mended) in BOTH_RULES {
        let mut polity = under(rules);
        let order = polity.order(2, 3);
        let audits = vec![polity.audit(102, &order, 0, lie(0))];
        let dispute = Dispute { audits, ..polity.disputed(&order, 0, &[(104, fair(0))]) };
        let refused = Some(Refusal::NotAnAuditor(public(102)));
        assert_eq!(polity.refusal(polity.file(102, dispute.clone())), refused);
        polity.block(vec![agree(polity.agreed(&order, &[0]))]);
        assert_eq!(polity.refusal(polity.file(103, dispute.clone())), refused);
        assert_eq!(polity.refusal(polity.file(102, dispute)).is_none(), is_mended);
    }
}

#[test]
fn an_undecided_dispute_about_a_foreign_order_costs_nothing_and_destroys_nothing() {
    for (rules, is_mended) in BOTH_RULES {
        let mut polity = under(rules);
        let order = polity.order(2, 3);
        polity.block(vec![agree(polity.agreed(&order, &[0, 1, 2]))]);
        for task in 0..3 {
            polity.block(vec![filed_by(&polity, 105, &order, task)]);
            polity.leave_undecided(&order, task);
            assert!(polity.ledger.is_final(&order.payload.id(), TaskIndex(task)));
        }
        assert_eq!(polity.ledger.may_dispute(&public(5)), is_mended);
        assert_eq!(polity.ledger.quota_left(&public(5), &public(5), Quota::Unfinished), 3);
    }
}

#[test]
fn a_filer_pays_for_its_own_unfinished_tasks_without_a_sanction() {
    for (rules, is_mended) in BOTH_RULES {
        let mut polity = under(rules);
        let order = polity.order(2, 3);
        polity.block((0..5).map(|task| filed_by(&polity, 101, &order, task)).collect());
        for task in 0..3 {
            polity.leave_undecided(&order, task);
        }
        polity.block(vec![]);
        assert_eq!(polity.ledger.sanctions().is_empty(), is_mended);
        assert_eq!(polity.ledger.disputes().any(DisputeRecord::is_open), !is_mended);
        if is_mended {
            // One at a time is still possible.
            polity.block(vec![filed_by(&polity, 101, &order, 6)]);
        }
        let refusal = polity.refusal(filed_by(&polity, 101, &order, 5)).unwrap();
        assert_eq!(refusal == Refusal::Unfinished(public(1)), is_mended);
        assert!(!refusal.is_temporary(), "the home must not wait");
    }
}

#[test]
fn a_task_that_no_honest_validator_began_costs_nothing() {
    let mut polity = under(VERDICT_RULES);
    let order = polity.order(2, 3);
    polity
        .block(vec![filed_by(&polity, 101, &order, 0), polity.verdict(104, &order, &[(0, None)])]);
    polity.block_at(polity.time().after_ms(5_001), vec![]);
    assert!(!polity.ledger.disputes().any(DisputeRecord::is_open));
    assert_eq!(polity.ledger.quota_left(&public(1), &public(1), Quota::Unfinished), 3);
}

#[test]
fn a_deadline_leaves_time_for_the_turns_of_other_parties() {
    for (rules, is_mended) in BOTH_RULES {
        let mut polity = under(rules);
        let order = polity.order(2, 3);
        polity.block(vec![agree(polity.agreed(&order, &[0]))]);
        polity.block(vec![filed_by(&polity, 105, &order, 0), filed_by(&polity, 101, &order, 1)]);
        let deadline = polity.ledger.dispute(&order.payload.id(), TaskIndex(1)).unwrap().deadline;
        let others_ms = if is_mended { 2 * 1_666 } else { 625 };
        assert_eq!(deadline.since_ms(polity.time()), 5_000 + others_ms);
    }
}

#[test]
fn a_dispute_leaves_half_of_an_orders_time_to_the_majority() {
    for (rules, is_mended) in BOTH_RULES {
        let mut polity = under(rules);
        let now = polity.time().after_ms(100);
        let order = polity.order_with(|job| job.expires = now.after_ms(4_000));
        polity.block_at(now, vec![filed_by(&polity, 101, &order, 0)]);
        polity.block_at(now.after_ms(2_001), vec![]);
        assert_eq!(polity.ledger.disputes().any(DisputeRecord::is_open), !is_mended);
    }
}

#[test]
fn an_undecided_dispute_does_not_protect_a_final_task() {
    for (rules, is_mended) in BOTH_RULES {
        let mut polity = under(rules);
        let order = polity.order(2, 3);
        let undecided = Some(Refusal::Undecided { job: order.payload.id(), task: TaskIndex(0) });
        polity.block(vec![agree(polity.agreed(&order, &[0]))]);
        polity.block(vec![filed_by(&polity, 105, &order, 0)]);
        polity.leave_undecided(&order, 0);
        if !is_mended {
            assert_eq!(polity.refusal(filed_by(&polity, 102, &order, 0)), undecided);
            continue;
        }
        polity.block(vec![filed_by(&polity, 102, &order, 0)]);
        let replayed = polity.verdict(101, &order, &[(0, None)]);
        assert_eq!(polity.refusal(replayed), Some(Refusal::NothingNew));
        polity.block_at(polity.time().after_ms(5_001), vec![]);
        for node in [105, 102] {
            assert_eq!(polity.refusal(filed_by(&polity, node, &order, 0)), undecided);
        }
        polity.block(vec![filed_by(&polity, 103, &order, 0)]);
        polity.rule(&order, 0);
        assert!(polity.ledger.is_barred(&public(5)));
    }
}

#[test]
fn invitees_and_temporary_nodes_spend_nothing_of_their_sponsor() {
    for (kind, owner) in [(InvitationKind::Owner, 6), (InvitationKind::Temporary, 1)] {
        let mut polity = Polity::with(|params| {
            params.rules = VERDICT_RULES;
            params.open_disputes = 1;
        });
        let order = polity.order(2, 3);
        polity.block(vec![agree(polity.agreed(&order, &[0]))]);
        polity.block(vec![polity.admission(kind, 1, owner, 106)]);
        polity.block(vec![filed_by(&polity, 106, &order, 0), filed_by(&polity, 101, &order, 1)]);
        let ledger = &polity.ledger;
        let queues: Vec<_> = ledger.disputes().map(|open| ledger.account_of_filer(open)).collect();
        assert_ne!(queues[0], queues[1]);
        polity.leave_undecided(&order, 0);
        let filer = public(owner);
        assert_eq!(polity.ledger.quota_left(&filer, &filer, Quota::Unfinished), 3);
    }
}
