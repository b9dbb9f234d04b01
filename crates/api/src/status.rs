//! The status of a node, and what it knows about other nodes.

use crate::{LostRight, OwnerKeysInfo};
use identity::{Digest, NetworkId, PublicKey};
use protocol::{Distinct, Height, NodeLoad, Profile, Time, Totals};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The status of a node and of its network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Status {
    pub node: PublicKey,
    pub owner: PublicKey,
    pub network: NetworkId,
    /// The name of the network.
    pub network_name: String,
    /// Version of the program, as in Cargo.toml.
    pub version: String,
    /// The addresses on which the node listens, as multiaddr texts.
    pub addresses: Vec<String>,
    pub validator: bool,
    /// Whether the ledger admits the node and its owner.
    pub admitted: bool,
    /// Why the node is no longer admitted, if it once was.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exclusion: Option<crate::Exclusion>,
    /// Number of validators of the network.
    pub validators: u32,
    /// Height of the last final block that this node has.
    pub height: Height,
    /// Time of that block.
    pub head_time: Time,
    /// The time on this node's clock.
    pub clock: Time,
    /// Number of connected nodes.
    pub peers: u32,
    /// Number of different parties with a node that is known to be online, including this one.
    pub parties: u32,
    /// Fingerprint of its execution engine: version and configuration.
    pub fingerprint: Digest,
    /// The longest time between a job's submission and its expiry, from the genesis.
    pub job_lifetime_ms: u64,
    /// Whether the replicas of a task must run on different nodes or belong to different owners,
    /// from the genesis.
    #[serde(default)]
    pub distinct: Distinct,
    /// The longest time between two blocks, from the genesis.
    #[serde(default)]
    pub heartbeat_ms: u64,
    /// Free disk space in bytes that the store leaves to the journals.
    #[serde(default)]
    pub reserve_bytes: u64,
    /// The work of the node as a home.
    #[serde(default)]
    pub totals: Totals,
    /// The progress of its ledger, compared with other nodes.
    #[serde(default)]
    pub sync: LedgerSync,
    /// How long the node has been running; `None` from older versions.
    #[serde(default)]
    pub uptime_ms: Option<u64>,
    /// How other nodes reach this one.
    #[serde(default)]
    pub reachability: Reachability,
    /// The keys of its owner; `None` if the node is not admitted, or the network still follows
    /// rules under which keys do not change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner_keys: Option<OwnerKeysInfo>,
    /// The id of a recovery of the ledger that is under way, or that other nodes have gone through
    /// without this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ledger_recovery: Option<Digest>,
    /// `None` from older versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kernel_engine: Option<KernelEngine>,
    /// The engine whose working directory lists only the user's files; `None` from older versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub script_engine: Option<KernelEngine>,
    /// What `parties` was until a few minutes ago, if the node has lost all others since. Its own
    /// link is then probably down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parties_before_outage: Option<u32>,
}

impl Status {
    /// The parties that a new job can count on. It waits for the end of an outage.
    pub fn parties_for_jobs(&self) -> u32 {
        self.parties_before_outage.unwrap_or(self.parties)
    }

    /// Whether the network follows [`protocol::LONG_TASK_RULES`] and [`protocol::LARGE_FILE_RULES`].
    /// They came with the engine for scripts.
    pub fn allows_large_tasks(&self) -> bool {
        self.script_engine.is_some_and(|engine| engine.ready)
    }
}

/// An engine that has the kernels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct KernelEngine {
    pub fingerprint: Digest,
    /// Whether all nodes have it. Until then, this node refuses orders that name it.
    pub ready: bool,
}

/// How other nodes reach a node that may be behind a router.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Reachability {
    /// The IP address of the router in front of the node, as other nodes see it; `None` if there is
    /// none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub router: Option<String>,
    /// Whether the router forwards a port to the node, because the node asked for it or its owner
    /// announced an address.
    pub forwarded: bool,
    /// The members through which others reach the node.
    pub relays: Vec<PublicKey>,
    /// Why other members refuse to be its relays.
    pub refused: BTreeMap<PublicKey, String>,
}

/// How a node reaches another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Reach {
    /// One of the two connected to the other.
    Direct,
    /// Directly, since both connected to each other at the same time, which opened their routers.
    Hole,
    /// Through another member.
    Relay,
}

impl Status {
    /// How much longer than two heartbeats a block may take, in milliseconds.
    const SLACK_MS: u64 = 30_000;

    /// The age of the last block, by this node's clock.
    #[must_use]
    pub fn head_age_ms(&self) -> u64 {
        self.clock.since_ms(self.head_time)
    }

