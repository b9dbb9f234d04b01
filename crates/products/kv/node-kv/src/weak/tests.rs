//! Eventual keys and sets on real catalogs, and provisional writes on a real table, in any order.

use super::{
    eventual::{EventualKey, MAX_MEMBER_BYTES, MAX_VALUE_BYTES},
    fill_page,
    provisional::{HybridKey, ProvisionalWrite, Recorded, VERDICT_KEPT_MS, Verdict, verdict_key},
    records::{self, RecordChange, eventual_keys},
    watch::Position,
};
use api::{
    Code,
    kv::{Consistency, Guarantee, KeyInfo},
};
use bytes::Bytes;
use catalog::{Catalog, CheckedRecord, Config, EntryKey, SyncState};
use identity::{NetworkId, PublicKey, SecretKey};
use proptest::{collection::vec, prelude::*};
use protocol::{
    Time,
    catalog::Record,
    kv::{Action, Change, Entries, Entry, Limits, MAX_CHANGES, Operation, Table},
};
use std::collections::{BTreeMap, BTreeSet};

const KEY: &str = "p/k";
const NODES: usize = 3;

fn secret(node: usize) -> SecretKey {
    SecretKey::from_seed([u8::try_from(node).unwrap(); 32])
}

fn owner() -> PublicKey {
    PublicKey([9; 32])
}

fn lost(info: &KeyInfo) -> Vec<Option<&str>> {
    info.lost.iter().map(|write| write.value.as_deref()).collect()
}

/// The replicas of one owner's nodes, and all records that they have written.
struct Replicas {
    catalogs: Vec<Catalog>,
    written: Vec<CheckedRecord>,
}

impl Replicas {
    fn new() -> Self {
        let empty = |_| Catalog::new(Config::default(), SyncState::new(Time(0)));
        Self { catalogs: (0..NODES).map(empty).collect(), written: Vec::new() }
    }

    fn key(&self, node: usize) -> EventualKey {
        EventualKey::read(&self.catalogs[node], owner(), KEY)
    }

    fn write(&mut self, node: usize, changes: Vec<RecordChange>) {
        let (secret, catalog) = (secret(node), &mut self.catalogs[node]);
        for (key, entry) in changes {
            let number =
                catalog.next_number(&secret.public(), &key, Time(self.written.len() as u64));
            let EntryKey { owner, name, version } = key;
            let record = Record { owner, name, version, number, holder: None, entry };
            let record = CheckedRecord::sign(record, NetworkId::FOUNDING, &secret).unwrap();
            catalog.merge(record.clone());
            self.written.push(record);
        }
    }

    fn set(&mut self, node: usize, value: &str) {
        self.write(node, self.key(node).set(&Bytes::from(value.to_string())).unwrap());
    }

    fn copy(&mut self, from: usize, to: usize) {
        let records: Vec<_> = self.catalogs[from].records(None).map(|it| (**it).clone()).collect();
        records.into_iter().for_each(|record| self.catalogs[to].merge(record));
    }

    /// Gives every node all records, each in another order, and gives the state that all have then.
    fn converge(&mut self) -> KeyInfo {
        for (node, catalog) in self.catalogs.iter_mut().enumerate() {
            let mut records = self.written.clone();
            records.sort_by_key(|record| record.id.0[node]);
            records.into_iter().for_each(|record| catalog.merge(record));
        }
        let first = self.key(0).describe();
        (1..NODES).for_each(|node| assert_eq!(self.key(node).describe(), first));
        first
    }
}

#[test]
fn an_eventual_key_shows_concurrent_writes_until_the_next_one() {
    let mut replicas = Replicas::new();
    replicas.set(0, "first");
    replicas.converge();
    replicas.set(1, "left");
    replicas.set(2, "right");
    let info = replicas.converge();
    assert_eq!((info.value.as_deref(), lost(&info)), (Some("right"), vec![Some("left")]));
    assert_eq!(info.lost[0].node, secret(1).public());
    replicas.write(0, replicas.key(0).remove());
    replicas.set(1, "again");
    assert_eq!(lost(&replicas.converge()), [None]);
    replicas.set(2, "last");
    assert!(replicas.converge().lost.is_empty());
    replicas.write(0, replicas.key(0).remove());
    assert_eq!(replicas.converge().version, 0);
    assert_eq!(replicas.catalogs[1].key_log(&owner()).unwrap().memory_bytes(), 0);
}

