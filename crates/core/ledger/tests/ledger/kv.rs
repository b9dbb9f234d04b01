//! Prefixes, keys and locks on the ledger.

use crate::fixture::{Polity, key, public};
use identity::{Digest, Signed, canonical};
use ledger::{CheckedTx, Ledger, Quota, Refusal, WriteStatus};
use proptest::{collection::vec, prelude::ProptestConfig, proptest};
use protocol::{
    InvitationKind, RULES, Time, Tx,
    catalog::Name,
    kv::{
        Action, Change, Consistency, KV_RULES, KvTx, LedgerWrite, Limits, MAX_CHANGES, Operation,
        Outcome, Refresh, Rejection,
    },
    proofs::ChallengeAnswer,
};
use std::collections::BTreeMap;

fn name(text: &str) -> Name {
    text.parse().unwrap()
}

fn set(key: &str, size_bytes: usize) -> Change {
    Change::new(name(key), Action::Set(vec![7_u8; size_bytes].into()))
}

fn write(change: Change) -> Operation {
    Operation::Write(vec![change])
}

fn create(prefix: &str, consistency: Consistency) -> Operation {
    Operation::CreatePrefix { prefix: name(prefix), consistency }
}

fn acquire(key: &str) -> Operation {
    Operation::Acquire { key: name(key), holder: "h".into(), lease_ms: 1_000 }
}

fn signed(polity: &Polity, node: u8, tx: KvTx) -> Tx {
    Tx::Kv(Box::new(Signed::new(tx, polity.network(), &key(node))))
}

/// A write whose id no other block has.
fn next_write(polity: &Polity, operation: Operation) -> LedgerWrite {
    let write = LedgerWrite::new(polity.ledger.tip().digest(), polity.time(), operation);
    LedgerWrite { rewinds: polity.ledger.kv_table(&public(1)).rewinds(), ..write }
}

/// Puts an operation of an owner's first node into a block.
fn apply(polity: &mut Polity, owner: u8, operation: Operation) -> Outcome {
    let write = next_write(polity, operation);
    polity.block(vec![signed(polity, 100 + owner, KvTx::Write(write.clone()))]);
    match polity.ledger.write_status(&public(owner), &write) {
        WriteStatus::Decided(outcome, height) if height == polity.height() => outcome,
        other => panic!("{other:?}"),
    }
}

/// A ledger on which owner 1 has the prefix `a/`.
fn with_prefix() -> Polity {
    let mut polity = Polity::with(|params| (params.rules, params.checkpoint_blocks) = (RULES, 64));
    apply(&mut polity, 1, create("a", Consistency::Ledger)).unwrap();
    polity
}

#[test]
fn a_write_is_decided_once_and_only_before_it_expires() {
    let mut polity = with_prefix();
    polity.block(vec![polity.admission(InvitationKind::Machine, 1, 1, 106)]);
    let early = next_write(&polity, write(Change { if_version: Some(1), ..set("a/x", 1) }));
    let lost = LedgerWrite { id: Digest([1; 32]), ..early.clone() };
    let status = |polity: &Polity, it: &LedgerWrite| polity.ledger.write_status(&public(1), it);
    let refusal = |polity: &Polity, node: u8, it: &LedgerWrite| {
        polity.refusal(signed(polity, node, KvTx::Write(it.clone())))
    };
    assert_eq!(status(&polity, &early), WriteStatus::Open);
    assert_eq!(refusal(&polity, 9, &early), Some(Refusal::NotANode(public(9))));
    polity.block(vec![signed(&polity, 101, KvTx::Write(early.clone()))]);
    let rejected =
        WriteStatus::Decided(Err(Rejection::StaleVersion(name("a/x"), 0)), polity.height());

    // Its condition holds now, and still no node of the owner can bring it back.
    assert_eq!(apply(&mut polity, 1, write(set("a/x", 2))).unwrap().version, 1);
    assert_eq!(refusal(&polity, 101, &early), Some(Refusal::NothingNew));
    assert_eq!(refusal(&polity, 106, &early), Some(Refusal::NothingNew));
    assert_eq!(refusal(&polity, 102, &early), None, "ids count by owner");
    polity.block_at(early.expires(), Vec::new());
    assert_eq!((status(&polity, &early), status(&polity, &lost)), (rejected, WriteStatus::Expired));
    assert!(matches!(refusal(&polity, 101, &lost), Some(Refusal::Expired { .. })));
    polity.block_at(early.expires().after_ms(60_001), Vec::new());
    assert_eq!(status(&polity, &early), WriteStatus::Forgotten);
    assert!(matches!(refusal(&polity, 101, &early), Some(Refusal::Expired { .. })));
    let ahead = LedgerWrite { issued: polity.time().after_ms(3_600_000), ..lost };
    assert!(matches!(refusal(&polity, 101, &ahead), Some(Refusal::Early { .. })));

    let older = Polity::with(|params| params.rules = KV_RULES - 1);
    let tx = signed(&older, 101, KvTx::Write(next_write(&older, write(set("a/x", 1)))));
    assert_eq!(older.refusal(tx), Some(Refusal::OlderRules(KV_RULES)));
}

