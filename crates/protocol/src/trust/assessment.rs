//! An owner's judgement of another owner, with all its reasons.

use super::{Judgement, Level, Reputation, Suspicion, WorkCount};
use crate::{Finding, Time};
use identity::PublicKey;
use serde::{Deserialize, Serialize};
use std::fmt;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OwnerAssessment {
    pub owner: PublicKey,
    /// The level of the owner, or of its worst node.
    pub status: LevelStatus,
    /// Sanctions for the owner's own proven lies.
    pub strikes: u32,
    /// All six parts. The unproven ones are those of the most suspect node.
    pub suspicion: Vec<Suspicion>,
    pub reputation: Reputation,
    /// The chance that the walk along opinions reaches the owner's party, in millionths.
    pub rank: u32,
    pub nodes: Vec<NodeAssessment>,
    /// The latest changes of `status`, the oldest first.
    pub history: Vec<LevelChange>,
}

impl OwnerAssessment {
    /// The sum of all parts: 0 to 1,000.
    pub fn points(&self) -> u32 {
        self.suspicion.iter().map(|part| part.points).sum()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NodeAssessment {
    pub node: PublicKey,
    pub judgement: Judgement,
    pub reason: LevelReason,
    /// Its suspicion, including the proven lies of its owner.
    pub points: u32,
    pub work: Vec<WorkCount>,
}

/// A level with its reason.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LevelStatus {
    pub level: Level,
    pub reason: LevelReason,
    /// When the reason ends by itself, if it does.
    pub until: Option<Time>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LevelChange {
    pub owner: PublicKey,
    pub time: Time,
    pub status: LevelStatus,
}

/// Why an owner or a node has its level.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LevelReason {
    #[default]
    Clear,
    Blocked,
    Strike {
        number: u32,
        finding: Box<Finding>,
    },
    /// The observation that follows a strike.
    Probation {
        strike: u32,
    },
    /// Quarantine and observation are over.
    Served {
        strike: u32,
    },
    /// The judging owner lifted the level by hand.
    Lifted,
    Suspicion {
        node: PublicKey,
    },
    /// Another machine of the judging owner has the suspicion.
    Elsewhere {
        node: PublicKey,
        machine: PublicKey,
    },
    Boot {
        node: PublicKey,
        cause: String,
    },
    /// Its sponsor is blocked or banned, or a member of its party is serving a strike.
    Sponsor {
        sponsor: PublicKey,
    },
}

impl fmt::Display for LevelReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Clear => f.write_str("no cause for concern"),
            Self::Blocked => f.write_str("you blocked it"),
            Self::Strike { number, finding } => {
                let (node, Finding { cause, height, .. }) = (finding.node.short(), &**finding);
                write!(f, "strike {number}: node …{node} {cause} (proven in block {height})")
            }
            Self::Probation { strike } => write!(f, "on probation after strike {strike}"),
            Self::Served { strike } => write!(f, "its probation after strike {strike} is over"),
            Self::Lifted => f.write_str("you unblocked it"),
            Self::Suspicion { node } => write!(f, "node …{} behaves unusually", node.short()),
            Self::Elsewhere { node, machine } => {
                let (node, machine) = (node.short(), machine.short());
                write!(f, "your machine …{machine} sees unusual behaviour of node …{node}")
            }
            Self::Boot { node, cause } => {
                write!(f, "node …{} failed its boot check: {cause}", node.short())
            }
            Self::Sponsor { sponsor } => {
                write!(
                    f,
                    "it is in one party with …{}, who is blocked or has lied",
                    sponsor.short()
                )
            }
        }
    }
}
