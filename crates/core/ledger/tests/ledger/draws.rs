//! An old draw stays valid, but not for executors that have been excluded since.

use crate::fixture::{Polity, agree, fair, key, lie, public};
use identity::Signed;
use ledger::{Ledger, Refusal};
use protocol::{
    ExpulsionVote, Height, InvitationKind, Placement, RULES, Removal, RulesAdoption, RulesVote,
    Time, Tx, Verification,
};

const DAY_MS: u64 = 86_400_000;

/// An agreement of all five founders, drawn with block 0.
fn agreement_of_all(polity: &Polity, submitter: u8) -> Tx {
    let order = polity.order_with(|job| {
        job.verification = Verification { k: 5, n: 5 };
        job.issued = polity.time();
        job.expires = polity.time().after_ms(DAY_MS);
    });
    let order = Signed::new(order.payload, polity.network(), &key(submitter));
    agree(polity.agreed_at(&order, &[0], Height(0)))
}

/// Rules, and their answer to a result of node 105 after its exclusion.
fn refusals_by_rules() -> [(u32, Option<Refusal>); 2] {
    [(8, None), (RULES, Some(Refusal::Excluded(public(105))))]
}

fn grow_to(polity: &mut Polity, height: u64) {
    while polity.height().0 < height {
        let now = polity.time().after_ms(1);
        polity.ledger = polity.ledger.draft_with_state(&key(101), now, &[]).2;
    }
}

fn with_few_beacons(rules: u32) -> Polity {
    Polity::with(|params| {
        params.rules = rules;
        params.draw_age_blocks = 1;
        params.checkpoint_blocks = 100;
    })
}

#[test]
fn an_old_beacon_does_not_undo_the_sanction_of_a_party() {
    for (rules, expected) in refusals_by_rules() {
        let mut polity = Polity::with(|params| params.rules = rules);
        polity.block(vec![polity.admission(InvitationKind::Owner, 5, 6, 106)]);
        polity.block(vec![polity.expose(101, 106, &polity.order(2, 3), 0)]);
        let tx = agreement_of_all(&polity, 1);
        assert_eq!(polity.refusal(tx.clone()), expected);
        polity.block_at(polity.ledger.sanctions()[0].until, vec![]);
        assert_eq!(polity.refusal(tx), None);
    }
}

#[test]
fn only_its_own_sanction_bars_the_owner_of_a_validator() {
    for rules in [8, RULES] {
        let mut polity = Polity::with(|params| params.rules = rules);
        polity.block(vec![polity.admission(InvitationKind::Owner, 4, 6, 106)]);
        polity.block(vec![polity.admission(InvitationKind::Owner, 4, 7, 107)]);
        let order = polity.order(2, 3);
        polity.block(vec![polity.expose(101, 106, &order, 0)]);
        let before = polity.height();
        assert_eq!(polity.refusal(agreement_of_all(&polity, 1)), None);
        assert_eq!(polity.ledger.roster().node_barred_until(&public(104)).is_some(), rules == 8);

        polity.block(vec![polity.expose(101, 104, &order, 0)]);
        let drawn_at = |height| {
            let candidates = polity.candidates(&order.payload.id(), 0, height);
            [104, 106, 107].map(|node| candidates.contains(&node))
        };
        assert_eq!(drawn_at(before), [rules == RULES, false, false]);
        assert_eq!(drawn_at(polity.height()), [false; 3]);
    }
}

#[test]
fn an_old_beacon_does_not_undo_an_expulsion() {
    for (rules, expected) in refusals_by_rules() {
        let mut polity = Polity::with(|params| params.rules = rules);
        let tx = agreement_of_all(&polity, 1);
        for by in 101..=103 {
            let vote = ExpulsionVote { owner: public(5), issued: polity.time() };
            polity.block(vec![Tx::Expel(Signed::new(vote, polity.network(), &key(by)))]);
        }
        assert_eq!(polity.refusal(tx), expected);
    }
}

#[test]
fn a_removed_node_delivers_only_its_last_results_to_other_owners() {
    for (rules, expected) in refusals_by_rules() {
        let mut polity = Polity::with(|params| params.rules = rules);
        let earlier = agreement_of_all(&polity, 1);
        let own = agreement_of_all(&polity, 5);
        let removal = Signed::new(Removal { node: public(105) }, polity.network(), &key(5));
        polity.block(vec![Tx::Remove(removal)]);
        polity.block(vec![]);
        assert_eq!(polity.refusal(earlier.clone()), None);
        assert_eq!(polity.refusal(agreement_of_all(&polity, 1)), expected);
        polity.block_at(polity.time().after_ms(600_000), vec![]);
        assert_eq!(polity.refusal(earlier), expected);
        assert_eq!(polity.refusal(own), None);
    }
}

