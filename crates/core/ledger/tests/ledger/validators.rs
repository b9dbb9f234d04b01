//! Validators that change: votes, the hand-over, and the epochs that remain known.

use crate::{
    fixture::{Polity, key, public},
    rules::updated,
};
use identity::{PublicKey, Signed};
use ledger::{Effect, PastEpoch, Refusal};
use protocol::{
    HAND_OVER_BLOCKS, Height, Time, Tx, ValidatorChange, ValidatorsVote, validators_digest,
};

fn sorted(nodes: &[u8]) -> Vec<PublicKey> {
    let mut keys: Vec<_> = nodes.iter().map(|n| public(*n)).collect();
    keys.sort();
    keys
}

fn change(add: &[u8], remove: &[u8]) -> ValidatorChange {
    ValidatorChange { add: sorted(add), remove: sorted(remove) }
}

fn vote_at(polity: &Polity, by: u8, change: &ValidatorChange, issued: Time) -> Tx {
    let vote = ValidatorsVote { epoch: polity.ledger.epoch(), change: change.clone(), issued };
    Tx::Validators(Box::new(Signed::new(vote, polity.network(), &key(by))))
}

fn vote(polity: &Polity, by: u8, change: &ValidatorChange) -> Tx {
    vote_at(polity, by, change, polity.time())
}

/// Replaces validator 104 by node 105. Returns the last block of the old validators.
fn elect(polity: &mut Polity) -> Height {
    let change = change(&[105], &[104]);
    for by in [101, 102] {
        let vote = vote(polity, by, &change);
        assert_eq!(polity.block(vec![vote]), []);
    }
    let deciding = vote(polity, 103, &change);
    let effects = polity.block(vec![deciding]);
    let last = Height(polity.height().0 + HAND_OVER_BLOCKS);
    let validators = sorted(&[101, 102, 103, 105]);
    assert_eq!(effects, [Effect::ValidatorsElected { last, validators }]);
    last
}

#[test]
fn a_quorum_of_equal_votes_replaces_a_validator_some_blocks_later() {
    let mut polity = updated();
    let last = elect(&mut polity);
    let old = polity.ledger.validators().to_vec();
    let late = vote(&polity, 104, &change(&[], &[101]));
    assert_eq!(polity.refusal(late), Some(Refusal::HandOver(last)));
    while polity.height() < last {
        assert_eq!(polity.ledger.validators(), old);
        assert_eq!(polity.ledger.tip().next_validators, None);
        assert!(polity.ledger.needs_next_block(), "an idle chain would take minutes");
        polity.block(vec![]);
    }
    let new = sorted(&[101, 102, 103, 105]);
    assert_eq!(polity.ledger.tip().validators, validators_digest(&old));
    assert_eq!(polity.ledger.tip().next_validators, Some(validators_digest(&new)));
    assert_eq!(polity.ledger.past_epochs(), [PastEpoch { last, validators: old, recovery: None }]);
    assert_eq!((polity.ledger.epoch(), polity.ledger.validators()), (1, &*new));
    let by_former = polity.ledger.propose(&key(104), polity.time().after_ms(100), []).0;
    assert!(polity.ledger.apply_final(&by_former).is_err(), "104 proposes no more blocks");
    polity.block(vec![]);
    assert_eq!(polity.ledger.tip().validators, validators_digest(&new));
    assert_eq!(polity.ledger.tip().next_validators, None);
}

#[test]
fn votes_count_once_in_their_epoch_and_for_one_change() {
    let mut polity = updated();
    let (swap, less) = (change(&[105], &[104]), change(&[], &[104]));
    let early = vote(&polity, 101, &swap);
    polity.block(vec![early.clone()]);
    assert_eq!(polity.refusal(early.clone()), Some(Refusal::NothingNew));
    // Two proposals at once: validator 101 now supports the other one.
    let other = vote(&polity, 101, &less);
    polity.block(vec![other]);
    assert_eq!(polity.refusal(early.clone()), Some(Refusal::NothingNew), "a replayed vote");
    for by in [102, 103] {
        let vote = vote(&polity, by, &swap);
        assert_eq!(polity.block(vec![vote]), []);
    }
    assert_eq!(polity.ledger.next_validators(), None, "neither two nor one is a quorum");
    let by_outsider = vote(&polity, 105, &swap);
    assert_eq!(polity.refusal(by_outsider), Some(Refusal::NotAValidator(public(105))));
    let last = vote(&polity, 104, &swap);
    polity.block(vec![last]);
    while polity.ledger.epoch() == 0 {
        polity.block(vec![]);
    }
    let refused = Refusal::OtherEpoch { voted: 0, present: 1 };
    assert_eq!(polity.refusal(early), Some(refused));
}

#[test]
fn impossible_changes_are_refused_with_the_reason() {
    let polity = updated();
    let refusal = |add: &[u8], remove: &[u8]| {
        polity.refusal(vote(&polity, 101, &change(add, remove))).unwrap().to_string()
    };
    for (add, remove, reason) in [
        (&[][..], &[][..], "changes nothing"),
        (&[106], &[], "is not an admitted node"),
        (&[104], &[], "is a validator already"),
        (&[], &[105], "is not a validator"),
        (&[], &[101, 102, 103, 104], "0 validators would be left"),
    ] {
        assert!(refusal(add, remove).contains(reason), "{}", refusal(add, remove));
    }
    let polity = Polity::new();
    let too_early = polity.refusal(vote(&polity, 101, &change(&[105], &[])));
    assert_eq!(too_early, Some(Refusal::OlderRules(4)));
}
