//! Owner 1 changes its keys. Its later keys have the numbers from 11 on, its recovery keys those
//! from 21 on, and the keys of a thief those from 61 on.

use crate::fixture::{Polity, agree, fair, key, lie, public};
use identity::{Digest, SecretKey, Signed};
use ledger::{CheckedTx, Refusal};
use protocol::{
    Invitation, InvitationKind, Job, KeyChange,
    KeyPurpose::{self, Recovery, Revocation, Rotation},
    RULES, Removal, Time, Tx,
};

fn polity() -> Polity {
    Polity::with(|params| params.rules = RULES)
}

impl Polity {
    fn key_change(&self, by: u8, purpose: KeyPurpose, new: u8) -> Tx {
        Tx::Key(Box::new(KeyChange::sign(public(1), purpose, &key(new), self.network(), &key(by))))
    }

    /// A scheduled rotation that keeps the invitations of these admissions.
    fn scheduled(&self, by: u8, new: u8, kept: &[&Tx]) -> Tx {
        let digest = |tx: &&Tx| match tx {
            Tx::Admit(admission) => Invitation::digest(&admission.payload.invitation),
            _ => panic!("not an admission"),
        };
        let kept = kept.iter().map(digest).collect();
        Tx::Key(
            KeyChange::sign_scheduled(public(1), kept, &key(new), self.network(), &key(by)).into(),
        )
    }

    fn change_key(&mut self, by: u8, purpose: KeyPurpose, new: u8) {
        self.block(vec![self.key_change(by, purpose, new)]);
    }

    /// Why the ledger refuses a result of an order that a key signed for owner 1 at some time.
    fn refusal_of_order(&self, by: u8, issued: Time) -> Option<Refusal> {
        let job = Job { issued, owner: (by != 1).then(|| public(1)), ..self.order(2, 3).payload };
        self.refusal(agree(self.agreed(&Signed::new(job, self.network(), &key(by)), &[0])))
    }
}

#[test]
fn after_a_rotation_the_old_key_only_finishes_its_jobs() {
    let mut polity = polity();
    polity.change_key(1, Rotation, 11);
    polity.block_at(Time(20_000), vec![]);
    let replaced = Some(Refusal::ReplacedKey(public(1)));
    assert_eq!(polity.refusal_of_order(1, Time(1_000)), None);
    assert_eq!(polity.refusal_of_order(1, Time(20_000)), replaced);
    assert_eq!(polity.refusal_of_order(11, Time(20_000)), None);
    assert_eq!(polity.refusal_of_order(2, Time(20_000)), Some(Refusal::NotAnOwner(public(2))));
    let removal =
        |by| Tx::Remove(Signed::new(Removal { node: public(101) }, polity.network(), &key(by)));
    assert_eq!(polity.refusal(removal(1)), replaced);
    assert_eq!(polity.refusal(removal(11)), Some(Refusal::StillVotes(public(101))));
    assert_eq!(polity.refusal(polity.admission(InvitationKind::Machine, 1, 1, 106)), replaced);
    assert_eq!(polity.refusal(polity.key_change(1, Rotation, 12)), replaced);
}

#[test]
fn a_scheduled_rotation_keeps_only_the_invitations_that_it_names() {
    let mut polity = polity();
    let replaced = Some(Refusal::ReplacedKey(public(1)));
    let [kept, other] =
        [106, 107].map(|node| polity.admission(InvitationKind::Machine, 1, 1, node));
    polity.block(vec![polity.scheduled(1, 11, &[&kept])]);
    polity.block(vec![polity.scheduled(11, 12, &[&kept])]);
    polity.change_key(12, Recovery, 21);
    assert_eq!(polity.refusal(kept.clone()), None);
    assert_eq!(polity.refusal(other), replaced);
    let with_other_terms = polity.admission(InvitationKind::Owner, 1, 6, 106);
    assert_eq!(polity.refusal(with_other_terms), replaced);
    polity.change_key(12, Rotation, 13);
    assert_eq!(polity.refusal(kept.clone()), replaced);
    polity.block(vec![polity.scheduled(13, 14, &[&kept])]);
    assert_eq!(polity.refusal(kept), replaced, "an ended invitation stays ended");

    let older = Polity::with(|params| params.rules = 7);
    assert_eq!(older.refusal(older.scheduled(1, 11, &[])), Some(Refusal::OlderRules(8)));
}