#[test]
fn a_prefix_has_one_consistency_and_belongs_to_one_owner() {
    let mut polity = with_prefix();
    let polity = &mut polity;
    let exists = Err(Rejection::PrefixExists("a/".into(), Consistency::Ledger));
    assert_eq!(apply(polity, 1, create("a", Consistency::Cluster)), exists);
    assert_eq!(apply(polity, 1, create("a/b", Consistency::Ledger)), exists);
    apply(polity, 1, create("c", Consistency::Cluster)).unwrap();
    apply(polity, 1, create("h", Consistency::Hybrid)).unwrap();
    let count = write(Change::new(name("h/x"), Action::Add(1)));
    for operation in [write(set("b/x", 1)), write(set("c/x", 1)), acquire("h/x"), count] {
        assert_eq!(apply(polity, 1, operation), Err(Rejection::Rerouted));
    }
    assert_eq!(apply(polity, 2, write(set("a/x", 1))), Err(Rejection::Rerouted));
    apply(polity, 2, write(set(".recorded/notes", 1))).unwrap();

    let id = polity.ledger.tip().digest();
    apply(polity, 1, write(set("h/x", 1))).unwrap();
    assert_eq!(polity.ledger.kv_table(&public(1)).view().get("h/x").unwrap().write, Some(id));
    let removal =
        |consistency| Operation::RemovePrefix { prefix: name("h"), consistency, floor: 0 };
    let full = apply(polity, 1, removal(Consistency::Hybrid));
    assert_eq!(full, Err(Rejection::NotEmpty("h/x".into())));
    let last = apply(polity, 1, write(Change::new(name("h/x"), Action::Remove))).unwrap().version;
    assert_eq!(apply(polity, 1, removal(Consistency::Eventual)), Err(Rejection::Rerouted));
    apply(polity, 1, removal(Consistency::Hybrid)).unwrap();
    apply(polity, 1, create("h", Consistency::Ledger)).unwrap();
    assert!(apply(polity, 1, write(set("h/x", 1))).unwrap().version > last);
}

#[test]
fn a_lease_follows_block_time_and_survives_a_checkpoint() {
    let mut polity = with_prefix();
    let first = apply(&mut polity, 1, acquire("a/x")).unwrap();
    assert_eq!(first.expires, Some(polity.time().after_ms(1_000)));
    apply(&mut polity, 1, write(Change { fence: Some(first.version), ..set("a/x", 3) })).unwrap();
    while !polity.ledger.is_checkpoint() {
        polity.block_at(polity.time().after_ms(1), Vec::new());
    }
    let (checkpoint, tip) = (polity.ledger.checkpoint().unwrap(), polity.ledger.tip().clone());
    let restored = Ledger::from_checkpoint(&checkpoint, tip).unwrap();
    assert!(restored == polity.ledger);
    assert_eq!(restored.checkpoint().unwrap().root, checkpoint.root);
    polity.ledger = restored;
    assert_eq!(apply(&mut polity, 1, acquire("a/x")), Err(Rejection::Locked(name("a/x"))));
    polity.block_at(first.expires.unwrap(), Vec::new());
    assert!(apply(&mut polity, 1, acquire("a/x")).unwrap().version > first.version);
}

#[test]
fn the_state_root_covers_every_value() {
    let root = |size_bytes| {
        let mut polity = with_prefix();
        apply(&mut polity, 1, write(set("a/x", size_bytes))).unwrap();
        polity.ledger.tip().state_root
    };
    assert_eq!(root(1), root(1));
    assert_ne!(root(1), root(2));
}

#[test]
fn the_invited_owners_of_a_party_share_one_limit() {
    let mut polity = with_prefix();
    let limit = Limits::LEDGER.value_bytes;
    let too_large = KvTx::Write(next_write(&polity, write(set("a/x", limit + 1))));
    assert!(CheckedTx::new(signed(&polity, 101, too_large), polity.network()).is_err());
    let invite = |owner| polity.admission(InvitationKind::Owner, 1, owner, 100 + owner);
    let admissions = vec![invite(8), invite(9)];
    polity.block(admissions);
    let batch = |n: usize| {
        Operation::Write((0..MAX_CHANGES).map(|k| set(&format!("a/{n}/{k}"), limit)).collect())
    };
    for owner in [8, 9] {
        apply(&mut polity, owner, create("a", Consistency::Ledger)).unwrap();
    }
    for n in 0..7 {
        apply(&mut polity, 8, batch(n)).unwrap();
    }
    assert_eq!(apply(&mut polity, 8, batch(7)), Err(Rejection::Full));
    assert_eq!(apply(&mut polity, 9, batch(0)), Err(Rejection::Full));
    apply(&mut polity, 1, batch(0)).unwrap();
    apply(&mut polity, 8, batch(0)).unwrap();
    let removals = (0..MAX_CHANGES).map(|k| Change::new(name(&format!("a/0/{k}")), Action::Remove));
    apply(&mut polity, 8, Operation::Write(removals.collect())).unwrap();
    apply(&mut polity, 9, batch(0)).unwrap();
}

