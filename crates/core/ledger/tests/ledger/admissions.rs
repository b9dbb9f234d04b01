//! Admission of owners and nodes, and the parties that they belong to.

use crate::fixture::{Polity, key};
use identity::Signed;
use ledger::{Effect, Refusal};
use protocol::{Endorsement, Height, InvitationKind, Tx};

#[test]
fn an_invitation_works_once() {
    let mut polity = Polity::new();
    let tx = polity.admission(InvitationKind::Owner, 1, 6, 106);
    let effects = polity.block(vec![tx.clone()]);
    assert!(effects.contains(&Effect::RosterChanged { height: Height(1) }));
    let roster = polity.ledger.roster().clone();
    assert_eq!(roster.node(&key(106).public()).unwrap().owner, key(6).public());
    assert_eq!(
        roster.party(&key(6).public()),
        key(1).public(),
        "a sponsored owner belongs to the party of its sponsor"
    );
    assert_eq!(polity.refusal(tx), Some(Refusal::Spent));
    let again = polity.admission(InvitationKind::Owner, 1, 6, 107);
    assert_eq!(polity.refusal(again), Some(Refusal::Admitted(key(6).public())));
    let machine = polity.admission(InvitationKind::Machine, 2, 2, 108);
    polity.block(vec![machine]);
    assert_eq!(polity.ledger.roster().node(&key(108).public()).unwrap().owner, key(2).public());
}

#[test]
fn an_unknown_owner_cannot_invite() {
    let polity = Polity::new();
    let tx = polity.admission(InvitationKind::Owner, 90, 6, 106);
    assert_eq!(polity.refusal(tx), Some(Refusal::NotAnOwner(key(90).public())));
}

#[test]
fn an_endorsement_makes_a_sponsored_owner_its_own_party() {
    let mut polity = Polity::new();
    polity.block(vec![polity.admission(InvitationKind::Owner, 1, 6, 106)]);
    let second = |by: u8| {
        Tx::Second(Signed::new(Endorsement { owner: key(6).public() }, polity.network(), &key(by)))
    };
    for by in [1, 6] {
        assert!(matches!(polity.refusal(second(by)), Some(Refusal::Endorsement { .. })), "{by}");
        assert!(
            polity.refusal(second(by)).unwrap().to_string().ends_with("another owner must vouch")
        );
    }
    let tx = second(2);
    polity.block(vec![tx]);
    let party = polity.ledger.roster().party(&key(6).public());
    assert_eq!(party, key(6).public());
    let before = polity.ledger.roster_at(Height(1)).unwrap();
    assert_eq!(
        before.party(&key(6).public()),
        key(1).public(),
        "draws with the beacon of block 1 use the roster of block 1"
    );
}
