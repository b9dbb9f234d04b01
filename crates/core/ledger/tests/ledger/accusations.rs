//! Accusations: a valid one counts against the accused at once, any other against its author.

use crate::fixture::{Polity, public};
use ledger::{Effect, Refusal};
use protocol::{
    ACCUSED_JOB_RULES, Cause, Checkpoints, InvitationKind, Kind, Right, SEGMENT_RULES, Time,
};

#[test]
fn nobody_is_sanctioned_for_a_job_whose_outcomes_are_never_compared() {
    let mut polity = Polity::with(|params| params.rules = ACCUSED_JOB_RULES);
    let sweep = polity.order(2, 3);
    for kind in [Kind::Box, Kind::Linux, Kind::Trial, Kind::Service, Kind::Fleet] {
        let mut order = sweep.clone();
        order.payload.kind = kind;
        let id = order.payload.id();
        for (found, _) in polity.contradictions(104, &order).into_iter().take(3) {
            let hidden = polity.accuse(102, 104, found.clone());
            assert_eq!(polity.refusal(hidden), Some(Refusal::JobNotShown(id)));
            let showing = |order| polity.refusal(polity.accuse_in(order, 102, 104, found.clone()));
            assert_eq!(showing(&order), Some(Refusal::NotCompared(id)));
            assert_eq!(showing(&sweep), Some(Refusal::JobNotShown(id)));
        }
    }
    polity.block(vec![polity.accuse_in(&sweep, 102, 104, polity.commits(104, &sweep, 0))]);
    polity.block(vec![polity.accuse(102, 103, polity.votes(103, 300, [1, 2]))]);
    assert!(polity.ledger.is_barred(&public(4)) && polity.ledger.is_barred(&public(3)));
}

#[test]
fn earlier_rules_take_no_accusation_that_shows_its_job() {
    let polity = Polity::with(|params| params.rules = ACCUSED_JOB_RULES - 1);
    let order = polity.order(2, 3);
    let found = polity.commits(104, &order, 0);
    let showing = polity.accuse_in(&order, 102, 104, found.clone());
    assert_eq!(polity.refusal(showing), Some(Refusal::OlderRules(ACCUSED_JOB_RULES)));
    assert_eq!(polity.refusal(polity.accuse(102, 104, found)), None);
}

#[test]
fn earlier_rules_take_no_accusation_that_shows_a_job_in_segments() {
    let refusal = |rules: u32| {
        let polity = Polity::with(|params| params.rules = rules);
        let mut order = polity.order(2, 3);
        order.payload.terms.checkpoints = Some(Checkpoints::new(2, None));
        polity.refusal(polity.accuse_in(&order, 102, 104, polity.commits(104, &order, 0)))
    };
    assert_eq!(refusal(SEGMENT_RULES - 1), Some(Refusal::OlderRules(SEGMENT_RULES)));
    assert_eq!(refusal(SEGMENT_RULES), None);
}

#[test]
fn each_kind_of_contradiction_is_sanctioned_at_once() {
    let kinds = {
        let polity = Polity::new();
        polity.contradictions(104, &polity.order(2, 3)).len()
    };
    for kind in 0..kinds {
        let mut polity = Polity::new();
        let order = polity.order(2, 3);
        let (contradiction, cause) = polity.contradictions(104, &order).remove(kind);
        let tx = polity.accuse(102, 104, contradiction);
        let effects = polity.block(vec![tx.clone()]);
        let [Effect::Found(finding), Effect::Sanctioned(sanction), Effect::RosterChanged { .. }] =
            &effects[..]
        else {
            panic!("{effects:?}")
        };
        assert_eq!((finding.node, finding.owner), (public(104), public(4)));
        assert_eq!((&finding.cause, finding.tx), (&cause, tx.digest()));
        assert_eq!((sanction.right, sanction.owner), (Right::Execute, public(4)));
        assert!(polity.ledger.is_barred(&public(4)));
        assert_eq!(polity.refusal(tx), Some(Refusal::NothingNew));
    }
}