#[test]
fn only_earlier_machines_follow_and_only_through_scheduled_rotations() {
    for purpose in [Rotation, Revocation] {
        let mut polity = polity();
        let follows = |polity: &Polity, node, key| {
            polity.ledger.may_follow_rotations(&public(node), &public(key))
        };
        let late = polity.admission(InvitationKind::Machine, 1, 1, 106);
        polity.block(vec![polity.scheduled(1, 11, &[&late])]);
        polity.block(vec![late]);
        polity.block(vec![polity.scheduled(11, 12, &[])]);
        assert!(follows(&polity, 101, 1) && follows(&polity, 106, 11));
        assert!(!follows(&polity, 106, 1), "it joined after that key was replaced");
        assert!(!follows(&polity, 102, 1), "it has another owner");
        polity.change_key(12, purpose, 13);
        polity.block(vec![polity.scheduled(13, 14, &[])]);
        assert_eq!(
            [1, 11, 12, 13].map(|key| follows(&polity, 101, key)),
            [false, false, false, true]
        );
    }
}

#[test]
fn the_recovery_key_wins_whatever_a_thief_did_before_or_does_after() {
    let mut polity = polity();
    polity.change_key(1, Recovery, 21);
    polity.change_key(1, Recovery, 61);
    polity.change_key(61, Revocation, 62);
    // The owner still has the stolen key, but the thief was faster.
    assert_eq!(
        polity.refusal(polity.key_change(1, Rotation, 11)),
        Some(Refusal::ReplacedKey(public(1)))
    );
    polity.change_key(21, Revocation, 11);
    assert_eq!(polity.ledger.present_key(&public(1)), public(11));
    assert_eq!(polity.ledger.recovery_keys(&public(1)), [public(21)]);
    for stolen in [1, 61, 62] {
        let replaced = Some(Refusal::ReplacedKey(public(stolen)));
        assert_eq!(polity.refusal_of_order(stolen, Time(1_000)), replaced, "a backdated order");
        assert_eq!(polity.refusal(polity.key_change(stolen, Revocation, 63)), replaced);
    }
    assert!(polity.refusal_of_order(21, Time(1_000)).is_some(), "a recovery key orders nothing");
    let proofs = polity.ledger.key_proofs([public(11)]);
    let keys: Vec<_> = proofs.iter().map(|change| change.payload.key()).collect();
    assert_eq!(keys, [public(21), public(11)]);
}

#[test]
fn a_thief_cannot_use_up_the_changes_of_the_recovery_key() {
    let mut polity = polity();
    polity.change_key(1, Recovery, 21);
    polity.change_key(1, Recovery, 61);
    let change = |polity: &Polity, n: u32| {
        let new = SecretKey::from_seed(Digest::of("thief", &[&n.to_be_bytes()]).0);
        Tx::Key(Box::new(KeyChange::sign(public(1), Revocation, &new, polity.network(), &key(61))))
    };
    for numbers in [0..300, 300..600, 600..734] {
        polity.block(numbers.map(|n| change(&polity, n)).collect());
    }
    assert_eq!(polity.refusal(change(&polity, 734)), Some(Refusal::TooManyKeyChanges(736)));
    polity.change_key(21, Revocation, 11);
}

#[test]
fn a_recovery_key_replaces_itself_and_later_ones() {
    let mut polity = polity();
    (21..=28).for_each(|new| polity.change_key(1, Recovery, new));
    assert_eq!(
        polity.refusal(polity.key_change(1, Recovery, 29)),
        Some(Refusal::TooManyRecoveryKeys(8))
    );
    polity.change_key(22, Recovery, 29);
    assert_eq!(polity.ledger.recovery_keys(&public(1)), [public(21), public(29)]);
    assert_eq!(polity.ledger.present_key(&public(1)), public(1));
}

#[test]
fn no_key_is_used_twice_or_without_its_consent() {
    let mut polity = polity();
    polity.change_key(1, Recovery, 21);
    polity.change_key(21, Revocation, 11);
    polity.change_key(11, Rotation, 12);
    for used in [1, 2, 11, 21] {
        let refusal = polity.refusal(polity.key_change(21, Revocation, used));
        assert_eq!(refusal, Some(Refusal::UsedKey(public(used))));
    }
    let second_owner = polity.admission(InvitationKind::Owner, 2, 12, 106);
    assert_eq!(polity.refusal(second_owner), Some(Refusal::Admitted(public(12))));
    let Tx::Key(change) = polity.key_change(21, Revocation, 13) else { unreachable!() };
    let taken = Tx::Key(Box::new(Signed::new(change.payload, polity.network(), &key(12))));
    assert!(CheckedTx::new(taken, polity.network()).is_err());
    let old = Polity::new();
    assert_eq!(old.refusal(old.key_change(1, Rotation, 11)), Some(Refusal::OlderRules(4)));
}

#[test]
fn results_of_a_revoked_key_stay_final_and_can_be_disputed() {
    let mut polity = polity();
    let order = polity.order(2, 3);
    let agreed = agree(polity.agreed(&order, &[0]));
    polity.block(vec![agreed.clone()]);
    polity.change_key(1, Revocation, 11);
    assert!(matches!(polity.refusal(agreed), Some(Refusal::Final { .. })));
    let dispute = polity.dispute(&order, 0, &[(102, fair(0)), (103, lie(0))]);
    assert_eq!(polity.refusal(dispute), None);
}
