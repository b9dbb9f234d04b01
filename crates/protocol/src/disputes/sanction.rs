//! Sanctions: which right an owner loses, for how long, and why.

use crate::{Attempt, Height, JobId, TaskIndex, Time};
use identity::{Digest, PublicKey};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A right that a sanction takes away from an owner for some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Right {
    /// To be drawn as executor or as auditor.
    Execute,
    /// To open disputes and to accuse nodes.
    Dispute,
}

impl fmt::Display for Right {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Execute => "is not drawn",
            Self::Dispute => "may not open disputes",
        })
    }
}

/// The offence of a node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Cause {
    /// It claimed an outcome that a verdict refutes.
    Refuted { job: JobId, task: TaskIndex },
    /// It committed to two outcomes of one replica.
    Commits { job: JobId, task: TaskIndex, attempt: Attempt },
    /// It revealed two outcomes of one replica.
    Reveals { job: JobId, task: TaskIndex, attempt: Attempt },
    /// Its reveal does not open its commitment.
    Opening { job: JobId, task: TaskIndex, attempt: Attempt },
    /// It signed two different rulings about one task.
    Verdicts { job: JobId, task: TaskIndex },
    /// It signed two votes that contradict each other in one view.
    Votes {
        /// The engine's epoch.
        epoch: u64,
        view: u64,
    },
    /// Too many of its disputes could not be decided, or of its accusations were false.
    Unfounded {
        /// How many since the last sanction for this cause.
        failed: u32,
    },
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refuted { task, .. } => {
                write!(f, "claimed an outcome of task {task} that a verdict refutes")
            }
            Self::Commits { task, .. } => write!(f, "committed to two outcomes of task {task}"),
            Self::Reveals { task, .. } => write!(f, "revealed two outcomes of task {task}"),
            Self::Opening { task, .. } => {
                write!(f, "revealed an outcome of task {task} that does not match its commitment")
            }
            Self::Verdicts { task, .. } => write!(f, "gave two different verdicts on task {task}"),
            Self::Votes { view, .. } => write!(f, "voted twice in view {view}"),
            Self::Unfounded { failed } => {
                write!(f, "{failed} of its disputes and accusations failed")
            }
        }
    }
}

impl Cause {
    /// The right that an owner loses for this cause.
    pub fn right(&self) -> Right {
        match self {
            Self::Unfounded { .. } => Right::Dispute,
            _ => Right::Execute,
        }
    }

    /// The job in which it happened, if any.
    pub fn job(&self) -> Option<&JobId> {
        match self {
            Self::Refuted { job, .. }
            | Self::Commits { job, .. }
            | Self::Reveals { job, .. }
            | Self::Opening { job, .. }
            | Self::Verdicts { job, .. } => Some(job),
            Self::Votes { .. } | Self::Unfounded { .. } => None,
        }
    }
}

/// A proven offence, as the ledger records it. The proof for a third party is [`crate::Evidence`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Finding {
    pub node: PublicKey,
    pub owner: PublicKey,
    pub cause: Cause,
    /// The transaction that completed the proof: an accusation, or the last verdict.
    pub tx: Digest,
    /// The block of that transaction.
    pub height: Height,
    pub time: Time,
}

/// The loss of a right until some block time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Sanction {
    pub owner: PublicKey,
    pub right: Right,
    /// The finding that led to the sanction.
    pub finding: Finding,
    /// How often the owner has lost this right, including this time.
    pub strike: u32,
    pub until: Time,
    /// The block that restored the right, once one has.
    pub released: Option<Height>,
}
