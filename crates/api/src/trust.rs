//! The judgement of a node's owner about the other owners, and the changes that it makes by hand.

use identity::PublicKey;
use protocol::trust::{Grade, Level, LevelStatus, Opinion, Reputation, Subject};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TrustInfo {
    /// All owners that are not expelled, the highest level first.
    pub owners: Vec<OwnerTrust>,
    /// The level of each node that is not normal.
    pub nodes: BTreeMap<PublicKey, Level>,
    /// The nodes with an enrolled TPM, each with the reason if its last boot check failed.
    pub boot: BTreeMap<PublicKey, Option<String>>,
    /// The opinions of this node's owner.
    pub opinions: Vec<Opinion>,
    /// The number of parties that have a node.
    pub parties: u32,
    /// How many of them have a node that is neither quarantined nor banned.
    pub usable_parties: u32,
    /// What keeps jobs from running, or levels from taking effect, each in one sentence.
    pub warnings: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OwnerTrust {
    pub owner: PublicKey,
    /// The name that the owner chose; it proves nothing.
    pub name: String,
    /// Whether this is the owner that judges.
    pub is_own: bool,
    pub status: LevelStatus,
    /// From 0 to 1,000.
    pub suspicion: u32,
    pub strikes: u32,
    pub reputation: Reputation,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum TrustChange {
    /// Publishes an opinion. Without a grade it withdraws the opinion.
    Set { subject: Subject, grade: Option<Grade> },
    /// Quarantines an owner and refuses its orders, for some time or until it is unblocked.
    Block { owner: PublicKey, for_ms: Option<u64> },
    /// Ends a block, a ban or a quarantine. A sanction of the ledger stays.
    Unblock { owner: PublicKey },
}

impl TrustInfo {
    pub fn owner(&self, owner: &PublicKey) -> Option<&OwnerTrust> {
        self.owners.iter().find(|it| it.owner == *owner)
    }

    pub fn level_of_node(&self, node: &PublicKey) -> Level {
        self.nodes.get(node).copied().unwrap_or_default()
    }
}