#[test]
fn draws_outlast_their_blocks_until_their_jobs_expire() {
    for rules in [8, RULES] {
        let mut polity = with_few_beacons(rules);
        let fast = polity.order(2, 3);
        let sealed = polity.order_with(|job| job.placement = Placement::Sealed);
        polity.block(vec![Tx::Order(Box::new(sealed.clone()))]);
        grow_to(&mut polity, 9);
        let mut agreements = vec![polity.agreed_at(&sealed, &[0], Height(2))];
        polity.block(vec![polity.admission(InvitationKind::Machine, 5, 5, 106)]);
        let dispute = polity.dispute(&fast, 1, &[(104, fair(1)), (105, lie(1))]);
        for height in [20, 300] {
            grow_to(&mut polity, height);
            let (drawn, _) = polity.ledger.next_draw();
            assert_eq!(polity.ledger.roster_at(drawn).as_ref(), Some(polity.ledger.roster()));
            agreements.push(polity.agreed_at(&fast, &[0], drawn));
        }
        polity.block(vec![polity.admission(InvitationKind::Machine, 5, 5, 107)]);
        grow_to(&mut polity, 3_100);
        let checkpoint = polity.ledger.checkpoint().unwrap();
        polity.ledger = Ledger::from_checkpoint(&checkpoint, polity.ledger.tip().clone()).unwrap();
        let expected = |drawn| (rules == 8).then_some(Refusal::DrawTooOld(drawn));
        for agreement in agreements {
            assert_eq!(expected(agreement.drawn), polity.refusal(agree(agreement)));
        }
        assert_eq!(polity.refusal(dispute), expected(Height(10)));

        let kept =
            |ledger: &Ledger| (0..2_048).filter_map(|at| ledger.beacon_at(Height(at))).count();
        assert_eq!(kept(&polity.ledger), if rules == 8 { 0 } else { 11 });
        let before = polity.ledger.clone();
        polity.block_at(Time(27 * DAY_MS), vec![]);
        assert_eq!(kept(&polity.ledger), if rules == 8 { 0 } else { 11 }, "for jobs in segments");
        polity.ledger = before;
        polity.block_at(Time(29 * DAY_MS), vec![]);
        assert_eq!(kept(&polity.ledger), 0);
        assert_eq!(polity.ledger.roster_at(Height(10)), None);
    }
}

#[test]
fn a_draw_from_before_the_new_rules_lasts_too() {
    let mut polity = with_few_beacons(8);
    grow_to(&mut polity, 7);
    let tx = agree(polity.agreed(&polity.order(2, 3), &[0]));
    let vote = RulesVote { rules: RULES, issued: polity.time() };
    let mut votes = [101, 102, 103].map(|by| Signed::new(vote, polity.network(), &key(by)));
    votes.sort_by_key(|vote| vote.by);
    polity.block(vec![Tx::Rules(Box::new(RulesAdoption { votes: votes.into() }))]);
    grow_to(&mut polity, 2_100);
    assert_eq!(polity.refusal(tx), None);
}

#[test]
fn a_job_can_be_drawn_with_a_block_that_is_weeks_old() {
    let mut polity = with_few_beacons(RULES);
    let now = Time(30 * DAY_MS);
    let order = polity.order_with(|job| {
        job.issued = now;
        job.expires = now.after_ms(DAY_MS);
    });
    let tx = agree(polity.agreed_at(&order, &[0], polity.ledger.next_draw().0));
    polity.block_at(now, vec![tx]);
}

#[test]
fn a_draw_that_was_fair_is_checked_again_with_another_beacon_or_roster() {
    let mut polity = Polity::new();
    let now = polity.time().after_ms(100);
    let admission = polity.checked(polity.admission(InvitationKind::Machine, 2, 2, 106));
    let other_beacon = polity.ledger.draft_with_state(&key(102), now, &[]).2;
    let other_roster = polity.ledger.draft_with_state(&key(101), now, [&admission]).2;
    polity.block(vec![]);
    assert_eq!(other_roster.tip().beacon, polity.ledger.tip().beacon);
    let order = polity.order_with(|job| job.tasks = 40);
    let tx = polity.checked(agree(polity.agreed(&order, &Vec::from_iter(0..40))));
    for fork in [other_beacon, other_roster] {
        assert_eq!(polity.ledger.check_tx(&tx, now), Ok(()));
        assert!(matches!(fork.check_tx(&tx, now), Err(Refusal::Unfair(_))));
    }
}