#[test]
fn a_full_table_takes_locks_under_the_new_rules() {
    for (rules, expected) in [(8, Err(Rejection::Full)), (RULES, Ok(()))] {
        let mut polity = Polity::with(|params| params.rules = rules);
        apply(&mut polity, 1, create("a", Consistency::Ledger)).unwrap();
        let mut numbers = 0..;
        for (count, bytes) in [(MAX_CHANGES, 1_024), (8, 1_024), (1, 1_024), (1, 0)] {
            let mut batch = || {
                let changes = numbers.by_ref().take(count).map(|n| set(&format!("a/{n}"), bytes));
                Operation::Write(changes.collect())
            };
            let refusal = (0..20).find_map(|_| apply(&mut polity, 1, batch()).err());
            assert_eq!(refusal, Some(Rejection::Full));
        }
        let lock =
            Operation::Acquire { key: name("a/lock"), holder: "holder".into(), lease_ms: 1_000 };
        assert_eq!(apply(&mut polity, 1, lock).map(drop), expected);
    }
}

#[test]
fn refreshes_use_no_quota_and_do_not_grow_the_state() {
    let mut polity = Polity::with(|params| params.rules = RULES);
    let has_keys =
        |ledger: &Ledger| canonical::encode(ledger).windows(9).any(|it| it == b"refreshes");
    assert!(!has_keys(&polity.ledger));
    let refresh = |polity: &Polity, issued: Time| {
        signed(polity, 101, KvTx::Refresh(Refresh { issued, nonce: polity.ledger.tip().digest() }))
    };
    for _ in 0..3 {
        let (tx, nonce) = (refresh(&polity, polity.time()), polity.ledger.tip().digest());
        polity.block(vec![tx.clone()]);
        assert_eq!(polity.ledger.last_refresh(&public(101)).unwrap().nonce, nonce);
        assert_eq!(polity.refusal(tx), Some(Refusal::Outdated));
    }
    let left = polity.ledger.quota_left(&public(1), &public(1), Quota::KeyWrites);
    assert_eq!(left, Quota::KeyWrites.capacity());
    let two = [0, 1].map(|ms| polity.checked(refresh(&polity, polity.time().after_ms(ms))));
    assert_eq!(polity.ledger.propose(&key(101), polity.time(), &two).0.txs.len(), 1);
    assert!(has_keys(&polity.ledger));
    polity.block_at(polity.time().after_ms(Refresh::LIFETIME_MS), Vec::new());
    assert!(!has_keys(&polity.ledger), "empty state stays out of snapshots and checkpoints");
}

#[test]
fn paths_of_keys_lead_to_the_state_root_also_at_a_checkpoint() {
    let mut polity = with_prefix();
    apply(&mut polity, 1, create("c", Consistency::Cluster)).unwrap();
    apply(&mut polity, 1, write(set("a/gone", 1))).unwrap();
    apply(&mut polity, 1, write(Change::new(name("a/gone"), Action::Remove))).unwrap();
    apply(&mut polity, 1, write(set("a/x", 3))).unwrap();
    let answer =
        ChallengeAnswer { node: public(101), challenge: Digest([7; 32]), salt: Digest([8; 32]) };
    assert_eq!(polity.ledger.key_path(public(1), name("a/x"), Some(answer)), None);
    let refresh = Refresh { nonce: answer.nonce(), issued: polity.time() };
    polity.block(vec![signed(&polity, 101, KvTx::Refresh(refresh))]);
    let check = |ledger: &Ledger, answer: Option<ChallengeAnswer>| {
        for (owner, text, is_present, is_on_ledger) in [
            (1, "a/x", true, true),
            (1, "a/gone", false, true),
            (1, "a/never", false, true),
            (1, "c/x", false, false),
            (1, "b/x", false, false),
            (2, "a/x", false, false),
            (2, ".recorded/x", false, true),
        ] {
            let path = ledger.key_path(public(owner), name(text), answer).unwrap();
            assert_eq!(path.state_root(), Some(ledger.tip().state_root), "{text}");
            assert_eq!(path.entry().is_some(), is_present, "{text}");
            assert_eq!(path.consistency().is_some(), is_on_ledger, "{text}");
        }
    };
    check(&polity.ledger, Some(answer));
    while !polity.ledger.is_checkpoint() {
        polity.block(Vec::new());
    }
    check(&polity.ledger, None);
}

