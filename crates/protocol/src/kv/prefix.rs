//! The prefixes of one owner, each with its consistency.

use super::table::ITEM_BYTES;
use crate::{Error, printable};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt, str::FromStr};

/// Where the keys of a prefix live, and who can write them while the network is split.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Consistency {
    /// In the log of the owner's cluster, which needs a majority of its voters.
    Cluster,
    /// On the ledger, which needs a quorum of the validators. Every member can read these keys.
    Ledger,
    /// In the catalog. Every node of the owner can write at any time, and the last write wins.
    Eventual,
    /// On the ledger, with provisional writes while it cannot be reached.
    Hybrid,
}

impl Consistency {
    pub const ALL: [Self; 4] = [Self::Cluster, Self::Ledger, Self::Eventual, Self::Hybrid];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Cluster => "cluster",
            Self::Ledger => "ledger",
            Self::Eventual => "eventual",
            Self::Hybrid => "hybrid",
        }
    }

    /// Whether every write needs a quorum. Only such keys have locks, counters and commits.
    pub fn is_strong(self) -> bool {
        matches!(self, Self::Cluster | Self::Ledger)
    }
}

impl fmt::Display for Consistency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Consistency {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        Self::ALL.into_iter().find(|known| known.as_str() == text).ok_or_else(|| {
            let (shown, all) = (printable(text, 80), Self::ALL.map(Self::as_str).join(", "));
            Error::invalid("consistency", format!("'{shown}' is not one of {all}"))
        })
    }
}

/// Prefixes, each with a slash at its end. None begins with another one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Prefixes(BTreeMap<String, Consistency>);

impl Prefixes {
    /// Maximum number of prefixes of one owner.
    pub const MAX: usize = 1_024;
    /// The cluster's keys about snapshots. The name of the snapshot follows.
    pub const SNAPSHOTS: &'static str = ".snapshots/";
    /// The ledger's keys about snapshots. The name of the snapshot follows.
    pub const RECORDED: &'static str = ".recorded/";
    /// The ledger's verdicts on provisional writes. The id of the write follows. No request reaches
    /// these keys.
    pub const REPLAYED: &'static str = ".replayed/";
    /// Every owner has these prefixes without creating them.
    pub const BUILT_IN: [(&'static str, Consistency); 2] =
        [(Self::SNAPSHOTS, Consistency::Cluster), (Self::RECORDED, Consistency::Ledger)];

    /// The prefix with which a text begins.
    pub fn find<'t>(&self, text: &'t str) -> Option<(&'t str, Consistency)> {
        text.match_indices('/').find_map(|(at, _)| {
            let start = &text[..=at];
            let built_in = Self::BUILT_IN.iter().find(|(prefix, _)| *prefix == start);
            Some((start, *built_in.map(|(_, it)| it).or_else(|| self.0.get(start))?))
        })
    }

    /// A prefix that equals this one, contains it, or lies below it.
    pub fn overlap(&self, prefix: &str) -> Option<(&str, Consistency)> {
        self.iter().find(|(other, _)| other.starts_with(prefix) || prefix.starts_with(other))
    }

    /// The prefixes that the owner has created, sorted.
    pub fn iter(&self) -> impl Iterator<Item = (&str, Consistency)> {
        self.0.iter().map(|(prefix, consistency)| (prefix.as_str(), *consistency))
    }

    pub fn is_full(&self) -> bool {
        self.0.len() >= Self::MAX
    }

    /// Adds a prefix without an [overlap](Self::overlap).
    pub fn insert(&mut self, prefix: String, consistency: Consistency) {
        self.0.insert(prefix, consistency);
    }

    pub fn remove(&mut self, prefix: &str) {
        self.0.remove(prefix);
    }

    /// The bytes that a prefix counts against a quota.
    pub fn size_of(prefix: &str) -> u64 {
        ITEM_BYTES + prefix.len() as u64
    }

    pub fn size_bytes(&self) -> u64 {
        self.iter().map(|(prefix, _)| Self::size_of(prefix)).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_parts_match_a_prefix() {
        let mut prefixes = Prefixes::default();
        prefixes.insert("teams/a/".into(), Consistency::Hybrid);
        assert_eq!(prefixes.find("teams/a/x/y"), Some(("teams/a/", Consistency::Hybrid)));
        assert_eq!(prefixes.find(".recorded/x"), Some((".recorded/", Consistency::Ledger)));
        for text in ["teams/a", "teams/ab/x", "teams/", ""] {
            assert_eq!(prefixes.find(text), None, "{text}");
        }
        let overlaps = ["teams/", "teams/a/", "teams/a/b/", "teams/ab/", "team/"]
            .map(|prefix| prefixes.overlap(prefix).is_some());
        assert_eq!(overlaps, [true, true, true, false, false]);
    }
}
