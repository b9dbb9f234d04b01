//! The two keys that record a snapshot: its root on the ledger, and its details in the cluster.

use crate::{EntryInfo, Metadata, kv::KeyWrite, request::list::CommitKeys};
use identity::Digest;
use objects::Cid;
use protocol::{
    catalog::{Name, Version},
    kv::Prefixes,
};
use serde::{Deserialize, Serialize};

/// The value of a key below [`Prefixes::RECORDED`], as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotRecord {
    /// `NAME@VERSION` or `NAME`, without the owner.
    pub snapshot: String,
    /// A program can register a snapshot without one.
    pub root: Option<Cid>,
    /// The id of the signed request, if one has registered the snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<Digest>,
}

impl SnapshotRecord {
    pub fn new(name: &str, version: Option<&str>, root: Option<Cid>) -> Self {
        let snapshot = version.map_or_else(|| name.to_owned(), |it| format!("{name}@{it}"));
        Self { snapshot, root, request: None }
    }

    pub fn of(entry: &EntryInfo) -> Self {
        Self::new(&entry.name, entry.version.as_deref(), entry.cid)
    }

    /// Whether the value of a key records this snapshot with this root.
    pub fn is_in(&self, value: &[u8]) -> bool {
        serde_json::from_slice::<Self>(value)
            .is_ok_and(|found| found.snapshot == self.snapshot && found.root == self.root)
    }

    /// The key on the ledger.
    pub fn key(&self) -> String {
        self.key_below(Prefixes::RECORDED)
    }

    /// Whether the snapshot's name is short enough for both keys.
    pub fn has_valid_keys(&self) -> bool {
        self.key_below(Prefixes::SNAPSHOTS).parse::<Name>().is_ok()
    }

    /// The commit that writes both keys. It can be repeated.
    pub fn commit(&self, details: Metadata) -> CommitKeys {
        let set = |prefix: &str, value: serde_json::Value| KeyWrite {
            key: self.key_below(prefix),
            value: Some(value.to_string()),
            ..KeyWrite::default()
        };
        let record = set(Prefixes::RECORDED, serde_json::json!(self));
        CommitKeys { changes: vec![set(Prefixes::SNAPSHOTS, details.into()), record] }
    }

    /// The commit that removes both keys.
    pub fn removal(&self) -> CommitKeys {
        let remove = |prefix: &str| KeyWrite {
            key: self.key_below(prefix),
            remove: true,
            ..KeyWrite::default()
        };
        CommitKeys { changes: vec![remove(Prefixes::SNAPSHOTS), remove(Prefixes::RECORDED)] }
    }

    /// A key cannot contain `@`, so `db@1.0.0` gets `db/1.0.0`. A name that ends like that gets a
    /// further `~`, which no version has, so that no two snapshots share a key.
    fn key_below(&self, prefix: &str) -> String {
        if self.snapshot.contains('@') {
            return format!("{prefix}{}", self.snapshot.replace('@', "/"));
        }
        let last = self.snapshot.rsplit_once('/').map(|(_, last)| last.trim_end_matches('~'));
        let looks_versioned = last.is_some_and(|it| it.parse::<Version>().is_ok());
        format!("{prefix}{}{}", self.snapshot, if looks_versioned { "~" } else { "" })
    }
}

#[cfg(test)]
mod tests {
    use super::SnapshotRecord;

    #[test]
    fn a_name_that_ends_like_a_version_has_its_own_key() {
        for (name, version, key) in [
            ("db", None, ".recorded/db"),
            ("db/main", None, ".recorded/db/main"),
            ("db", Some("1.0.0"), ".recorded/db/1.0.0"),
            ("db/1.0.0", None, ".recorded/db/1.0.0~"),
            ("db/1.0.0~", None, ".recorded/db/1.0.0~~"),
            ("db/2027-01-31T02:00:00Z", None, ".recorded/db/2027-01-31T02:00:00Z~"),
        ] {
            let record = SnapshotRecord::new(name, version, None);
            assert_eq!(record.key(), key);
            assert!(record.has_valid_keys(), "{key}");
        }
    }
}
