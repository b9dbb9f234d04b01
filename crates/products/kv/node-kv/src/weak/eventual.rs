//! What the records of an eventual key mean, and which records a write adds.
//!
//! The catalog keeps the last value of each node, and the highest one wins. A value names the records
//! that its node had seen, so the others were concurrent. A set has one record for each addition, and a
//! removal deletes those that its node has.

use super::records::{self, MAX_READ_RECORDS, RecordChange};
use crate::errors::malformed;
use api::{
    ApiError, Code,
    kv::{Consistency, Guarantee, KeyInfo, LostWrite, SetInfo, text_or_base64},
};
use bytes::Bytes;
use catalog::{Catalog, CheckedRecord, EntryKey, KeyLog};
use identity::PublicKey;
use node_catalog::{pack, unpack};
use protocol::{catalog::RecordNumber, kv::Selection, printable};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, sync::Arc};

/// In Base64, and with the records of 150 nodes that it has seen, a value fits into a record.
pub(super) const MAX_VALUE_BYTES: usize = 16 << 10;
pub(super) const MAX_MEMBER_BYTES: usize = 1 << 10;
const MAX_MEMBERS: usize = 10_000;
const MAX_SET_BYTES: usize = 1 << 20;
/// Members that one request adds and removes.
const MAX_CHANGED_MEMBERS: usize = 1_000;
/// What one owner's records may take of every node's memory before its nodes refuse to add more.
const MAX_MEMORY_BYTES: u64 = 128 << 20;

#[derive(Serialize, Deserialize)]
struct Value {
    bytes: Bytes,
    /// The records of the key that the writer had.
    seen: Vec<(PublicKey, RecordNumber)>,
}

#[derive(Serialize, Deserialize)]
struct Addition {
    member: String,
}

/// The records of one key in this node's replica.
pub(super) struct EventualKey {
    owner: PublicKey,
    key: String,
    /// By rising rank. Only the first can be a deletion.
    values: Vec<Arc<CheckedRecord>>,
    additions: Vec<Arc<CheckedRecord>>,
    /// The highest number of an addition or its deletion.
    set_version: u64,
    is_full: bool,
}

impl EventualKey {
    pub(super) fn read(catalog: &Catalog, owner: PublicKey, key: &str) -> Self {
        let plain = records::entry_key(owner, Consistency::Eventual, key, None);
        let only = Selection { start: key.into(), is_exact: true };
        let mut additions =
            records::entries(catalog, owner, Consistency::Eventual, &only, MAX_READ_RECORDS);
        additions.retain(|record| record.key.version.is_some());
        let all = catalog.winners(owner, plain.name.as_str());
        let all = all.take_while(|record| !additions.is_empty() && record.key.name == plain.name);
        let set_version = all.map(|record| record.number.0).max().unwrap_or_default();
        let is_full = catalog.key_log(&owner).map_or(0, KeyLog::memory_bytes) >= MAX_MEMORY_BYTES;
        let values = catalog.records_of(&plain).to_vec();
        Self { owner, key: key.into(), values, additions, set_version, is_full }
    }

    /// A set has its members as its value, in a JSON array.
    pub(super) fn describe(&self) -> KeyInfo {
        let absent = KeyInfo::absent(&self.key, Consistency::Eventual, Guarantee::Eventual);
        let all: Vec<(&CheckedRecord, Option<Value>)> =
            self.values.iter().map(|record| (&**record, unpack(record))).collect();
        let Some(((winner, Some(value)), others)) = all.split_last() else {
            let members = self.as_set().members;
            if members.is_empty() {
                return absent;
            }
            let value = Some(serde_json::Value::from(members).to_string());
            return KeyInfo { value, version: self.set_version, ..absent };
        };
        let was_seen = |record: &CheckedRecord| {
            let mut seen = all.iter().filter_map(|(_, it)| it.as_ref()).flat_map(|it| &it.seen);
            seen.any(|(writer, number)| *writer == record.writer && *number >= record.number)
        };
        let lost = others.iter().filter(|(record, _)| !was_seen(record)).map(|(record, value)| {
            let (value, base64) =
                value.as_ref().map_or((None, None), |it| text_or_base64(&it.bytes));
            LostWrite { value, base64, node: record.writer, time: record.number.time() }
        });
        KeyInfo { version: winner.number.0, lost: lost.collect(), ..absent }
            .with_value(&value.bytes)
    }

