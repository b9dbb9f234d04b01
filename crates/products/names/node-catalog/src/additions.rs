//! Gives entries the meaning of an observed-remove set, if they are written as additions.
//!
//! An addition is a copy of the entry in a record of its own. Every later write of that name deletes
//! the additions that its node has seen. An addition that is left was concurrent, and the owner's nodes
//! merge it into the entry.

use crate::{CatalogReplica, PendingWrite, pack, unpack, version_of_id};
use api::{ApiError, Code, Metadata, buckets::BUCKET_FIELD};
use catalog::{Catalog, CheckedRecord, EntryKey};
use concurrency::lock;
use identity::{Digest, PublicKey};
use protocol::{
    catalog::{Entry, Name, Version},
    kv::KV_RULES,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    mem,
    sync::{Arc, Mutex},
};
use tokio::sync::Notify;

/// A digest of the entry's key follows.
const ADDITIONS: &str = ".added/";
/// The peers that are asked for missing deletions before an entry is changed.
const ASKED_PEERS: usize = 8;

#[derive(Serialize, Deserialize)]
struct Addition {
    name: Name,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    version: Option<Version>,
    entry: Entry,
}

/// The names of the own additions whose entries may lack them.
#[derive(Default)]
pub(crate) struct Unchecked {
    names: Mutex<BTreeSet<Name>>,
    grown: Notify,
}

impl Unchecked {
    /// Takes note of a record of this node's owner that has been merged.
    pub(crate) fn note(&self, catalog: &Catalog, key: &EntryKey) {
        let is_addition = key.name.as_str().starts_with(ADDITIONS);
        let name = if is_addition { key.name.clone() } else { additions_name(key) };
        if !additions(catalog, key.owner, &name).is_empty() {
            lock(&self.names).insert(name);
            self.grown.notify_one();
        }
    }
}

impl CatalogReplica {
    /// Writes a record of this node's owner in place of the additions that this node has seen.
    pub(crate) async fn replace(&self, change: PendingWrite) -> Result<CheckedRecord, ApiError> {
        self.replace_with(change, None).await
    }

    /// Writes an entry that survives concurrent writes of its name. Where this node cannot do that,
    /// the last write wins: for another owner's name, under older rules, and for an entry whose
    /// copy exceeds a record.
    pub(crate) async fn add(&self, change: PendingWrite) -> Result<CheckedRecord, ApiError> {
        let has_rules = self.home().chain.ledger().rules_of_next_block() >= KV_RULES;
        let is_possible = has_rules && change.key.owner == self.owner()?;
        let Some(entry) = change.entry.clone().filter(|_| is_possible) else {
            return self.write(change).await;
        };
        let (me, now) = (self.context.me(), self.home().clock.now());
        let number = self.lock().next_number(&me, &change.key, now).0.to_be_bytes();
        let id = Digest::of("polity addition", &[&me.0[..], &number[..]]).0;
        let id = u64::from_be_bytes(std::array::from_fn(|at| id[at]));
        let EntryKey { owner, name, version } = change.key.clone();
        let key =
            EntryKey { owner, name: additions_name(&change.key), version: Some(version_of_id(id)) };
        // The CID keeps the content while a concurrent deletion hides the entry.
        let cid = entry.cid;
        let copy = Entry { cid, ..pack(&Addition { name, version, entry }) };
        let holder = change.holder;
        let addition =
            || PendingWrite { holder, ..PendingWrite::new(key.clone(), Some(copy.clone())) };
        let fits = !self.check(addition()).is_err_and(|error| error.code == Code::TooLarge);
        let addition = fits.then(addition);
        self.replace_with(change, addition).await
    }

    async fn replace_with(
        &self,
        change: PendingWrite,
        addition: Option<PendingWrite>,
    ) -> Result<CheckedRecord, ApiError> {
        let seen = additions(&self.lock(), change.key.owner, &additions_name(&change.key));
        let mut changes: Vec<_> =
            seen.iter().map(|record| PendingWrite::new((*record.key).clone(), None)).collect();
        // Gossip keeps this order, so other nodes get the deletions before the entry.
        changes.extend(addition);
        changes.push(change);
        Ok(self.write_all(changes).await?.pop().expect("every change gives a record"))
    }

