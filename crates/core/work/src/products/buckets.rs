//! The part of buckets that the cluster's log orders: the root of each index, and the changes that
//! it does not contain yet.
//!
//! A member checks the conditions of a write against one version, and proposes a [`Commit`] that
//! names the keys which it read. The commit applies only if none of them has changed since.

use identity::PublicKey;
use objects::Cid;
use protocol::{Time, pairs};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, ops::Range};

/// Removed buckets that are remembered, so that an outdated name does not bring one back.
const MAX_REMOVED: usize = 4_096;
/// The encoded size of a record without its texts, roughly.
const RECORD_BYTES: usize = 80;

/// The value of a key. The stored names are short, because an index repeats them for every key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Record {
    #[serde(rename = "c")]
    pub cid: Cid,
    #[serde(rename = "s")]
    pub size_bytes: u64,
    /// The size of all blocks, for the entry in a directory.
    #[serde(rename = "d")]
    pub dag_size_bytes: u64,
    #[serde(rename = "e")]
    pub etag: String,
    #[serde(rename = "m")]
    pub modified: Time,
    #[serde(rename = "a", default, skip_serializing_if = "Vec::is_empty")]
    pub attributes: Vec<(String, String)>,
}

/// A key with its new record, or with `None` for a deletion.
pub type Change = (String, Option<Record>);

