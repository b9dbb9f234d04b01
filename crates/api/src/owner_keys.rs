//! The keys of an owner, as the ledger has them.

use identity::PublicKey;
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
