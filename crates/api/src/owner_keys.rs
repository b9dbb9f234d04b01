//! The keys of an owner, as the ledger has them.

use identity::PublicKey;
use protocol::Time;
use serde::{Deserialize, Serialize};

/// The keys that are valid for an owner now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OwnerKeysInfo {
    /// The id of the owner, which is its first key.
    pub owner: PublicKey,
    /// The key with which the owner signs.
    pub present_key: PublicKey,
    /// The keys that can replace it. Each overrules those after it.
    pub recovery_keys: Vec<PublicKey>,
}

/// The schedule on which one machine replaces its owner's key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct KeySchedule {
    /// The machine that replaces the key.
    pub node: PublicKey,
    /// The age at which a key is replaced.
    pub every_ms: u64,
    /// When the present key is due. Only `node` knows it.
    pub next: Option<Time>,
    /// The ledger limits the changes of an owner's keys.
    pub rotations_left: u32,
    /// Why the key cannot be replaced, and what to do.
    pub problem: Option<String>,
}
