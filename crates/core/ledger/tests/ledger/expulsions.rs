//! Owners that the validators expel, invitations that are withdrawn, and names that are taken.

use crate::fixture::{Polity, key, public};
use identity::Signed;
use ledger::Refusal;
use protocol::{
    Endorsement, ExpulsionVote,
    InvitationKind::{Machine, Owner},
    KeyChange, KeyPurpose, RULES, Time, Tx, ValidatorChange, ValidatorsVote, Withdrawal,
};

fn polity() -> Polity {
    Polity::with(|params| params.rules = RULES)
}

fn vote(polity: &Polity, by: u8, owner: u8) -> Tx {
    let vote = ExpulsionVote { owner: public(owner), issued: polity.time() };
    Tx::Expel(Signed::new(vote, polity.network(), &key(by)))
}

/// The withdrawal of the invitation in an admission.
fn withdrawal(polity: &Polity, by: u8, admission: &Tx) -> Tx {
    let Tx::Admit(admission) = admission else { panic!("not an admission") };
    let withdrawal =
        Withdrawal { key: admission.by, expires: admission.payload.invitation.payload.expires };
    Tx::Withdraw(Signed::new(withdrawal, polity.network(), &key(by)))
}

#[test]
fn a_quorum_expels_an_owner_with_those_for_whom_nobody_has_vouched() {
    let mut polity = polity();
    let network = polity.network();
    let new_key = |purpose, new, by| {
        Tx::Key(KeyChange::sign(public(5), purpose, &key(new), network, &key(by)).into())
    };
    polity.block(vec![
        polity.admission(Owner, 5, 6, 106),
        polity.admission(Owner, 6, 7, 107),
        polity.admission(Owner, 5, 8, 108),
        Tx::Second(Signed::new(Endorsement { owner: public(8) }, network, &key(1))),
        new_key(KeyPurpose::Recovery, 50, 5),
    ]);
    let first = vote(&polity, 101, 5);
    polity.block(vec![first.clone(), vote(&polity, 102, 5)]);
    assert_eq!(polity.refusal(first), Some(Refusal::NothingNew));
    polity.block(vec![vote(&polity, 101, 5)]);
    assert!(!polity.ledger.roster().is_expelled(&public(5)), "a validator counts once");

    polity.block(vec![vote(&polity, 103, 5)]);
    let roster = polity.ledger.roster();
    for (owner, is_out) in [(5, true), (6, true), (7, true), (8, false)] {
        assert_eq!(roster.is_expelled(&public(owner)), is_out);
        assert_eq!(roster.node(&public(100 + owner)).is_none(), is_out);
    }
    let returns = [
        polity.admission(Machine, 5, 5, 109),
        polity.admission(Owner, 1, 5, 109),
        new_key(KeyPurpose::Revocation, 51, 50),
    ];
    for tx in returns {
        assert_eq!(polity.refusal(tx), Some(Refusal::Expelled(public(5))));
    }
}

#[test]
fn a_vote_counts_for_a_week() {
    let mut polity = polity();
    let old = vote(&polity, 101, 5);
    polity.block(vec![old.clone(), vote(&polity, 102, 5)]);
    polity.block_at(polity.time().after_ms(ExpulsionVote::LIFETIME_MS), vec![]);
    assert!(matches!(polity.refusal(old), Some(Refusal::Expired { .. })));
    polity.block(vec![vote(&polity, 103, 5)]);
    assert_eq!(polity.ledger.votes_to_expel(&public(5)), [public(103)]);
}

#[test]
fn no_validator_is_expelled_nor_one_that_is_elected() {
    let mut polity = polity();
    assert_eq!(polity.refusal(vote(&polity, 101, 4)), Some(Refusal::StillVotes(public(104))));
    polity.block(vec![polity.admission(Owner, 5, 6, 106)]);
    let change = ValidatorChange { add: vec![public(106)], remove: Vec::new() };
    let election = ValidatorsVote { epoch: 0, change, issued: polity.time() };
    let elect =
        |by| Tx::Validators(Signed::new(election.clone(), polity.network(), &key(by)).into());
    polity.block((101..=103).map(elect).collect());
    for owner in [5, 6] {
        let refusal = polity.refusal(vote(&polity, 101, owner));
        assert_eq!(refusal, Some(Refusal::StillVotes(public(106))));
    }
}

#[test]
fn only_its_sponsor_withdraws_an_invitation() {
    let mut polity = polity();
    let admission = polity.admission(Owner, 1, 6, 106);
    polity.block(vec![withdrawal(&polity, 2, &admission)]);
    assert_eq!(polity.refusal(admission.clone()), None);
    let own = withdrawal(&polity, 1, &admission);
    polity.block(vec![own.clone()]);
    assert_eq!(polity.refusal(admission.clone()), Some(Refusal::Withdrawn));
    assert_eq!(polity.refusal(own.clone()), Some(Refusal::Withdrawn));
    polity.block_at(Time(60_000), vec![]);
    for tx in [own, admission] {
        assert!(matches!(polity.refusal(tx), Some(Refusal::Expired { .. })));
    }
}

#[test]
fn a_name_is_taken_whatever_its_case_and_spaces() {
    let polity = polity();
    for name in ["owner 2", "Owner 2", " owner2 "] {
        let refusal = polity.refusal(polity.numbered_admission(1, 0, Some(name)));
        assert_eq!(refusal, Some(Refusal::NameTaken(name.into())));
    }
    assert_eq!(polity.refusal(polity.numbered_admission(1, 0, Some("owner 22"))), None);
}

#[test]
fn older_rules_have_none_of_this() {
    let old = Polity::with(|params| params.rules = 7);
    let twin = old.numbered_admission(1, 0, Some("owner 2"));
    assert_eq!(old.refusal(vote(&old, 101, 5)), Some(Refusal::OlderRules(8)));
    assert_eq!(old.refusal(withdrawal(&old, 1, &twin)), Some(Refusal::OlderRules(8)));
    assert_eq!(old.refusal(twin), None);
}