    /// Merges concurrent additions into their entries.
    pub(crate) async fn restore_additions(self) -> anyhow::Result<()> {
        if let Ok(owner) = self.owner() {
            let catalog = self.lock();
            let all = catalog.free_entries(owner, ADDITIONS);
            all.take_while(|record| record.key.name.as_str().starts_with(ADDITIONS))
                .for_each(|record| self.unchecked.note(&catalog, &record.key));
        }
        loop {
            self.unchecked.grown.notified().await;
            let mut names = mem::take(&mut *lock(&self.unchecked.names));
            names.retain(|name| self.restored(name).is_some());
            if !names.is_empty() {
                // A reconciliation can bring a write before the deletions that belong to it.
                self.reconcile_with_some(ASKED_PEERS).await;
            }
            for name in names {
                let Some(change) = self.restored(&name) else { continue };
                let key = change.key.to_string();
                if let Err(error) = self.write_all(vec![change]).await {
                    tracing::warn!(key, %error, "an entry lacks a concurrent addition");
                }
            }
        }
    }

    /// The write that gives an entry what it lacks of the additions with this name, if anything.
    fn restored(&self, name: &Name) -> Option<PendingWrite> {
        let ledger = self.home().chain.ledger();
        let owner = ledger.roster().represented_owner(&self.context.me())?;
        let mut records = additions(&self.lock(), owner, name);
        // The thief of a removed node can date an addition back, and it would outlast later writes.
        records.retain(|record| ledger.roster().node(&record.writer).is_some());
        let all: Vec<Addition> = records.iter().filter_map(|record| unpack(record)).collect();
        let first = all.first()?;
        let key = EntryKey { owner, name: first.name.clone(), version: first.version.clone() };
        let present = self.lock().entry(&key).cloned();
        let holder = records.iter().chain(&present).find_map(|record| record.holder);
        let present = present.and_then(|record| record.decode().entry);
        let merged = completed(present, all.into_iter().map(|it| it.entry))?;
        Some(PendingWrite { holder, ..PendingWrite::new(key, Some(merged)) })
    }
}

/// The entry with all additions, if it lacks any. The name of a bucket counts only because of who
/// wrote it, so this node must not sign one for others.
fn completed(present: Option<Entry>, added: impl IntoIterator<Item = Entry>) -> Option<Entry> {
    let merged = present.clone().into_iter().chain(added).reduce(merge)?;
    let fields = serde_json::from_str::<Metadata>(&merged.metadata).unwrap_or_default();
    (!fields.contains_key(BUCKET_FIELD) && present.as_ref() != Some(&merged)).then_some(merged)
}

fn additions_name(key: &EntryKey) -> Name {
    let digest = Digest::of("polity additions", &[key.to_string().as_bytes()]);
    format!("{ADDITIONS}{digest}").parse().expect("a digest can be part of a name")
}

fn additions(catalog: &Catalog, owner: PublicKey, name: &Name) -> Vec<Arc<CheckedRecord>> {
    let following = catalog.free_entries(owner, name.as_str());
    following.take_while(|record| record.key.name == *name).cloned().collect()
}

/// Gives an entry the tags and fields of another one that it lacks. An entry of another type adds
/// nothing.
fn merge(mut entry: Entry, other: Entry) -> Entry {
    if entry.entry_type != other.entry_type {
        return entry;
    }
    // The text is a JSON object or empty.
    let fields = |text: &str| serde_json::from_str::<Metadata>(text).unwrap_or_default();
    let mut all = fields(&entry.metadata);
    let known = all.len();
    for (field, value) in fields(&other.metadata) {
        all.entry(field).or_insert(value);
    }
    if all.len() > known {
        entry.metadata = serde_json::Value::Object(all).to_string();
    }
    entry.tags.extend(other.tags);
    entry.cid = entry.cid.or(other.cid);
    entry
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_merge_adds_what_is_missing_and_then_changes_nothing() {
        let entry = |tags: &[&str], metadata: &str| Entry {
            tags: tags.iter().map(ToString::to_string).collect(),
            metadata: metadata.into(),
            ..Entry::default()
        };
        let other = entry(&["b"], r#"{"x":2,"y":2}"#);
        let merged = merge(entry(&["a"], r#"{"x":1}"#), other.clone());
        assert_eq!(merged, entry(&["a", "b"], r#"{"x":1,"y":2}"#));
        assert_eq!(completed(Some(merged.clone()), [other.clone()]), None);
        assert_eq!(completed(None, [other.clone()]), Some(other));
        let bucket = entry(&[], &format!(r#"{{"{BUCKET_FIELD}":1}}"#));
        assert_eq!(completed(Some(merged), [bucket]), None);
    }
}