#[test]
fn a_contradiction_counts_once_even_if_several_nodes_report_it() {
    let mut polity = Polity::new();
    polity.block(vec![polity.accuse(102, 104, polity.votes(104, 300, [1, 2]))]);
    for (by, payloads) in [(103, [1, 2]), (102, [2, 1]), (105, [2, 3])] {
        let again = polity.accuse_at(Time(1_001), by, 104, polity.votes(104, 300, payloads));
        assert_eq!(polity.refusal(again), Some(Refusal::NothingNew), "{by} {payloads:?}");
    }
    let other = polity.accuse(102, 104, polity.votes(104, 301, [1, 2]));
    let effects = polity.block(vec![other]);
    assert!(
        matches!(&effects[..], [Effect::Found(_)]),
        "a contradiction in another view is another finding"
    );
    assert_eq!(polity.ledger.sanctions().len(), 1);
}

#[test]
fn the_number_of_findings_of_one_node_is_limited() {
    let mut polity = Polity::new();
    for view in 0..16 {
        polity.block(vec![polity.accuse(102, 104, polity.votes(104, 300 + view, [1, 2]))]);
    }
    let further = polity.accuse(102, 104, polity.votes(104, 400, [1, 2]));
    assert_eq!(polity.refusal(further), Some(Refusal::NothingNew));
    let of_another = polity.accuse(102, 103, polity.votes(103, 400, [1, 2]));
    assert_eq!(polity.refusal(of_another), None);
    assert_eq!(polity.ledger.findings().len(), 16);
}

#[test]
fn an_unfounded_accusation_counts_against_its_author() {
    let mut polity = Polity::new();
    let order = polity.order(2, 3);
    let slander = polity.unfounded_accusation(102, 104, &order, 0);
    let effects = polity.block(vec![slander.clone()]);
    let (by, against, height) = (public(102), public(104), polity.height());
    assert_eq!(effects, [Effect::Unfounded { by, against, height }]);
    assert_eq!(polity.ledger.failures(&public(2)), 1);
    assert!(!polity.ledger.is_barred(&public(4)));
    assert_eq!(
        polity.refusal(slander),
        Some(Refusal::NothingNew),
        "the accusation cannot be repeated"
    );
    let same = polity.accuse(102, 102, polity.commits(104, &order, 0));
    assert_eq!(polity.refusal(same), None, "a different accusation is accepted");
}

#[test]
fn three_unfounded_accusations_cost_the_right_to_accuse() {
    let mut polity = Polity::new();
    let order = polity.order(2, 3);
    for task in 0..3 {
        let slander = polity.unfounded_accusation(102, 104, &order, task);
        let effects = polity.block(vec![slander]);
        assert!(matches!(effects[0], Effect::Unfounded { .. }));
        assert_eq!(effects.len(), if task == 2 { 3 } else { 1 }, "{effects:?}");
    }
    assert!(!polity.ledger.may_dispute(&public(2)) && !polity.ledger.is_barred(&public(2)));
    let [sanction] = polity.ledger.sanctions() else { panic!("one") };
    assert_eq!(sanction.finding.cause, Cause::Unfounded { failed: 3 });
    let (owner, until) = (public(2), sanction.until);
    let right = polity.accuse(102, 104, polity.commits(104, &order, 0));
    assert_eq!(polity.refusal(right), Some(Refusal::Barred { owner, until }));
    let by_another = polity.accuse(103, 104, polity.commits(104, &order, 0));
    assert_eq!(polity.refusal(by_another), None);
    let effects = polity.block_at(until, vec![]);
    let height = polity.height();
    assert_eq!(effects, [Effect::Released { owner, right: Right::Dispute, height }]);
    assert_eq!(polity.ledger.failures(&owner), 0);
}

#[test]
fn failed_disputes_and_accusations_count_together_until_one_succeeds() {
    let mut polity = Polity::new();
    let order = polity.order(2, 3);
    polity.block(vec![polity.unfounded_accusation(101, 104, &order, 0)]);
    polity.block(vec![polity.dispute(
        &order,
        0,
        &[(103, crate::fixture::fair(0)), (104, crate::fixture::lie(0))],
    )]);
    polity.leave_undecided(&order, 0);
    assert_eq!(polity.ledger.failures(&public(1)), 2);
    polity.block(vec![polity.accuse(101, 105, polity.commits(105, &order, 1))]);
    assert_eq!(polity.ledger.failures(&public(1)), 0);
}

#[test]
fn failures_of_all_nodes_of_an_owner_count_together() {
    let mut polity = Polity::new();
    let order = polity.order(2, 3);
    polity.block(vec![polity.admission(InvitationKind::Machine, 2, 2, 106)]);
    let txs = vec![
        polity.unfounded_accusation(102, 104, &order, 0),
        polity.unfounded_accusation(106, 104, &order, 0),
        polity.unfounded_accusation(106, 104, &order, 1),
    ];
    polity.block(txs);
    assert!(!polity.ledger.may_dispute(&public(2)));
}

