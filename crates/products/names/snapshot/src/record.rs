//! Records snapshots on the ledger, by a commit in two phases.

use crate::Node;
use api::{
    Code, EntryInfo,
    request::{
        call,
        list::{GetKey, ListKeys},
    },
    snapshot_record::SnapshotRecord,
};
use client::{Exit, Failure, text};
use protocol::kv::Prefixes;
use std::collections::{BTreeMap, BTreeSet};

/// Puts the root of one of the owner's snapshots on the ledger, and its metadata into the cluster.
/// Returns the key on the ledger.
///
/// # Errors
/// If the commit is refused, or its outcome is unknown. The snapshot stays.
pub async fn add(node: &Node, entry: &EntryInfo) -> Result<String, Failure> {
    let record = SnapshotRecord::of(entry);
    let Err(error) = call(&**node, record.commit(entry.metadata.clone())).await else {
        return Ok(record.key());
    };
    let state = if error.code == Code::OutcomeUnknown { "may not be" } else { "is not" };
    let remedy = match error.code {
        Code::TooLarge => "remove recorded snapshots or other ledger keys, and then run",
        _ => "try again with",
    };
    let message = format!("{} is saved, but {state} recorded: {}", entry.reference, error.message);
    let name = text::shell_quote(&entry.reference);
    Err(Failure::new(Exit::Unverified, message)
        .with_code(error.code)
        .next(format!("{remedy}: polity snapshot record {name}")))
}

/// Removes the record of one of the owner's snapshots. One without a record needs no quorum.
///
/// # Errors
/// If the commit is refused, or its outcome is unknown.
pub async fn remove(node: &Node, entry: &EntryInfo) -> Result<(), Failure> {
    let record = SnapshotRecord::of(entry);
    if !record.has_valid_keys() {
        return Ok(());
    }
    let found = match call(&**node, GetKey { key: record.key(), local: true }).await {
        // An older node has no keys.
        Err(error) if error.code == Code::NotFound => return Ok(()),
        found => found?,
    };
    if found.bytes().is_some_and(|value| record.is_in(value)) {
        call(&**node, record.removal()).await.map_err(|error| {
            let message =
                format!("cannot remove the record of {}: {}", entry.reference, error.message);
            let command = |change: &api::kv::KeyWrite| {
                format!("polity kv remove {}", text::shell_quote(&change.key))
            };
            let commands: Vec<_> = record.removal().changes.iter().map(command).collect();
            let next = format!("when the ledger works, run: {}", commands.join("; "));
            Failure { message, ..error.into() }.next(next)
        })?;
    }
    Ok(())
}

/// For each snapshot, the key that records it with its present root, by this node's copy of the ledger.
/// The keys of another owner's snapshots begin with that owner.
///
/// # Errors
/// If the node refuses.
pub async fn keys_of(node: &Node, entries: &[EntryInfo]) -> Result<Vec<Option<String>>, Failure> {
    let mut values = BTreeMap::<(_, String), Option<String>>::new();
    for owner in entries.iter().map(|entry| entry.owner).collect::<BTreeSet<_>>() {
        let mut after = None;
        loop {
            let prefix = format!("{owner}/{}", Prefixes::RECORDED);
            let page =
                match call(&**node, ListKeys { prefix, after, limit: None, local: true }).await {
                    // An older node has no keys.
                    Err(error) if error.code == Code::NotFound => break,
                    page => page?,
                };
            values.extend(page.keys.into_iter().map(|found| ((owner, found.key), found.value)));
            after = page.next;
            if after.is_none() {
                break;
            }
        }
    }
    let key_of = |entry: &EntryInfo| {
        let record = SnapshotRecord::of(entry);
        let value = values.get(&(entry.owner, record.key()))?.as_ref()?;
        let key = match is_own(entry) {
            true => record.key(),
            false => format!("{}/{}", entry.owner, record.key()),
        };
        record.is_in(value.as_bytes()).then_some(key)
    };
    Ok(entries.iter().map(key_of).collect())
}

/// Whether a snapshot belongs to the node's owner, which its reference then leaves out.
pub fn is_own(entry: &EntryInfo) -> bool {
    entry.reference == SnapshotRecord::of(entry).snapshot
}

/// Refuses a name that leaves no room for the keys of its records.
pub(crate) fn check_name(name: &str) -> Result<(), Failure> {
    if SnapshotRecord::new(name, Some("2000-01-01T00:00:00Z"), None).has_valid_keys() {
        return Ok(());
    }
    Err(Failure::usage("the name of a recorded snapshot has at most 223 bytes"))
}
