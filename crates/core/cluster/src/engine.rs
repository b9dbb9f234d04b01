//! The types with which this crate configures the Raft engine (openraft).

use bytes::Bytes;
use identity::PublicKey;
use openraft::{RaftTypeConfig, impls::leader_id_adv, storage::SnapshotMeta};
use protocol::Time;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt};

openraft::declare_raft_types!(
    /// The engine sees inputs as bytes; only the replica decodes them.
    pub(crate) Types:
        D = Command,
        R = (),
        NodeId = Member,
        Node = Tags,
        AsyncRuntime = Runtime,
);

/// The async runtime of the engine.
#[cfg(not(test))]
pub(crate) type Runtime = openraft_rt_tokio::TokioRuntime;
/// The runtime for tests: a seed decides its random numbers.
#[cfg(test)]
pub(crate) type Runtime = crate::tests::runtime::Seeded;

/// A member of the cluster: a node of the owner.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Member(pub(crate) PublicKey);

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The labels of a member, which name its failure domains.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Tags(pub(crate) BTreeMap<String, String>);

/// The content of one log entry that is neither empty nor a change of members.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Command {
    /// An input for the state machine.
    Input {
        /// The leader's time.
        at: Time,
        /// Whether the leader begins to lead with this entry: it emits the effects from this entry
        /// on.
        leads: bool,
        /// The input, in canonical bytes.
        input: Bytes,
    },
    /// Bars a node that is not a member from joining, or allows it again.
    Removed {
        node: PublicKey,
        /// True if the node is barred.
        removed: bool,
    },
    /// Makes a spare or a new member a worker.
    Worker { node: PublicKey, tags: Tags },
    /// Makes a worker that follows the log a spare.
    Spare { node: PublicKey },
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Input { at, input, .. } => write!(f, "{} bytes at {at}", input.len()),
            Self::Removed { node, removed } => write!(f, "{node} is removed: {removed}"),
            Self::Worker { node, .. } => write!(f, "{node} is a worker"),
            Self::Spare { node } => write!(f, "{node} is a spare"),
        }
    }
}

pub(crate) type LeaderId = leader_id_adv::LeaderId<u64, Member>;
pub(crate) type LogId = openraft::LogId<LeaderId>;
pub(crate) type Entry = <Types as RaftTypeConfig>::Entry;
pub(crate) type Payload = <Types as RaftTypeConfig>::Payload;
pub(crate) type Vote = <Types as RaftTypeConfig>::Vote;
pub(crate) type Membership = openraft::Membership<Member, Tags>;
pub(crate) type StoredMembership = openraft::StoredMembership<LeaderId, Member, Tags>;
pub(crate) type Meta = SnapshotMeta<LeaderId, Member, Tags>;
pub(crate) type Snapshot = openraft::Snapshot<LeaderId, Member, Tags, Bytes>;
