//! What an owner concludes about a node: its level, and how far it trusts the node.

use super::Grade;
use crate::{Ineligible, NodeRequirements};
use serde::{Deserialize, Serialize};
use std::fmt;

/// How an owner treats another owner or a node, the mildest first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(rename = "TrustLevel"))]
#[serde(rename_all = "snake_case")]
pub enum Level {
    #[default]
    Normal,
    /// Treated as normal again after a quarantine. Its strikes still count.
    Released,
    /// Gets no first replica and lower limits, and a further replica checks its results.
    Observed,
    /// Gets no tasks, services or new shards.
    Quarantined,
    /// Quarantined until the judging owner lifts the ban.
    Banned,
}

impl Level {
    pub const ALL: [Self; 5] =
        [Self::Normal, Self::Released, Self::Observed, Self::Quarantined, Self::Banned];

    /// Whether a node at this level gets no tasks, services or new shards.
    pub fn is_excluded(self) -> bool {
        self >= Self::Quarantined
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Normal => "normal",
            Self::Released => "released",
            Self::Observed => "observed",
            Self::Quarantined => "quarantined",
            Self::Banned => "banned",
        })
    }
}

/// Trust in thousandths of a grade: 0 to 3,000.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct Trust(pub u16);

impl Trust {
    /// The trust in a member about whom nothing is known.
    pub const NEUTRAL: Self = Self(1_000);
    pub const FULL: Self = Self(3_000);

    /// The nearest grade.
    pub fn grade(self) -> Grade {
        Grade::try_from((self.0.saturating_add(500) / 1_000) as u8).unwrap_or(Grade::FULL)
    }
}

impl Default for Trust {
    fn default() -> Self {
        Self::NEUTRAL
    }
}

impl From<Grade> for Trust {
    fn from(grade: Grade) -> Self {
        Self(u16::from(u8::from(grade)) * 1_000)
    }
}

impl fmt::Display for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.0 / 1_000, self.0 % 1_000 / 100)
    }
}

/// Everything about trust that placement needs to know of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct Judgement {
    pub level: Level,
    /// Whether its owner is blocked by hand.
    pub blocked: bool,
    pub trust: Trust,
}

impl Judgement {
    /// Why the node may not run a job with these requirements, if trust is the reason.
    pub fn ineligibility(&self, needs: &NodeRequirements) -> Option<Ineligible> {
        match self.level {
            _ if self.blocked => Some(Ineligible::Blocked),
            Level::Banned => Some(Ineligible::Banned),
            Level::Quarantined => Some(Ineligible::Quarantined),
            _ => (Some(self.trust.grade()) < needs.min_trust).then_some(Ineligible::Trust),
        }
    }
}
