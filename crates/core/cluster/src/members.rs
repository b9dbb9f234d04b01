//! The status of a cluster and its members, for people and for the API.

use identity::{Digest, PublicKey};
use protocol::Time;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt};

/// Maximum number of members of one cluster (paper DeCube, "Scalability Metrics").
pub const MEMBERS: usize = 1_000;

/// The id of a cluster, unique among all clusters of an owner.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClusterId(pub Digest);

impl ClusterId {
    /// The id of a cluster that `by` founds at this time; `number` is random.
    pub(crate) fn found(by: &PublicKey, at: Time, number: u64) -> Self {
        let parts: [&[u8]; 3] = [&by.0, &at.0.to_be_bytes(), &number.to_be_bytes()];
        Self(Digest::of("polity cluster", &parts))
    }

    /// The first characters of the id, for people.
    pub fn short(&self) -> String {
        self.0.to_string().chars().take(8).collect()
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The cluster was recovered without this node, as another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Superseded {
    /// The member that said so.
    pub by: PublicKey,
    /// The cluster that continues instead.
    pub into: ClusterId,
    /// When that cluster began.
    pub at: Time,
}

/// How a stopped machine joins again. The rest of its directory holds its keys, pins and votes.
pub(crate) const REJOIN: &str =
    "move only its subdirectory 'cluster' away, and give the new line to 'polity up --join -'";

impl fmt::Display for Superseded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { by, into, at } = self;
        write!(
            f,
            "this cluster was recovered without this machine by {by} ({at}) and continues as \
             {into}; run 'polity cluster add' there. Then stop this machine, {REJOIN}"
        )
    }
}

/// What this node knows of its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterStatus {
    /// None while this node waits to join.
    pub cluster: Option<ClusterId>,
    /// The name that the owner gave the cluster.
    pub name: String,
    /// The leader, as far as this node knows.
    pub leader: Option<PublicKey>,
    pub term: u64,
    /// The last entry that this node has.
    pub last: u64,
    /// The last entry that a majority has, as far as this node knows.
    pub committed: u64,
    pub applied: u64,
    /// The last entry that the snapshot of this node covers.
    pub snapshot: u64,
    /// Whether no change of members is in progress, as far as this node knows.
    pub at_rest: bool,
    /// Set if the cluster was recovered without this node.
    pub behind: Option<Superseded>,
    /// What keeps members from working together, each in a sentence with its remedy.
    pub problems: Vec<String>,
    /// The members that get the log now, sorted by key. [`crate::Cluster::workers`] has the rest.
    pub members: Vec<MemberStatus>,
}

/// The status of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    pub node: PublicKey,
    /// Whether it votes; other members only follow.
    pub votes: bool,
    pub labels: BTreeMap<String, String>,
    /// The last entry that it has made durable. Only the leader knows this of other members.
    pub has: Option<u64>,
    /// Milliseconds since it last answered. Only the leader knows this of other members.
    pub silent_ms: Option<u64>,
}