#[test]
fn unknown_nodes_can_neither_accuse_nor_be_accused() {
    let polity = Polity::new();
    let order = polity.order(2, 3);
    let by = polity.accuse(110, 104, polity.commits(104, &order, 0));
    assert_eq!(polity.refusal(by), Some(Refusal::NotANode(public(110))));
    let against = polity.accuse(102, 110, polity.commits(110, &order, 0));
    assert_eq!(polity.refusal(against), Some(Refusal::NotANode(public(110))));
}

#[test]
fn a_node_may_accuse_itself() {
    let mut polity = Polity::new();
    let order = polity.order(2, 3);
    polity.block(vec![polity.accuse(104, 104, polity.commits(104, &order, 0))]);
    assert!(polity.ledger.is_barred(&public(4)));
}

#[test]
fn an_accusation_must_be_recent() {
    let mut polity = Polity::with(|params| params.job_lifetime_ms = 20_000);
    let order = polity.order(2, 3);
    polity.block_at(Time(50_000), vec![]);
    // The check is for a block of time 50,001.
    let at = |issued| {
        let proof = polity.commits(104, &order, 0);
        polity.refusal(polity.accuse_at(Time(issued), 102, 104, proof))
    };
    assert_eq!(at(30_001), None);
    assert!(matches!(at(30_000), Some(Refusal::Expired { .. })));
    assert_eq!(at(60_001), None);
    assert!(matches!(at(60_002), Some(Refusal::Early { .. })));
}

#[test]
fn an_accusation_after_a_long_pause_waits_for_the_next_block() {
    let mut polity = Polity::new();
    let order = polity.order(2, 3);
    let now = polity.time().after_ms(polity.ledger.params().heartbeat_ms - 1);
    let tx = polity.accuse_at(now, 102, 104, polity.commits(104, &order, 0));
    let refused = polity.refusal(tx.clone()).unwrap();
    assert!(matches!(refused, Refusal::Early { .. }) && refused.is_temporary(), "{refused}");
    polity.block_at(now, vec![tx]);
    assert!(polity.ledger.is_barred(&public(4)));
}

#[test]
fn a_failed_accusation_is_kept_until_it_expires() {
    let mut polity = Polity::with(|params| params.job_lifetime_ms = 20_000);
    let order = polity.order_with(|job| job.expires = Time(15_000));
    let slander = polity.unfounded_accusation(102, 104, &order, 0);
    polity.block(vec![slander.clone()]);
    polity.block_at(Time(20_999), vec![]);
    assert_eq!(polity.refusal(slander.clone()), Some(Refusal::NothingNew));
    polity.block_at(Time(21_000), vec![]);
    assert!(matches!(polity.refusal(slander), Some(Refusal::Expired { .. })));
}

#[test]
fn only_validators_can_be_accused_of_double_votes_and_rulings() {
    let mut polity = Polity::new();
    let order = polity.order(2, 3);
    for (n, (contradiction, cause)) in polity.contradictions(105, &order).into_iter().enumerate() {
        let of_validators = matches!(cause, Cause::Votes { .. } | Cause::Verdicts { .. });
        let effects = polity.block(vec![polity.accuse(102, 105, contradiction)]);
        let unfounded = matches!(effects[0], Effect::Unfounded { .. });
        assert_eq!(unfounded, of_validators, "{n}: {cause:?}");
    }
    assert_eq!(polity.ledger.findings().len(), 3);
    assert_eq!(polity.ledger.failures(&public(2)), 2);
}

#[test]
fn a_sanctioned_validator_still_votes() {
    let mut polity = Polity::new();
    polity.block(vec![polity.accuse(102, 104, polity.votes(104, 300, [1, 2]))]);
    assert!(polity.ledger.validators().contains(&public(104)));
    let order = polity.order(2, 3);
    polity.block(vec![polity.dispute(
        &order,
        0,
        &[(103, crate::fixture::fair(0)), (105, crate::fixture::lie(0))],
    )]);
    let ruling = polity.verdict(104, &order, &[(0, Some(crate::fixture::fair(0)))]);
    assert_eq!(polity.refusal(ruling), None);
}
