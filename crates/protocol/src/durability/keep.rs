//! Messages between nodes about keeping shards.

use super::Placement;
use identity::{Digest, PublicKey, Signed};
use objects::Cid;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A request to a node that keeps shards, or is asked to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum KeepRequest {
    /// Asks the node to keep the shards of every slot that the placement gives it. The manifest
    /// lists them. The node confirms when they are durable.
    Keep {
        /// The placement that is valid from now on.
        placement: Signed<Placement>,
        /// Nodes that may have these shards. The node asks them before it reconstructs any.
        from: Vec<PublicKey>,
        /// The maximum number of bytes that the node fetches per second.
        pace: Option<u64>,
    },
    /// Tells the node about a new placement. The node releases slots that it no longer holds.
    Note {
        /// The placement that is valid from now on.
        placement: Signed<Placement>,
    },
    /// Asks the node to show that it has these blocks.
    Show {
        /// Makes sure that the answers are new: see [`super::answer_to`].
        challenge: Digest,
        /// The blocks.
        cids: Vec<Cid>,
    },
    /// Asks what the node knows about the protection of an object.
    Find {
        /// The object, or a signed manifest.
        object: Cid,
    },
}

/// The answer to a [`KeepRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum KeepReply {
    /// The node is still fetching shards. The final answer follows.
    Under {
        /// Bytes that the node has.
        bytes: u64,
        /// Bytes that it will have at the end.
        of: u64,
    },
    /// All shards are durable.
    Kept {
        /// Bytes that are kept for this manifest.
        bytes: u64,
    },
    /// The node knows the placement, from this request or an earlier one.
    Noted,
    /// The result of [`super::answer_to`] for each block; none for a block that the node does not
    /// have.
    Shown { answers: Vec<Option<Digest>> },
    /// What the node knows about the object.
    Found {
        /// One entry for each manifest of the object.
        objects: Vec<KeptObject>,
    },
    /// The node refuses.
    Refused(NotKept),
}

/// What a node knows about a protected object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeptObject {
    /// The signed manifest.
    pub manifest: Cid,
    pub placement: Signed<Placement>,
}

/// Why a node refuses to keep shards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum NotKept {
    /// The node does not lend enough space.
    Full {
        /// Bytes that it still lends.
        free_bytes: u64,
        /// Bytes that were asked for.
        wanted_bytes: u64,
    },
    /// The node is already fetching the shards of this object.
    Busy,
    /// The node keeps no shards for the node that asks.
    Stranger,
    /// The node knows a later placement, or the signer was not allowed to sign this one.
    Outdated,
    /// The manifest, its pages or the placement are invalid.
    Wrong(String),
    /// The node could neither fetch nor reconstruct some shards.
    Unobtainable(String),
    /// The store of the node failed.
    Failed(String),
}

impl fmt::Display for NotKept {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Full { free_bytes, wanted_bytes } => {
                write!(f, "it lends {free_bytes} more bytes, and {wanted_bytes} were asked for")
            }
            Self::Busy => f.write_str("it is already fetching this object"),
            Self::Stranger => f.write_str("it keeps nothing for this node"),
            Self::Outdated => f.write_str("it knows of a later placement"),
            Self::Wrong(reason) => write!(f, "the request is invalid: {reason}"),
            Self::Unobtainable(reason) => write!(f, "it could not get all shards: {reason}"),
            Self::Failed(reason) => write!(f, "its store failed: {reason}"),
        }
    }
}