#[test]
fn values_and_sets_keep_their_limits_and_their_kinds() {
    let mut replicas = Replicas::new();
    let too_large = Bytes::from(vec![0; MAX_VALUE_BYTES + 1]);
    assert_eq!(replicas.key(0).set(&too_large).unwrap_err().code, Code::TooLarge);
    replicas.set(0, &"\"".repeat(MAX_VALUE_BYTES));
    assert_eq!(replicas.key(0).change_set(&[], &[], 0).unwrap_err().code, Code::Refused);

    let (long, two) = (["x".repeat(MAX_MEMBER_BYTES + 1)], ["b".to_string(), "a".to_string()]);
    assert_eq!(replicas.key(1).change_set(&long, &[], 0).unwrap_err().code, Code::TooLarge);
    assert_eq!(replicas.key(1).change_set(&two, &two, 0).unwrap_err().code, Code::Malformed);
    replicas.write(1, replicas.key(1).change_set(&two, &[], 0).unwrap());
    assert_eq!(replicas.key(1).describe().value.as_deref(), Some(r#"["a","b"]"#));
    assert_eq!(replicas.key(1).set(&Bytes::new()).unwrap_err().code, Code::Refused);
    assert_eq!(eventual_keys(&replicas.catalogs[1], owner(), "p/", "", 9), [KEY]);
    assert!(eventual_keys(&replicas.catalogs[1], owner(), "p/", KEY, 9).is_empty());
}

#[test]
fn a_page_names_its_last_key_and_a_cursor_keeps_it() {
    let keys = ["a", "b-c", "d"].map(String::from);
    let describe = |key: &str| KeyInfo {
        version: 1,
        ..KeyInfo::absent(key, Consistency::Hybrid, Guarantee::Sequential)
    };
    assert_eq!(fill_page(&keys, 2, describe).1.as_deref(), Some("b-c"));
    assert_eq!(fill_page(&keys, 3, describe).1, None);
    let parse = |text: &str| Position::parse(text, Consistency::Hybrid);
    for text in ["hybrid-1-2-3", "hybrid-1-2-3-b-c"] {
        assert_eq!(parse(text).unwrap().text(Consistency::Hybrid), text);
    }
    assert_eq!(parse("ledger-4").unwrap_err().code, Code::CursorExpired);
    assert_eq!(parse("hybrid-1").unwrap_err().code, Code::Malformed);
}

#[derive(Default)]
struct Sorted(BTreeMap<String, Entry>);

impl Entries for Sorted {
    fn get(&self, key: &str) -> Option<&Entry> {
        self.0.get(key)
    }

    fn insert(&mut self, entry: Entry) {
        self.0.insert(entry.key.to_string(), entry);
    }

    fn remove(&mut self, key: &str) {
        self.0.remove(key);
    }

    fn by_key(&self, start: &str) -> Box<dyn Iterator<Item = &Entry> + '_> {
        Box::new(self.0.range(start.to_string()..).map(|(_, entry)| entry))
    }

    fn by_version(&self, after: u64) -> Box<dyn Iterator<Item = &Entry> + '_> {
        let mut newer: Vec<_> = self.0.values().filter(|entry| entry.version > after).collect();
        newer.sort_by_key(|entry| entry.version);
        Box::new(newer.into_iter())
    }
}

/// An owner's table on the ledger. It forgets removals at once, which is the worst case for a replay.
#[derive(Default)]
struct TestLedger {
    table: Table<Sorted>,
    now: Time,
    /// Every value that the key has had.
    values: Vec<Bytes>,
}

impl TestLedger {
    fn key<'a>(&'a self, writes: &'a [ProvisionalWrite]) -> HybridKey<'a> {
        HybridKey { key: KEY, writes, view: self.table.view(), now: self.now }
    }

