//! Invitations into the network, and expulsions from it.

use identity::PublicKey;
use protocol::{InvitationKind, Roster, Time};
use serde::{Deserialize, Serialize};

/// An invitation that has not expired.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct InvitationInfo {
    /// The public half of its one-time key.
    pub id: PublicKey,
    pub kind: InvitationKind,
    pub expires: Time,
    pub state: InvitationState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum InvitationState {
    Open,
    Used,
    /// The owner withdrew it, or replaced the key that signed it.
    Withdrawn,
}

/// Why a node has left the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Exclusion {
    Removed,
    Expelled,
}

impl Exclusion {
    pub fn of(node: &PublicKey, roster: &Roster) -> Option<Self> {
        let owner = roster.removed_node(node)?.owner;
        Some(if roster.is_expelled(&owner) { Self::Expelled } else { Self::Removed })
    }

    pub fn reason(self) -> &'static str {
        match self {
            Self::Removed => "this node was removed from the network by its owner",
            Self::Expelled => "the validators have expelled this node's owner",
        }
    }

    pub fn advice(self) -> &'static str {
        match self {
            Self::Removed => "to return, join with a new data directory and a new invitation",
            Self::Expelled => "to return, you need a new data directory, name and invitation",
        }
    }
}

/// The votes to expel an owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ExpulsionInfo {
    pub owner: NamedOwner,
    /// The owners that would leave with it, because they joined through it and nobody has vouched
    /// for them.
    pub dependants: Vec<NamedOwner>,
    /// The validators that vote for it.
    pub approved_by: Vec<PublicKey>,
    pub expelled: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NamedOwner {
    pub key: PublicKey,
    pub name: String,
}