    /// Whether the next block is overdue.
    #[must_use]
    pub fn block_is_late(&self) -> bool {
        self.heartbeat_ms > 0 && self.head_age_ms() > self.late_ms()
    }

    fn late_ms(&self) -> u64 {
        self.heartbeat_ms * 2 + Self::SLACK_MS
    }

    /// Whether this node no longer gets new blocks: the network may have stopped, or the node may
    /// be cut off or behind. Shortly after its start a node does not conclude this from the age of
    /// the last block alone.
    #[must_use]
    pub fn ledger_is_stalled(&self) -> bool {
        let has_waited = self.uptime_ms.is_none_or(|uptime_ms| uptime_ms > self.late_ms());
        (self.block_is_late() && has_waited) || self.is_stuck()
    }

    /// The earlier name of [`Self::ledger_is_stalled`].
    #[must_use]
    #[deprecated(note = "use `ledger_is_stalled`")]
    pub fn ledger_stands(&self) -> bool {
        self.ledger_is_stalled()
    }

    /// Whether other nodes have more final blocks, and this node has not received one for a while.
    #[must_use]
    pub fn is_stuck(&self) -> bool {
        self.sync.waiting_ms > LedgerSync::SLACK_MS
    }

    /// Number of final blocks that other nodes have and this one lacks.
    #[must_use]
    pub fn blocks_behind(&self) -> u64 {
        self.sync.tip.0.saturating_sub(self.height.0)
    }
}

/// The progress of a node's ledger, compared with other nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct LedgerSync {
    /// The height of the highest final block that the node knows of, its own or another node's.
    pub tip: Height,
    /// How long the node has waited for blocks that others have; 0 if it lacks none.
    pub waiting_ms: u64,
    /// Connected validators that lack final blocks, and the number of blocks that each lacked when
    /// it last reported.
    pub lagging: BTreeMap<PublicKey, u64>,
    /// How long no block has come since this node sent a valid transaction; 0 if it has sent none
    /// since the last block.
    pub pending_ms: u64,
    /// Whether the validators have certified blocks that do not continue this node's ledger.
    pub forked: bool,
}

impl LedgerSync {
    /// Number of missing blocks up to which a node is not behind, because they may be on their way.
    pub const IN_TRANSIT_BLOCKS: u64 = 32;
    /// How long a block that others have may take to arrive, in milliseconds.
    const SLACK_MS: u64 = 10_000;
    /// How long a transaction may wait for the next block before users are told, in milliseconds.
    const PENDING_MS: u64 = 3_000;

    /// Whether a transaction of this node waits, and no block comes. This shows a stall before
    /// connections time out, and also if validators stay connected without voting.
    #[must_use]
    pub fn block_is_overdue(&self) -> bool {
        self.pending_ms >= Self::PENDING_MS
    }
}

/// What one node knows about another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NodeInfo {
    pub node: PublicKey,
    pub owner: PublicKey,
    /// The name that the owner chose; it proves nothing.
    pub owner_name: String,
    /// The party to which the owner belongs.
    pub party: PublicKey,
    /// The block time until which the node is not drawn, because an owner of its party is
    /// sanctioned.
    pub barred_until: Option<Time>,
    /// The rights that its owner has lost at the moment.
    pub lost: Vec<LostRight>,
    pub validator: bool,
    /// Whether the node that answered reaches it, or is that node.
    pub connected: bool,
    /// Its known addresses, as multiaddr texts.
    pub addresses: Vec<String>,
    /// How the node that answered reaches it, while it is connected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reach: Option<Reach>,
    /// The member through which the node that answered reaches it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relay: Option<PublicKey>,
    /// The status that it last reported while it was connected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub about: Option<PeerStatusInfo>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub features: Option<protocol::service::Features>,
    /// The profile that it measured and published, if the node that answered has received it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub profile: Option<Profile>,
    /// Round-trip time in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rtt_ms: Option<u64>,
    /// The lowest key among the nodes within a round trip of 10 ms of it, as it reports that itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub location: Option<PublicKey>,
    /// Whether it is a neighbour of the node that answered.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub neighbour: bool,
    /// Its work for the home that answered, if that home knows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load: Option<NodeLoad>,
}

/// The status that a node reported about itself, and how its clock compares. It proves nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PeerStatusInfo {
    pub version: String,
    /// Fingerprint of its execution engine: version and configuration.
    pub engine: Digest,
    /// Height of its last final block.
    pub height: Height,
    /// How far its clock is ahead of the clock of the node that answered; negative if it is behind.
    pub ahead_ms: i64,
    /// The maximum error of `ahead_ms`.
    pub within_ms: u64,
    /// The time of the report, by the clock of the node that answered.
    pub at: Time,
}
