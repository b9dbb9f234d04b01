//! Where the catalog has the records of eventual and hybrid keys.
//!
//! | name | holds |
//! | --- | --- |
//! | `.kv/e/KEY` | the value of an eventual key |
//! | `.kv/e/KEY@ID` | one addition to a set |
//! | `.kv/h/KEY@ID` | one provisional write |

use api::{ApiError, Code, kv::Consistency};
use catalog::{Catalog, CheckedRecord, EntryKey};
use identity::PublicKey;
use node_catalog::version_of_id;
use protocol::{
    catalog::{Entry, Name},
    kv::Selection,
    limits::NAME_BYTES,
};
use std::sync::Arc;

/// Both begin with [`catalog::KV_NAMES`], and have the same length.
const EVENTUAL: &str = ".kv/e/";
const HYBRID: &str = ".kv/h/";
const MAX_KEY_BYTES: usize = NAME_BYTES - EVENTUAL.len();
/// The records that one request reads at most. Only another owner's dishonest node writes more.
pub(super) const MAX_READ_RECORDS: usize = 100_000;

/// A record to write. A deletion has no entry.
pub(super) type RecordChange = (EntryKey, Option<Entry>);

pub(super) fn check_key(key: &str) -> Result<(), ApiError> {
    if key.len() <= MAX_KEY_BYTES {
        return Ok(());
    }
    let message = format!("an eventual or hybrid key has at most {MAX_KEY_BYTES} bytes");
    Err(ApiError::new(Code::TooLarge, message).next("choose a shorter key"))
}

pub(super) fn names_of(consistency: Consistency) -> &'static str {
    if consistency == Consistency::Hybrid { HYBRID } else { EVENTUAL }
}

/// The name is valid if the key is, and has passed [`check_key`].
pub(super) fn entry_key(
    owner: PublicKey,
    consistency: Consistency,
    key: &str,
    id: Option<u64>,
) -> EntryKey {
    let name = Name::lower_bound(&format!("{}{key}", names_of(consistency)));
    EntryKey { owner, name, version: id.map(version_of_id) }
}

/// The key of a record whose name begins with one of [`names_of`].
pub(super) fn key_of(entry: &EntryKey) -> &str {
    &entry.name.as_str()[EVENTUAL.len()..]
}

/// The winning records of some keys, sorted, without deletions.
pub(super) fn entries(
    catalog: &Catalog,
    owner: PublicKey,
    consistency: Consistency,
    keys: &Selection,
    limit: usize,
) -> Vec<Arc<CheckedRecord>> {
    let start = format!("{}{}", names_of(consistency), keys.start);
    let names = Selection { start, is_exact: keys.is_exact };
    let following = catalog.free_entries(owner, &names.start);
    following.take_while(|it| names.contains(it.key.name.as_str())).take(limit).cloned().collect()
}

/// Up to `limit` eventual keys that begin with `start`, and sort after `after`.
pub(super) fn eventual_keys(
    catalog: &Catalog,
    owner: PublicKey,
    start: &str,
    after: &str,
    limit: usize,
) -> Vec<String> {
    let (first, mut keys) = (format!("{EVENTUAL}{start}"), Vec::new());
    let mut from = first.clone().max(format!("{EVENTUAL}{after}\0"));
    // One search for each key skips the members of its set.
    while keys.len() < limit {
        let next = catalog.free_entries(owner, &from).next();
        let Some(record) = next.filter(|it| it.key.name.as_str().starts_with(&first)) else {
            break;
        };
        keys.push(key_of(&record.key).to_string());
        from = format!("{}\0", record.key.name);
    }
    keys
}

/// The records of provisional writes, sorted, without those of removed nodes. A thief can date such a
/// record back, and the owner's other nodes would take it to the ledger.
pub(super) fn provisional(
    catalog: &Catalog,
    owner: PublicKey,
    keys: &Selection,
    is_removed: impl Fn(&PublicKey) -> bool,
) -> Vec<Arc<CheckedRecord>> {
    let mut found = entries(catalog, owner, Consistency::Hybrid, keys, MAX_READ_RECORDS);
    found.retain(|record| !is_removed(&record.writer));
    found
}