#[test]
fn a_block_time_that_goes_back_revives_no_write_and_prolongs_no_lease() {
    let mut polity = Polity::found(1, 1, |params| params.rules = RULES);
    apply(&mut polity, 1, create("a", Consistency::Ledger)).unwrap();
    let refresh = |polity: &Polity| {
        let nonce = polity.ledger.tip().digest();
        signed(polity, 101, KvTx::Refresh(Refresh { issued: polity.time(), nonce }))
    };
    let (start, expired) = (polity.time(), next_write(&polity, write(set("a/x", 1))));
    polity.block_at(start.after_ms(3_600_000), Vec::new());
    polity.block(vec![refresh(&polity)]);
    apply(&mut polity, 1, acquire("a/lock")).unwrap();
    let (lagging, ahead) = (polity.ledger.clone(), next_write(&polity, write(set("a/x", 2))));

    polity.block_at(start.after_ms(1_000), Vec::new());
    for old in [expired, ahead] {
        assert_eq!(polity.ledger.write_status(&public(1), &old), WriteStatus::Forgotten);
        assert_eq!(polity.refusal(signed(&polity, 101, KvTx::Write(old))), Some(Refusal::Outdated));
    }
    let table = polity.ledger.kv_table(&public(1));
    assert_eq!(table.view().state.locks["a/lock"].expires, polity.time().after_ms(1_000));
    let new = next_write(&polity, write(set("a/x", 3)));
    assert_eq!(lagging.write_status(&public(1), &new), WriteStatus::Open);
    apply(&mut polity, 1, new.operation).unwrap();
    assert_eq!(polity.refusal(refresh(&polity)), None);
}

#[test]
fn acknowledgements_use_the_quota() {
    let mut polity = with_prefix();
    let ids = (0..LedgerWrite::MAX_DECISIONS).map(|n| Digest::of("id", &[&n.to_be_bytes()]));
    let plain = next_write(&polity, write(set("a/x", 1)));
    let large = LedgerWrite { acknowledged: ids.collect(), ..plain };
    polity.block(vec![signed(&polity, 101, KvTx::Write(large))]);
    let left = polity.ledger.quota_left(&public(1), &public(1), Quota::KeyWrites);
    assert!(left <= Quota::KeyWrites.capacity() - 32, "{left}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn random_writes_match_a_map_apply_once_and_survive_a_snapshot(
        steps in vec((0u8..7, 0u8..3, 0u64..8), 1..30),
    ) {
        check_random_writes(&steps);
    }
}

/// Each step has the kind of its operation, its key, and a number for its condition.
fn check_random_writes(steps: &[(u8, u8, u64)]) {
    let (mut polity, mut versions, mut highest) = (with_prefix(), BTreeMap::new(), 0);
    for &(kind, key, number) in steps {
        let key = format!("a/{key}");
        let operation = match kind {
            0 => write(set(&key, 3)),
            1 => write(Change { if_version: Some(number), ..set(&key, 1) }),
            2 => write(Change { fence: Some(number), ..set(&key, 2) }),
            3 => write(Change::new(name(&key), Action::Add(1))),
            4 => write(Change::new(name(&key), Action::Remove)),
            5 => acquire(&key),
            _ => Operation::Release { key: name(&key), fence: number },
        };
        let again = signed(&polity, 101, KvTx::Write(next_write(&polity, operation.clone())));
        match (kind, apply(&mut polity, 1, operation)) {
            (0..=3 | 5, Ok(applied)) => {
                assert!(applied.version > highest);
                assert!(kind != 1 || versions.get(&key).copied().unwrap_or(0) == number);
                highest = applied.version;
                if kind != 5 {
                    versions.insert(key, highest);
                }
            }
            (4, Ok(_)) => {
                versions.remove(&key);
            }
            _ => {}
        }
        assert_eq!(polity.refusal(again), Some(Refusal::NothingNew));
        let table = polity.ledger.kv_table(&public(1));
        let (entries, _) = table.view().list("a/", "", 10);
        let found = BTreeMap::from_iter(entries.iter().map(|it| (it.key.to_string(), it.version)));
        assert_eq!((&found, table.view().state.keys), (&versions, versions.len() as u64));
        let snapshot = canonical::encode(&polity.ledger);
        let restored: Ledger = canonical::decode(&snapshot, usize::MAX).unwrap();
        assert!(restored == polity.ledger);
        polity.ledger = restored;
    }
}
