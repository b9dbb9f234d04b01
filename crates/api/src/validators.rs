//! The validators of the ledger, and the proposals to change them.

use identity::{Digest, PublicKey};
use protocol::{Height, ValidatorChange};
use serde::{Deserialize, Serialize};

/// The validators, and what is about to change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ValidatorsInfo {
    /// How often the validators have changed.
    pub epoch: u64,
    pub validators: Vec<ValidatorInfo>,
    /// How many validators must approve a change, and every block.
    pub quorum: u32,
    pub proposals: Vec<ValidatorProposal>,
    /// The owners that some validators vote to expel.
    #[serde(default)]
    pub expulsions: Vec<crate::ExpulsionInfo>,
    /// Other validators, once these are elected.
    pub next: Option<NextValidators>,
    /// The ids of the recoveries that the ledger has gone through, in order.
    pub recoveries: Vec<Digest>,
}

/// One validator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ValidatorInfo {
    pub node: PublicKey,
    /// The key of its owner; `None` if the ledger no longer has the node.
    pub owner: Option<PublicKey>,
    pub owner_name: String,
    /// Whether the node that answered reaches it, or is that node.
    pub connected: bool,
}

/// A change for which at least one validator votes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ValidatorProposal {
    pub id: Digest,
    pub change: ValidatorChange,
    /// The validators that vote for it.
    pub approved_by: Vec<PublicKey>,
}

/// The validators after the present ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NextValidators {
    /// The last block of the present validators.
    pub last: Height,
    pub validators: Vec<PublicKey>,
}

/// A proposal to continue the ledger with other validators after it has lost its quorum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RecoveryInfo {
    pub id: Digest,
    /// The last block of the old validators.
    pub after: Height,
    /// The new validators.
    pub validators: Vec<PublicKey>,
    /// The old validators that have signed it.
    pub signed_by: Vec<PublicKey>,
    /// How many of the old validators must sign.
    pub needed: u32,
    /// Whether the owner of the node that answered has agreed to it.
    pub agreed: bool,
}
