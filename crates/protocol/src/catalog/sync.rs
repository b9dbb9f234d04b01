//! Messages with which two nodes reconcile their catalogs, and forward the writes of grant holders.
//!
//! Both nodes see the ids of their records as a Merkle tree with 16 children to a branch. The node
//! that opens the stream descends into the branches that differ. Records travel as bytes, so that
//! one which a node cannot read does not spoil a message.

use super::{Entry, Name, RecordNumber, Version};
use crate::{Time, fleet::GrantChain, pairs};
use bytes::Bytes;
use identity::{Digest, PublicKey};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The maximum number of prefixes or ids in one request.
pub const REQUEST_ITEMS: usize = 1_024;
/// A message takes no more records once they have this size.
pub const RECORDS_BYTES: usize = 1 << 20;
/// The largest message.
pub const MESSAGE_BYTES: usize = 2 << 20;

/// The highest number of each writer that a replica has seen.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct VectorClock(#[serde(with = "pairs")] pub BTreeMap<PublicKey, RecordNumber>);

impl VectorClock {
    pub fn of(&self, writer: &PublicKey) -> RecordNumber {
        self.0.get(writer).copied().unwrap_or_default()
    }

    pub fn raise(&mut self, writer: PublicKey, number: RecordNumber) {
        let highest = self.0.entry(writer).or_default();
        *highest = number.max(*highest);
    }
}

/// The ids that begin with some groups of four bits: their number, and their value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Prefix(pub u8, pub u64);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum SyncRequest {
    /// Begins and ends a reconciliation, with the sender's root.
    Hello(Digest),
    Compare(Vec<Prefix>),
    Get(Vec<Digest>),
    Put(Vec<Bytes>),
    /// Asks a node of the name's owner to write for the sender's owner, who holds the grant.
    Write(Box<ForwardedWrite>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ForwardedWrite {
    pub grant: GrantChain,
    pub name: Name,
    pub version: Option<Version>,
    pub entry: Option<Entry>,
    pub only_if_absent: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum SyncReply {
    Hello {
        root: Digest,
        /// Whether the replica was away for so long that it may have records whose deletions are
        /// gone.
        outdated: bool,
        /// The start time of the oldest replica whose state this one has taken over.
        began: Time,
        /// Empty if the roots are equal.
        clock: VectorClock,
    },
    /// One for each prefix.
    Branches(Vec<Branch>),
    /// The records that the node has of the first `answered` ids.
    Records {
        answered: u32,
        records: Vec<Bytes>,
    },
    /// The number of records that were new to the node.
    Merged(u32),
    Written(Bytes),
    /// The name exists, and the write was only for a new one.
    Exists,
    Refused(String),
}

/// What a replica has below a prefix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Branch {
    /// The first 16 bytes of the hash of each child, one after the other.
    Children(Bytes),
    Ids(Vec<Digest>),
}
