//! Rules with a number: validators adopt newer ones together, and orders that need them wait.

use crate::fixture::{Polity, agree, key, public};
use identity::Signed;
use ledger::{Effect, Refusal};
use protocol::{
    ADOPTION_BLOCKS, Height, Job, Kind, RULES, RulesAdoption, RulesVote, TaskIndex, Time, Tx,
    Verification,
    draw::{Skip, SkipReason},
};

fn demonstration() -> Polity {
    Polity::with(|params| {
        params.demonstration = true;
        params.audit_per_mille = 1_000;
        params.auditors = 1;
    })
}

/// The votes of these nodes.
fn votes(polity: &Polity, nodes: &[u8], rules: u32, issued: Time) -> RulesAdoption {
    let vote = |n: &u8| Signed::new(RulesVote { rules, issued }, polity.network(), &key(*n));
    let mut votes: Vec<_> = nodes.iter().map(vote).collect();
    votes.sort_by_key(|vote| vote.by);
    RulesAdoption { votes }
}

fn adopt(votes: RulesAdoption) -> Tx {
    Tx::Rules(Box::new(votes))
}

fn trial(polity: &Polity) -> Signed<Job> {
    polity.order_with(|job| {
        job.kind = Kind::Trial;
        job.verification = Verification::SINGLE;
    })
}

fn place(order: &Signed<Job>) -> Tx {
    Tx::Order(Box::new(order.clone()))
}

/// A polity that follows the newest rules.
pub(crate) fn updated() -> Polity {
    let mut polity = demonstration();
    let all = votes(&polity, &[101, 102, 103], RULES, polity.time());
    polity.block(vec![adopt(all)]);
    (0..ADOPTION_BLOCKS).for_each(|_| drop(polity.block(vec![])));
    polity
}

#[test]
fn a_quorum_turns_new_rules_on_some_blocks_later() {
    let mut polity = demonstration();
    let order = trial(&polity);
    assert_eq!(polity.refusal(place(&order)), Some(Refusal::UnknownKind(Kind::Trial)));
    let all = votes(&polity, &[101, 102, 103], RULES, polity.time());
    let from = Height(1 + ADOPTION_BLOCKS);
    assert_eq!(
        polity.block(vec![adopt(all.clone())]),
        [Effect::RulesAdopted { rules: RULES, from }]
    );
    assert_eq!(polity.refusal(adopt(all)), Some(Refusal::NothingNew));
    while polity.height() < Height(from.0 - 1) {
        assert_eq!((polity.ledger.rules(), polity.ledger.next_rules()), (1, Some((RULES, from))));
        assert!(polity.ledger.needs_next_block(), "an idle chain would take hours");
        polity.block(vec![]);
    }
    polity.block(vec![place(&order)]);
    assert_eq!((polity.ledger.rules(), polity.ledger.next_rules()), (RULES, None));
}

#[test]
fn a_polity_of_one_machine_follows_new_rules_from_the_next_block_on() {
    let mut polity = Polity::of_one_machine();
    let vote = |polity: &Polity, rules| adopt(votes(polity, &[101], rules, polity.time()));
    let earlier = vote(&polity, 2);
    polity.block(vec![earlier]);
    let from = Height(1 + ADOPTION_BLOCKS);
    assert_eq!(polity.ledger.next_rules(), Some((2, from)), "released versions did so");
    let newest = vote(&polity, RULES);
    polity.block(vec![newest]);
    assert_eq!((polity.ledger.rules(), polity.ledger.rules_of_next_block()), (1, RULES));
    let order = polity.order_with(|job| {
        (job.kind, job.tasks, job.verification) = (Kind::Standing, 0, Verification::SINGLE);
    });
    let refusal = polity.refusal(place(&order));
    assert!(matches!(refusal, Some(Refusal::NotSealed(_))), "the kind is known: {refusal:?}");
    polity.block(vec![]);
    assert_eq!(polity.ledger.rules(), RULES);
}

#[test]
fn fewer_votes_other_nodes_old_votes_and_unknown_rules_are_refused() {
    let polity = demonstration();
    let now = polity.time();
    let refusal =
        |nodes: &[u8], rules, issued| polity.refusal(adopt(votes(&polity, nodes, rules, issued)));
    assert_eq!(refusal(&[101, 102], RULES, now), Some(Refusal::NoQuorum(RULES)));
    assert_eq!(refusal(&[101, 102, 105], RULES, now), Some(Refusal::NoQuorum(RULES)), "a follower");
    let next = RULES + 1;
    assert_eq!(refusal(&[101, 102, 103], next, now), Some(Refusal::NewerRules(next)));
    let late = now.after_ms(RulesVote::LIFETIME_MS + 1);
    let mut later = demonstration();
    later.block_at(late, vec![]);
    let old = later.refusal(adopt(votes(&later, &[101, 102, 103], RULES, now)));
    assert!(matches!(old, Some(Refusal::Expired { .. })), "{old:?}");
}

#[test]
fn votes_must_be_signed_different_and_for_the_same_rules() {
    let polity = demonstration();
    let good = votes(&polity, &[101, 102, 103], RULES, polity.time());
    assert!(good.check(polity.network()).is_ok());
    let mut twice = good.clone();
    twice.votes[1] = twice.votes[0].clone();
    let mut mixed = good.clone();
    mixed.votes[0].payload.rules = 1;
    let mut forged = good.clone();
    forged.votes[2].payload.issued = Time(7);
    for wrong in [twice, mixed, forged, RulesAdoption { votes: Vec::new() }] {
        assert!(wrong.check(polity.network()).is_err(), "{wrong:?}");
    }
}

#[test]
fn a_kind_decides_who_runs_it_and_that_nobody_audits_or_disputes_it() {
    let mut polity = updated();
    let order = trial(&polity);
    let id = order.payload.id();
    polity.block(vec![place(&order)]);
    polity.block(vec![]);
    let drawn = polity.height();
    let candidates = polity.candidates(&id, 0, drawn);
    // The home skips all that may not run the task.
    let agreed_by = |node: u8| {
        let agreements = polity.agreed_by(&order, &[0], |_| vec![public(node)]);
        let mut agreements = protocol::Agreements { drawn, ..agreements };
        let before = candidates.iter().take_while(|candidate| **candidate != node);
        let skip = |n: &u8| Skip { node: public(*n), reason: SkipReason::Unfit };
        agreements.tasks[0].skipped = before.map(skip).collect();
        agreements.tasks[0].skipped.sort();
        agree(agreements)
    };
    for stranger in [102, 103, 104, 105] {
        let refused = Refusal::NotEligible { task: TaskIndex(0), node: public(stranger) };
        assert_eq!(polity.refusal(agreed_by(stranger)), Some(refused));
    }
    let own = agreed_by(101);
    polity.block(vec![own]);
    polity.block(vec![]);
    assert!(polity.ledger.is_final(&id, TaskIndex(0)));
    assert_eq!(polity.ledger.pending_audits().count(), 0, "every task of a sweep is audited here");
}

#[test]
fn only_demonstrations_accept_the_trial_kind() {
    let mut polity = Polity::new();
    let all = votes(&polity, &[101, 102, 103], RULES, polity.time());
    polity.block(vec![adopt(all)]);
    (0..ADOPTION_BLOCKS).for_each(|_| drop(polity.block(vec![])));
    let order = trial(&polity);
    assert_eq!(polity.refusal(place(&order)), Some(Refusal::UnknownKind(Kind::Trial)));
}