    fn apply(&mut self, changes: Vec<Change>) -> bool {
        let value = changes.iter().find_map(|change| match &change.action {
            Action::Set(value) if change.key.as_str() == KEY => Some(value.clone()),
            _ => None,
        });
        let (write, limits) = (Operation::Write(changes), Limits { removals: 0, ..Limits::LEDGER });
        let is_applied = self.table.apply(&write, None, self.now, u64::MAX, limits).is_ok();
        self.values.extend(value.filter(|_| is_applied));
        is_applied
    }

    fn write(&mut self, value: Option<Bytes>) {
        let action = value.map_or(Action::Remove, Action::Set);
        assert!(self.apply(vec![Change::new(KEY.parse().unwrap(), action)]));
    }

    fn write_provisionally(&self, writes: &mut Vec<ProvisionalWrite>, id: u64, is_removal: bool) {
        let value = (!is_removal).then(|| Bytes::from(id.to_string()));
        let write = self.key(writes).next_write(id, owner(), Time(id), value);
        writes.push(write);
    }

    fn replay(&mut self, writes: &[ProvisionalWrite], room: usize) {
        let changes = self.key(writes).replay(room, true);
        assert!(changes.len() <= room && self.apply(changes));
    }

    fn describe(&self, writes: &[ProvisionalWrite]) -> KeyInfo {
        self.key(writes).describe(Guarantee::Linearizable)
    }
}

#[test]
fn writes_in_a_row_all_win_or_all_lose() {
    for is_overtaken in [false, true] {
        let (mut ledger, mut writes) = (TestLedger::default(), Vec::new());
        ledger.write(Some("old".into()));
        (1..=4).for_each(|id| ledger.write_provisionally(&mut writes, id, id == 2));
        let info = ledger.describe(&writes);
        assert_eq!((info.value.as_deref(), info.guarantee), (Some("4"), Guarantee::Provisional));
        if is_overtaken {
            ledger.write(Some("other".into()));
        }
        ledger.replay(&writes, 3);
        ledger.replay(&writes, 3);
        let info = ledger.describe(&writes);
        let expected = match is_overtaken {
            true => (Some("other"), vec![Some("1"), None, Some("3"), Some("4")]),
            false => (Some("4"), Vec::new()),
        };
        assert_eq!((info.value.as_deref(), lost(&info)), expected);
        assert_eq!(info.guarantee, Guarantee::Linearizable);
    }
}

#[test]
fn a_write_that_has_won_neither_returns_nor_shows_as_lost() {
    let (mut ledger, mut writes) = (TestLedger::default(), Vec::new());
    ledger.write_provisionally(&mut writes, 1, false);
    let late = ledger.key(&writes).replay(MAX_CHANGES, true);
    ledger.replay(&writes, MAX_CHANGES);
    ledger.write(None);
    assert!(!ledger.apply(late));
    let absent = KeyInfo::absent(KEY, Consistency::Hybrid, Guarantee::Linearizable);
    assert_eq!(ledger.describe(&writes), absent);

    // A node returns with the record after the ledger has dropped its verdict.
    ledger.now = Time(2 * VERDICT_KEPT_MS);
    assert!(ledger.apply(vec![Change::new(verdict_key(1), Action::Remove)]));
    assert!(ledger.key(&writes).may_lack_records());
    ledger.replay(&writes, MAX_CHANGES);
    assert_eq!(ledger.values, [Bytes::from("1")]);
}

