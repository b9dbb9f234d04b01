//! Sanctions and quotas count by party, because invited owners cost nothing.

use crate::fixture::{Polity, agree, key, numbered_key, public};
use identity::{Digest, canonical};
use ledger::{Quota, Refusal};
use protocol::{
    InvitationKind::{Machine, Owner},
    KeyChange, KeyPurpose, RULES, Tx, limits,
};

/// Owner 5 has invited the owners 6 to 8.
fn polity(rules: u32) -> Polity {
    let mut polity = Polity::with(|params| params.rules = rules);
    polity.block((6..=8).map(|n| polity.admission(Owner, 5, n, 100 + n)).collect());
    polity
}

/// Proves that a node contradicted itself, and returns the strike of its owner.
fn convict(polity: &mut Polity, node: u8) -> u32 {
    polity.block(vec![polity.expose(101, node, &polity.order(2, 3), 0)]);
    polity.ledger.sanctions().last().unwrap().strike
}

#[test]
fn a_new_owner_inherits_the_strikes_of_its_party() {
    for (rules, expected) in [(7, [1, 1, 1]), (RULES, [1, 1, 2])] {
        let mut polity = polity(rules);
        let together = [106, 107].map(|node| convict(&mut polity, node));
        polity.block_at(polity.time().after_ms(10_000), vec![]);
        assert_eq!([together[0], together[1], convict(&mut polity, 108)], expected);
    }
}

#[test]
fn a_barred_party_invites_no_owner_but_can_replace_a_machine() {
    let mut polity = polity(RULES);
    convict(&mut polity, 106);
    let admission = polity.admission(Owner, 5, 9, 109);
    assert!(matches!(polity.refusal(admission.clone()), Some(Refusal::Barred { .. })));
    assert_eq!(polity.refusal(polity.admission(Machine, 5, 5, 109)), None);
    polity.block_at(polity.time().after_ms(10_000), vec![admission]);
}

#[test]
fn failed_accusations_of_a_party_add_up_even_if_it_exposes_itself() {
    for (rules, may_dispute) in [(7, true), (RULES, false)] {
        let mut polity = polity(rules);
        let order = polity.order(2, 3);
        for node in 106..=108 {
            let of_itself = polity.expose(node, node, &order, 0);
            polity.block(vec![of_itself, polity.unfounded_accusation(node, 101, &order, 0)]);
        }
        assert_eq!(polity.ledger.may_dispute(&public(5)), may_dispute);
        assert!(polity.ledger.may_dispute(&public(4)));
    }
}

#[test]
fn invited_owners_share_one_quota_that_fills_up_again() {
    let mut polity = polity(RULES);
    let invite = |polity: &Polity, sponsor, number: u64| {
        polity.numbered_admission(sponsor, number, Some(&number.to_string()))
    };
    let (taken, refusal) = polity.flood(250, |polity, n| invite(polity, 6 + (n % 3) as u8, n));
    let Refusal::OverQuota { party, quota: Quota::Owners, until } = refusal else {
        panic!("{refusal}")
    };
    assert_eq!((taken, party), (500, public(5)));
    for sponsor in [4, 5] {
        assert_eq!(polity.refusal(invite(&polity, sponsor, 500)), None);
    }
    polity.block_at(until, vec![invite(&polity, 6, 500)]);
    assert!(matches!(polity.refusal(invite(&polity, 6, 501)), Some(Refusal::OverQuota { .. })));
}

#[test]
fn the_new_nodes_of_a_party_are_limited() {
    let (taken, refusal) = polity(RULES).flood(250, |it, n| it.numbered_admission(1, n, None));
    assert!(matches!((taken, refusal), (4_000, Refusal::OverQuota { quota: Quota::Nodes, .. })));
}

#[test]
fn a_chain_of_invitations_is_limited() {
    let invite = |polity: &Polity, n| polity.admission(Owner, 8 + n, 9 + n, 109 + n);
    let ended = polity(RULES).flood(1, |polity, n| invite(polity, n as u8));
    assert_eq!(ended, (14, Refusal::LongSponsorChain(public(22))));
}

#[test]
fn an_exhausted_quota_does_not_prevent_the_recovery_of_a_key() {
    let mut polity = polity(RULES);
    let network = polity.network();
    let change = |owner, purpose, new, by| {
        Tx::Key(KeyChange::sign(public(owner), purpose, &new, network, &by).into())
    };
    polity.block(vec![change(8, KeyPurpose::Recovery, key(50), key(8))]);
    let (_, refusal) = polity.flood(250, |_, n| {
        let owner = 6 + (n % 2) as u8;
        let present = if n < 2 { key(owner) } else { numbered_key("rotated", n - 2) };
        change(owner, KeyPurpose::Rotation, numbered_key("rotated", n), present)
    });
    assert!(matches!(refusal, Refusal::OverQuota { quota: Quota::KeyChanges, .. }), "{refusal}");
    polity.block(vec![change(8, KeyPurpose::Revocation, key(51), key(50))]);
}

/// Settles one task of a new job that declares a million.
fn huge_job(polity: &Polity, number: u64, task: u32) -> Tx {
    let nonce = Digest::of("nonce", &[&number.to_be_bytes()]);
    let order = polity.order_with(|job| (job.tasks, job.nonce) = (limits::TASKS, nonce));
    agree(polity.agreed(&order, &[task]))
}

#[test]
fn declared_tasks_take_no_memory() {
    for (rules, expected_bytes) in [(7, 125_000..135_000), (RULES, 0..10_000)] {
        let mut polity = polity(rules);
        polity.block(vec![huge_job(&polity, 0, 0)]);
        assert!(expected_bytes.contains(&canonical::encode(&polity.ledger).len()));
    }
}

#[test]
fn results_wait_once_their_submitter_has_used_up_its_memory() {
    let mut polity = polity(RULES);
    let (_, refusal) = polity.flood(64, |polity, n| huge_job(polity, n, limits::TASKS - 1));
    assert!(matches!(refusal, Refusal::OverQuota { quota: Quota::JobBytes, .. }), "{refusal}");
    assert!(refusal.is_temporary());
    assert!(canonical::encode(&polity.ledger).len() < 17_000_000);
}
