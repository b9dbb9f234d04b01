//! The errors of erasure coding and of shards on other nodes.

use crate::exchange::FetchError;
use concurrency::Interrupted;
use identity::PublicKey;
use objects::Cid;
use protocol::port::{BlobError, StreamError};
use std::fmt;

/// Protecting, placing, reading or repairing an object failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// There is no code with these numbers of shards.
    #[error("no code has {data} data shards of {total}")]
    Code { data: usize, total: usize },
    /// Too few shards are left to reconstruct the others.
    #[error("{have} shards are left, but {need} are needed")]
    Lost { have: usize, need: usize },
    /// Too few shards of a group can be fetched.
    #[error(
        "group {group} cannot be read: only {have} of the {need} required shards are available. \
         {} more would do; they are held by {}. Restart one of these nodes, or import the \
         object from another copy",
        need - have, Reasons(away)
    )]
    TooFew {
        group: u64,
        have: usize,
        need: usize,
        /// Holders of the other shards, each with the reason why it did not help.
        away: Vec<(PublicKey, String)>,
    },
    /// A block of the object is not in this node's store.
    #[error("{0} is not in the store; fetch the whole object first")]
    Missing(Cid),
    /// The object has more blocks or bytes than the caller allows.
    #[error("{root} has more than {limit_blocks} blocks or {limit_bytes} bytes below it")]
    TooLarge { root: Cid, limit_blocks: usize, limit_bytes: u64 },
    /// This node does not know the manifest, or knows no placement of it.
    #[error("{0} is not a protected object that this node knows")]
    Unknown(Cid),
    /// The parity in the manifest does not belong to its data.
    #[error("group {group} of {manifest} is not what its manifest says; protect the object again")]
    Inconsistent { manifest: Cid, group: u64 },
    /// Too few nodes take shards.
    #[error(
        "the {slots} slots of {bytes} bytes each cannot be placed{}; connect more nodes, or let \
         them lend more",
        Refused(failed)
    )]
    NotPlaced {
        slots: usize,
        /// Size of the largest slot.
        bytes: u64,
        /// Nodes that refused, each with its reason.
        failed: Vec<(PublicKey, String)>,
    },
    /// A node did not do what this node asked for.
    #[error("{}: {reason}", node.short())]
    Peer { node: PublicKey, reason: String },
    /// A signed object of the protocol is invalid.
    #[error(transparent)]
    Noun(#[from] protocol::Error),
    /// Content is not what its CID or its format promises.
    #[error(transparent)]
    Content(#[from] objects::Error),
    #[error(transparent)]
    Store(#[from] BlobError),
    #[error(transparent)]
    Fetch(#[from] FetchError),
    #[error(transparent)]
    Network(#[from] StreamError),
}

impl From<Interrupted> for Error {
    fn from(error: Interrupted) -> Self {
        BlobError::Io(format!("coding: {error}")).into()
    }
}

/// Nodes and the reason of each, for an error message.
struct Reasons<'a>(&'a [(PublicKey, String)]);

impl fmt::Display for Reasons<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("no known node");
        }
        for (at, (node, reason)) in self.0.iter().enumerate() {
            let comma = if at == 0 { "" } else { ", " };
            write!(f, "{comma}{} ({reason})", node.short())?;
        }
        Ok(())
    }
}

struct Refused<'a>(&'a [(PublicKey, String)]);

impl fmt::Display for Refused<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            [] => Ok(()),
            refused => write!(f, ": {}", Reasons(refused)),
        }
    }
}
