//! The tiers of a node, their policies, and where content is.

use objects::Cid;
use protocol::{JobId, port::ArchiveAddress};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A tier outside the node's store, which is the hot tier. A node has at most one of each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Tier {
    Warm = 0,
    Cold = 1,
    Archive = 2,
}

impl Tier {
    pub const ALL: [Self; 3] = [Self::Warm, Self::Cold, Self::Archive];

    pub fn as_str(self) -> &'static str {
        ["warm", "cold", "archive"][self as usize]
    }
}

impl fmt::Display for Tier {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.pad(self.as_str())
    }
}

/// How long after its last use a block moves to each tier. Without any time, it always stays hot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TierPolicy {
    /// A CID, or a name with all its versions and the names below it.
    pub content: String,
    pub warm_after_ms: Option<u64>,
    pub cold_after_ms: Option<u64>,
    pub archive_after_ms: Option<u64>,
}

/// The 64 hexadecimal digits of a tier's key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct TierKeyText(pub String);

impl fmt::Debug for TierKeyText {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("TierKeyText(…)")
    }
}

/// An operation on tiers. Each is safe to interrupt and to repeat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum TierChange {
    /// Adds a tier, or changes the address of one with the same key. The caller must keep a copy of
    /// the key: the node never returns it.
    Add {
        tier: Tier,
        address: ArchiveAddress,
        key: TierKeyText,
        /// Lets every member of the network cause downloads. A directory always does.
        #[serde(default)]
        shared: bool,
    },
    /// Forgets a tier and leaves its objects. Needs `force` if it has the only copy of a block.
    Remove {
        tier: Tier,
        #[serde(default)]
        force: bool,
    },
    /// Adopts the blocks, pins, names and policies that a tier holds.
    Restore {
        tier: Tier,
        /// The nodes that wrote the tier are gone, so this one may delete their unneeded bundles.
        #[serde(default)]
        take_over: bool,
    },
    /// Copies all pinned and named content to a tier, applies the policies, and deletes unneeded
    /// bundles.
    Sync {
        tier: Tier,
    },
    /// Downloads and checks every bundle, and replaces damaged blocks that have another copy.
    Verify {
        tier: Tier,
    },
    SetPolicy(TierPolicy),
    RemovePolicy {
        content: String,
    },
    /// Moves content out of the store and the warmer tiers now.
    Move {
        content: String,
        tier: Tier,
    },
    /// Brings content back into the store. Its copies in tiers stay.
    Recall {
        content: String,
    },
}

/// What a [`TierChange`] did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct TierReport {
    /// The size of the blocks that were moved, copied, recalled, adopted or checked.
    pub bytes: u64,
    /// The size of the blocks that a move had to leave hot.
    pub kept_bytes: u64,
    /// Restored pins and names.
    pub pins: u64,
    pub names: u64,
    /// Whether an added tier's location was in use before.
    pub was_in_use: bool,
    /// What could not be restored or repaired; at most 100 sentences.
    pub problems: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct TiersInfo {
    pub hot_bytes: u64,
    /// What the store can hold, by its quota and its disk.
    pub capacity_bytes: u64,
    pub tiers: Vec<TierInfo>,
    pub policies: Vec<TierPolicy>,
    /// Why the last move in the background failed.
    pub problem: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TierInfo {
    pub tier: Tier,
    pub location: String,
    pub key_id: String,
    pub shared: bool,
    pub bundles: u64,
    pub damaged_bundles: u64,
    /// The size of its blocks, and that of their bundles.
    pub bytes: u64,
    pub stored_bytes: u64,
    /// Downloads for reads since the node started.
    pub recalled_bytes: u64,
    /// Why the last request to the tier failed.
    pub problem: Option<String>,
}

/// Where the blocks of some content are on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct ContentLocation {
    /// The first 100 objects that the name refers to.
    pub roots: Vec<Cid>,
    pub bytes: u64,
    pub hot_bytes: u64,
    /// Hot, and without a copy in any tier.
    pub only_hot_bytes: u64,
    /// Only in bundles that are damaged or lost.
    pub damaged_bytes: u64,
    /// Blocks that this node has nowhere.
    pub missing_blocks: u64,
    /// One for each tier of the node.
    pub tiers: Vec<TierShare>,
    pub policies: Vec<TierPolicy>,
    /// Jobs whose unfinished tasks need blocks of it that are not hot.
    pub waiting_jobs: Vec<JobId>,
}

/// The part of some content that one tier holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TierShare {
    pub tier: Tier,
    pub bytes: u64,
    /// What a recall would download from this tier.
    pub recall_bytes: u64,
    /// The Filecoin piece CIDs of the first 100 bundles that have one.
    pub pieces: Vec<String>,
    pub problem: Option<String>,
}

/// The inputs of a job that must still come from tiers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PendingRecall {
    pub bytes: u64,
    /// Why a tier does not deliver them.
    pub problem: Option<String>,
}