    pub(super) fn set(&self, bytes: &Bytes) -> Result<Vec<RecordChange>, ApiError> {
        let (key, size) = (&self.key, bytes.len());
        if size > MAX_VALUE_BYTES {
            let message =
                format!("the value of {key} has {size} bytes, and the limit is {MAX_VALUE_BYTES}");
            return Err(too_large(message, "store large values as files, and their CIDs in keys"));
        }
        let present = self.value();
        if present.is_none() && !self.additions.is_empty() {
            return Err(ApiError::new(Code::Refused, format!("{key} is a set"))
                .next("change its members, or remove the key first"));
        }
        if present.is_none_or(|present| size > present.bytes.len()) {
            self.check_room()?;
        }
        let seen = self.values.iter().map(|record| (record.writer, record.number)).collect();
        Ok(vec![(self.entry_key(None), Some(pack(&Value { bytes: bytes.clone(), seen })))])
    }

    /// Removes the value, and the members that this node has seen.
    pub(super) fn remove(&self) -> Vec<RecordChange> {
        let additions = self.additions.iter().map(|record| (*record.key).clone());
        additions.chain([self.entry_key(None)]).map(|key| (key, None)).collect()
    }

    pub(super) fn as_set(&self) -> SetInfo {
        let members: BTreeSet<_> = self.members().map(|(_, member)| member).collect();
        let members = members.into_iter().collect();
        SetInfo { key: self.key.clone(), members, guarantee: Guarantee::Eventual }
    }

    pub(super) fn describe_set(&self) -> Result<SetInfo, ApiError> {
        self.check_is_set().map(|()| self.as_set())
    }

    /// The new additions get the ids from `first_id` on.
    pub(super) fn change_set(
        &self,
        add: &[String],
        remove: &[String],
        first_id: u64,
    ) -> Result<Vec<RecordChange>, ApiError> {
        self.check_is_set()?;
        let (add, remove) = (BTreeSet::from_iter(add), BTreeSet::from_iter(remove));
        check_request(&add, &remove)?;
        let (mut changes, mut members, mut grows) = (Vec::new(), BTreeSet::new(), add.clone());
        for (record, member) in self.members() {
            grows.remove(&member);
            // A member that is added again gets a new record, which no concurrent removal has seen.
            if add.contains(&member) || remove.contains(&member) {
                changes.push(((*record.key).clone(), None));
            } else {
                members.insert(member);
            }
        }
        if !grows.is_empty() {
            self.check_room()?;
            let sizes = members.iter().chain(add.iter().copied()).map(String::len);
            if members.len() + add.len() > MAX_MEMBERS || sizes.sum::<usize>() > MAX_SET_BYTES {
                let (key, mib) = (&self.key, MAX_SET_BYTES >> 20);
                let message = format!("{key} would exceed {MAX_MEMBERS} members or {mib} MiB");
                return Err(too_large(message, "remove members, or use several sets"));
            }
        }
        let additions = add.into_iter().zip(first_id..).map(|(member, id)| {
            (self.entry_key(Some(id)), Some(pack(&Addition { member: member.clone() })))
        });
        // Other nodes get the additions first, so they do not see a member vanish in between.
        Ok(additions.chain(changes).collect())
    }

    fn value(&self) -> Option<Value> {
        self.values.last().and_then(|record| unpack(record))
    }

    fn members(&self) -> impl Iterator<Item = (&CheckedRecord, String)> {
        self.additions.iter().filter_map(|it| Some((&**it, unpack::<Addition>(it)?.member)))
    }

    fn entry_key(&self, id: Option<u64>) -> EntryKey {
        records::entry_key(self.owner, Consistency::Eventual, &self.key, id)
    }

    fn check_is_set(&self) -> Result<(), ApiError> {
        if self.additions.is_empty() && self.value().is_some() {
            return Err(ApiError::new(Code::Refused, format!("{} is not a set", self.key))
                .next("choose another key, or remove this one first"));
        }
        Ok(())
    }

    fn check_room(&self) -> Result<(), ApiError> {
        if self.is_full {
            let mib = MAX_MEMORY_BYTES >> 20;
            let message = format!("there is no room: an owner's eventual keys may take {mib} MiB");
            return Err(too_large(message, "remove keys that you do not need"));
        }
        Ok(())
    }
}

fn check_request(add: &BTreeSet<&String>, remove: &BTreeSet<&String>) -> Result<(), ApiError> {
    if let Some(both) = add.intersection(remove).next() {
        return Err(malformed(format!("the request adds and removes '{}'", printable(both, 80))));
    }
    if add.len() + remove.len() > MAX_CHANGED_MEMBERS {
        let message = format!("a request changes at most {MAX_CHANGED_MEMBERS} members");
        return Err(too_large(message, "send several requests"));
    }
    if let Some(long) = add.iter().find(|member| member.len() > MAX_MEMBER_BYTES) {
        let shown = printable(long, 80);
        let message = format!("the member '{shown}' has more than {MAX_MEMBER_BYTES} bytes");
        return Err(too_large(message, "store it as a file, and add its CID"));
    }
    Ok(())
}

fn too_large(message: String, next: &str) -> ApiError {
    ApiError::new(Code::TooLarge, message).next(next)
}
