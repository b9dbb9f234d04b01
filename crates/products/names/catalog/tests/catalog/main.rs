//! Tests of the catalog with signed records, and of replicas that talk to each other.

#![allow(clippy::unwrap_used)]

mod merging;
mod paths;
mod queries;
mod repair;

use catalog::{Catalog, CheckedRecord, Config, EntryKey, SyncState};
use identity::{Digest, NetworkId, PublicKey, SecretKey};
use protocol::{
    Time,
    catalog::{Entry, Record, RecordNumber},
};

const NETWORK: NetworkId = NetworkId(Digest([1; 32]));
const OWNER: PublicKey = PublicKey([9; 32]);
const DAY_MS: u64 = 86_400_000;
/// What the ledger says about every writer.
const ADMITTED: Option<(PublicKey, Time)> = Some((OWNER, Time(u64::MAX)));

fn writer(number: u8) -> SecretKey {
    SecretKey::from_seed([number; 32])
}

fn key(text: &str) -> EntryKey {
    let (name, version) = text.split_once('@').map_or((text, None), |(name, it)| (name, Some(it)));
    EntryKey {
        owner: OWNER,
        name: name.parse().unwrap(),
        version: version.map(|it| it.parse().unwrap()),
    }
}

fn unsigned(name: &str, time_ms: u64, entry: Option<Entry>) -> Record {
    let EntryKey { owner, name, version } = key(name);
    Record { owner, name, version, number: RecordNumber::at(Time(time_ms)), holder: None, entry }
}

fn record(by: u8, name: &str, time_ms: u64, entry: Option<Entry>) -> CheckedRecord {
    CheckedRecord::sign(unsigned(name, time_ms, entry), NETWORK, &writer(by)).unwrap()
}

fn tagged(tag: &str) -> Option<Entry> {
    Some(Entry { tags: [tag.into()].into(), ..Entry::default() })
}

fn catalog_of<'a>(records: impl IntoIterator<Item = &'a CheckedRecord>) -> Catalog {
    let mut catalog = Catalog::new(Config::default(), SyncState::new(Time(0)));
    records.into_iter().for_each(|record| catalog.merge(record.clone()));
    catalog
}

/// The tag of the entry that wins.
fn tag_of(catalog: &Catalog, name: &str) -> Option<String> {
    catalog.entry(&key(name))?.decode().entry?.tags.pop_first()
}
