//! The two keys that record a snapshot: its root on the ledger, and its details in the cluster.

use crate::{EntryInfo, Metadata, kv::KeyWrite, request::list::CommitKeys};
use identity::Digest;
use objects::Cid;
use protocol::{catalog::Name, kv::Prefixes};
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

    fn key_below(&self, prefix: &str) -> String {
        format!("{prefix}{}", self.snapshot.replace('@', "/"))
    }
}
