//! A draw stays valid for as long as its beacon, however often the roster changes.

use crate::fixture::{Polity, agree, fair, key, lie, numbered_key, public};
use identity::Signed;
use ledger::{Ledger, Refusal};
use protocol::{Height, InvitationKind, RULES, Removal, Time, Tx, draw::SkipReason};

/// Owner 5 adds a machine in one block, and removes it in the next.
fn churn(polity: &mut Polity) {
    let number = polity.height().0;
    polity.block(vec![polity.numbered_admission(5, number, None)]);
    let removal = Removal { node: numbered_key("node", number).public() };
    polity.block(vec![Tx::Remove(Signed::new(removal, polity.network(), &key(5)))]);
}

#[test]
fn agreements_and_disputes_outlast_a_thousand_changes() {
    for (rules, expected) in [(7, Some(Refusal::DrawTooOld(Height(0)))), (RULES, None)] {
        let mut polity = Polity::with(|params| params.rules = rules);
        let order = polity.order_with(|job| job.expires = Time(1_000_000));
        let agreement = agree(polity.agreed(&order, &[0]));
        let dispute = polity.dispute(&order, 1, &[(104, fair(1)), (105, lie(1))]);
        (0..513).for_each(|_| churn(&mut polity));
        assert_eq!(polity.refusal(agreement), expected);
        assert_eq!(polity.refusal(dispute), expected);
    }
}

#[test]
fn every_beacon_has_its_roster_also_after_a_checkpoint_and_older_ones_go() {
    let mut polity = Polity::with(|params| {
        (params.rules, params.draw_age_blocks, params.checkpoint_blocks) = (8, 1, 100);
    });
    let mut rosters = vec![polity.ledger.roster().clone()];
    for height in 1..=2_200 {
        let admission = (height % 70 == 0).then(|| polity.numbered_admission(5, height, None));
        polity.block(admission.into_iter().collect());
        rosters.push(polity.ledger.roster().clone());
    }
    let (checkpoint, header) = (polity.ledger.checkpoint().unwrap(), polity.ledger.tip().clone());
    for ledger in [Ledger::from_checkpoint(&checkpoint, header).unwrap(), polity.ledger] {
        assert_eq!((ledger.beacon_at(Height(1_023)), ledger.roster_at(Height(900))), (None, None));
        for (height, roster) in (0..).zip(&rosters).skip(1_024) {
            assert_eq!(ledger.roster_at(Height(height)).as_ref(), Some(roster), "{height}");
        }
    }
}

#[test]
fn competing_proposals_keep_their_own_rosters() {
    let Polity { genesis, ledger } = Polity::with(|params| params.rules = RULES);
    for node in [106, 107] {
        let mut fork = Polity { genesis: genesis.clone(), ledger: ledger.clone() };
        let admit = |node| fork.admission(InvitationKind::Machine, 5, 5, node);
        fork.block(vec![admit(node), admit(108)]);
        churn(&mut fork);
        assert!(fork.ledger.roster_at(Height(1)).unwrap().node(&public(node)).is_some());
    }
}

#[test]
fn a_candidate_may_be_skipped_for_a_sanction_that_began_and_ended_after_the_draw() {
    let mut polity = Polity::with(|params| params.rules = RULES);
    let order = polity.order(2, 3);
    let drawn = polity.candidates(&order.payload.id(), 0, Height(0));
    let (outcomes, skipped) = ([drawn[1], drawn[2]].map(|node| (node, fair(0))), drawn[0]);
    let skips = [(skipped, SkipReason::Sanctioned)];
    let tx = agree(polity.agreement(&order, (0, Height(0)), &outcomes, &skips));
    polity.refute(&order, 1, drawn[4]);
    assert_eq!(polity.refusal(tx.clone()), Some(Refusal::NotSanctioned(public(skipped))));
    polity.block(vec![polity.expose(101, skipped, &order, 2)]);
    polity.block_at(polity.time().after_ms(10_000), vec![]);
    assert_eq!(polity.refusal(tx), None);
}