/// Steps: a kind, a node, and a further choice.
fn steps(kinds: u8) -> impl Strategy<Value = Vec<(u8, usize, usize)>> {
    vec((0..kinds, 0..NODES, 0..NODES), 0..30)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn eventual_values_converge_in_any_order(steps in steps(4)) {
        let (mut replicas, mut last) = (Replicas::new(), None);
        for (at, (kind, node, other)) in steps.into_iter().enumerate() {
            match kind {
                0 => replicas.copy(other, node),
                1 => {
                    replicas.write(node, replicas.key(node).remove());
                    last = None;
                }
                _ => {
                    replicas.set(node, &at.to_string());
                    last = Some(at.to_string());
                }
            }
        }
        prop_assert_eq!(replicas.converge().value, last);
    }

    #[test]
    fn a_set_keeps_every_addition_that_no_removal_has_seen(steps in steps(3)) {
        let mut replicas = Replicas::new();
        // The additions that each node has seen, as their members and steps.
        let mut seen = vec![BTreeSet::<(usize, usize)>::new(); NODES];
        let mut removed = BTreeSet::<(usize, usize)>::new();
        for (at, (kind, node, other)) in steps.into_iter().enumerate() {
            if kind == 0 {
                replicas.copy(other, node);
                seen[node] = &seen[node] | &seen[other];
                continue;
            }
            let (member, key) = ([other.to_string()], replicas.key(node));
            removed.extend(seen[node].iter().filter(|(member, _)| *member == other));
            let changes = if kind == 1 {
                seen[node].insert((other, at));
                key.change_set(&member, &[], at as u64)
            } else {
                key.change_set(&[], &member, 0)
            };
            replicas.write(node, changes.unwrap());
        }
        replicas.converge();
        let kept = seen.iter().flatten().filter(|addition| !removed.contains(*addition));
        let expected: BTreeSet<_> = kept.map(|(member, _)| member.to_string()).collect();
        prop_assert_eq!(replicas.key(0).as_set().members, Vec::from_iter(expected));
    }

    #[test]
    fn a_provisional_write_applies_once_or_shows_as_lost(steps in steps(6)) {
        let mut ledger = TestLedger::default();
        let mut known = vec![Vec::<ProvisionalWrite>::new(); NODES];
        let mut in_flight = vec![Vec::<Change>::new(); NODES];
        for (id, (kind, node, other)) in (0_u64..).zip(steps) {
            match kind {
                0 => ledger.write((other > 0).then(|| Bytes::from(format!("direct {id}")))),
                1 => {
                    let new = known[other].iter().rev().find(|it| !known[node].contains(it)).cloned();
                    known[node].extend(new);
                }
                2 => in_flight[node] = ledger.key(&known[node]).replay(2 + other, true),
                3 => {
                    ledger.apply(in_flight[node].clone());
                }
                _ => ledger.write_provisionally(&mut known[node], id, other == 0),
            }
        }
        let mut all = known.concat();
        all.sort_by_key(|write| write.id);
        all.dedup();
        let foreseen = ledger.describe(&all);
        all.reverse();
        prop_assert_eq!(&ledger.describe(&all), &foreseen);
        ledger.replay(&all, MAX_CHANGES);
        for changes in in_flight {
            ledger.apply(changes);
        }
        let info = ledger.describe(&all);
        prop_assert_eq!(info.guarantee, Guarantee::Linearizable);
        prop_assert_eq!((&info.value, &info.lost), (&foreseen.value, &foreseen.lost));
        for write in &all {
            let verdict = Recorded::of(ledger.table.view(), write.id).unwrap().verdict;
            let times = ledger.values.iter().filter(|it| Some(*it) == write.value.as_ref()).count();
            prop_assert_eq!(times, usize::from(verdict == Verdict::Set));
        }
        let losers = ledger.key(&all).decided(|verdict| verdict == Verdict::Lost);
        prop_assert_eq!(info.lost.len(), losers.len());
    }
}

#[test]
fn a_removed_node_has_no_provisional_writes() {
    let mut replicas = Replicas::new();
    let key = records::entry_key(owner(), Consistency::Hybrid, KEY, Some(1));
    replicas.write(0, vec![(key, Some(node_catalog::pack(&1_u64)))]);
    let all = super::hybrid::all_keys();
    for (removed, count) in [(1, 1), (0, 0)] {
        let is_removed = |node: &PublicKey| *node == secret(removed).public();
        let found = records::provisional(&replicas.catalogs[0], owner(), &all, is_removed);
        assert_eq!(found.len(), count);
    }
}