/// The approximate encoded size of a key with its record.
pub fn entry_bytes(key: &str, record: Option<&Record>) -> usize {
    let attributes = record.iter().flat_map(|record| &record.attributes);
    let texts: usize = attributes.map(|(name, value)| name.len() + value.len() + 4).sum();
    RECORD_BYTES + key.len() + record.map_or(0, |record| record.etag.len()) + texts
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Commit {
    pub by: PublicKey,
    /// The id of this member's last applied commit. A repeated or late commit thus has no effect.
    pub previous: u64,
    pub id: u64,
    pub bucket: String,
    /// The version of the table in which the member read `reads`.
    pub seen: u64,
    pub reads: Vec<Range<String>>,
    pub action: Action,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Action {
    /// Creates a bucket, or restores one.
    Open(Index),
    Write(Vec<Change>),
    Remove,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum BucketInput {
    Commit(Box<Commit>),
    /// Replaces the index with the version `from` by one that contains more of the changes.
    Flush {
        bucket: String,
        from: u64,
        index: Index,
    },
}

/// The tree of a bucket, with all changes up to a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Index {
    /// When the bucket was created. It tells apart buckets that had the same name.
    pub created: Time,
    pub root: Cid,
    pub version: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bucket {
    pub index: Index,
    /// The version of its last change.
    pub version: u64,
    /// The changes after the index, with their versions.
    #[serde(with = "pairs")]
    pub pending: BTreeMap<String, (u64, Option<Record>)>,
    pub pending_bytes: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BucketTable {
    /// Grows with every input that has an effect.
    pub version: u64,
    #[serde(with = "pairs")]
    pub buckets: BTreeMap<String, Bucket>,
    /// The creation time of each removed bucket, and the version of its removal.
    #[serde(with = "pairs")]
    pub removed: BTreeMap<String, (Time, u64)>,
    #[serde(with = "pairs")]
    last_commits: BTreeMap<PublicKey, u64>,
}

impl BucketTable {
    pub fn is_unused(&self) -> bool {
        self.version == 0
    }

    pub fn last_commit(&self, member: &PublicKey) -> u64 {
        self.last_commits.get(member).copied().unwrap_or_default()
    }

    pub fn pending_bytes(&self) -> u64 {
        self.buckets.values().map(|bucket| bucket.pending_bytes).sum()
    }

    pub fn was_removed(&self, name: &str, index: &Index) -> bool {
        self.removed.get(name).is_some_and(|(created, _)| *created >= index.created)
    }

    /// Whether an index is of a new bucket, or newer than the table's state of its bucket.
    pub fn can_open(&self, name: &str, index: &Index) -> bool {
        match self.buckets.get(name) {
            Some(bucket) => bucket.index.created == index.created && bucket.version < index.version,
            None => !self.was_removed(name, index),
        }
    }

    pub fn apply(&mut self, input: BucketInput) {
        match input {
            BucketInput::Commit(commit) => self.commit(*commit),
            BucketInput::Flush { bucket, from, index } => {
                let bucket = self.buckets.get_mut(&bucket);
                let Some(bucket) = bucket.filter(|it| it.index.version == from) else { return };
                bucket.index = index;
                bucket.pending.retain(|_, (version, _)| *version > index.version);
                let sizes = bucket.pending.iter().map(|(key, it)| entry_bytes(key, it.1.as_ref()));
                bucket.pending_bytes = sizes.sum::<usize>() as u64;
                self.version += 1;
            }
        }
    }

    fn commit(&mut self, commit: Commit) {
        let Commit { by, previous, id, bucket: name, seen, reads, action } = commit;
        let is_valid = match (&action, self.buckets.get(&name)) {
            (Action::Open(index), _) => self.can_open(&name, index),
            (_, bucket) => {
                bucket.is_some_and(|it| !reads.iter().any(|keys| it.changed(keys, seen)))
            }
        };
        if !is_valid || self.last_commit(&by) != previous {
            return;
        }
        self.last_commits.insert(by, id);
        self.version += 1;
        match action {
            Action::Open(index) => {
                self.version = self.version.max(index.version);
                let (version, pending) = (self.version, BTreeMap::new());
                let index = Index { version, ..index };
                self.buckets.insert(name, Bucket { index, version, pending, pending_bytes: 0 });
            }
            Action::Write(changes) => {
                let bucket = self.buckets.get_mut(&name).expect("the commit is valid");
                bucket.version = self.version;
                for (key, record) in changes {
                    bucket.pending_bytes += entry_bytes(&key, record.as_ref()) as u64;
                    bucket.pending.insert(key, (self.version, record));
                }
            }
            Action::Remove => {
                let bucket = self.buckets.remove(&name).expect("the commit is valid");
                self.removed.insert(name, (bucket.index.created, self.version));
                if self.removed.len() > MAX_REMOVED {
                    let oldest = self.removed.values().map(|(_, version)| *version).min();
                    self.removed.retain(|_, (_, version)| Some(*version) != oldest);
                }
            }
        }
    }
}

impl Bucket {
    pub fn pending_in<'a>(
        &'a self,
        keys: &'a Range<String>,
    ) -> impl Iterator<Item = (&'a String, &'a (u64, Option<Record>))> {
        self.pending.range::<String, _>(&keys.start..).take_while(|(key, _)| **key < keys.end)
    }

    /// Whether any of these keys may have changed after a version.
    fn changed(&self, keys: &Range<String>, seen: u64) -> bool {
        self.index.version > seen || self.pending_in(keys).any(|(_, (version, _))| *version > seen)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::Codec;

    fn index(version: u64) -> Index {
        Index { created: Time(1), root: Cid::of(Codec::Raw, &[]), version }
    }

    /// A commit of a member that has just read the key "k".
    fn commit(table: &BucketTable, member: u8, action: Action) -> BucketInput {
        let (by, reads) = (PublicKey([member; 32]), vec!["k".into().."k\0".into()]);
        let (previous, seen, bucket) = (table.last_commit(&by), table.version, "b".into());
        BucketInput::Commit(Box::new(Commit {
            by,
            previous,
            id: previous + 1,
            bucket,
            seen,
            reads,
            action,
        }))
    }

    fn write(table: &BucketTable, member: u8, key: &str) -> BucketInput {
        commit(table, member, Action::Write(vec![(key.into(), None)]))
    }

    fn opened() -> BucketTable {
        let mut table = BucketTable::default();
        table.apply(commit(&table, 1, Action::Open(index(0))));
        table
    }

    fn has_effect(table: &mut BucketTable, input: &BucketInput) -> bool {
        let before = table.clone();
        table.apply(input.clone());
        *table != before
    }

    #[test]
    fn a_commit_applies_once_and_only_if_its_reads_still_hold() {
        let mut table = opened();
        let (other, first, second) =
            (write(&table, 1, "l"), write(&table, 2, "k"), write(&table, 3, "k"));
        let flush = BucketInput::Flush { bucket: "b".into(), from: 1, index: index(3) };
        let inputs = [&other, &other, &first, &second, &flush, &flush, &second];
        let effects = inputs.map(|input| has_effect(&mut table, input));
        assert_eq!(effects, [true, false, true, false, true, false, false]);
    }

    #[test]
    fn a_flush_keeps_the_changes_that_came_during_it() {
        let mut table = opened();
        for key in ["a", "b", "a"] {
            table.apply(write(&table, 1, key));
        }
        table.apply(BucketInput::Flush { bucket: "b".into(), from: 1, index: index(3) });
        assert_eq!(Vec::from_iter(table.buckets["b"].pending.keys()), ["a"]);
    }

    #[test]
    fn only_a_later_index_of_a_bucket_that_was_not_removed_is_restored() {
        let mut table = opened();
        assert!(!table.can_open("b", &index(1)) && table.can_open("b", &index(2)));
        table.apply(commit(&table, 1, Action::Remove));
        assert!(!table.can_open("b", &index(9)));
        assert!(table.can_open("b", &Index { created: Time(2), ..index(0) }));
    }
}
