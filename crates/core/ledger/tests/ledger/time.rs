//! Block times after a validator's clock was ahead and is corrected.

use crate::fixture::{Polity, agree, key, public};
use ledger::{Error, Refusal};
use protocol::{InvitationKind, Time};

/// One month ahead.
const AHEAD: Time = Time(30 * 86_400_000);
/// The time after the clock is corrected.
const NOW: Time = Time(20_000);

#[test]
fn block_times_of_a_single_owner_follow_its_clock_back() {
    let mut polity = Polity::of_one_owner();
    let ahead = polity.order_with(|job| {
        (job.issued, job.expires) = (AHEAD, AHEAD.after_ms(60_000));
        job.verification = protocol::Verification { k: 1, n: 1 };
    });
    polity.block_at(AHEAD, vec![agree(polity.agreed(&ahead, &[0]))]);
    let order = polity.order(1, 1);
    let tx = agree(polity.agreed(&order, &[0]));
    assert!(matches!(polity.refusal(tx.clone()), Some(Refusal::Expired { .. })));
    let checked = polity.checked(tx.clone());
    assert_eq!(polity.ledger.check_tx(&checked, NOW), Ok(()));
    polity.block_at(NOW, vec![tx]);
    // The earlier job goes on, and no task becomes final twice.
    let again = agree(polity.agreed(&ahead, &[0]));
    assert!(matches!(polity.refusal(again), Some(Refusal::Final { .. })));
    polity.block(vec![agree(polity.agreed(&ahead, &[1]))]);
    polity.block(vec![polity.admission(InvitationKind::Machine, 1, 1, 102)]);
    assert_eq!(polity.ledger.roster().node(&public(102)).unwrap().owner, public(1));
}

#[test]
fn a_small_clock_difference_does_not_set_block_times_back() {
    let mut polity = Polity::of_one_owner();
    polity.block_at(NOW, Vec::new());
    let drift_ms = polity.ledger.params().clock_drift_ms;
    assert_eq!(polity.ledger.next_time(Time(NOW.0 - drift_ms)), NOW.after_ms(1));
    let back = Time(NOW.0 - drift_ms - 1);
    assert_eq!(polity.ledger.next_time(back), back);
}

#[test]
fn block_times_of_several_owners_never_decrease() {
    let mut polity = Polity::of_one_owner();
    polity.block(vec![polity.admission(InvitationKind::Owner, 1, 2, 102)]);
    polity.block_at(AHEAD, Vec::new());
    assert_eq!(polity.ledger.next_time(NOW), AHEAD.after_ms(1));
    let (mut block, _) = polity.ledger.propose(&key(101), NOW, []);
    block.header.time = NOW;
    assert!(matches!(polity.ledger.apply_final(&block), Err(Error::Time { .. })));
}
