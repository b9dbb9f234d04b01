//! The operations on a table of keys, their limits, and their outcomes.

use super::Consistency;
use crate::{DAY_MS, Time, catalog::Name, is_printable};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, ops::RangeInclusive};

/// Maximum number of keys in one write.
pub const MAX_CHANGES: usize = 128;
/// Maximum size of the keys and values of one write.
pub const MAX_OPERATION_BYTES: usize = 1 << 20;
/// Maximum size of the text that names the holder of a lock.
pub const MAX_HOLDER_BYTES: usize = 128;
/// The shortest and the longest lease of a lock.
pub const LEASE_MS: RangeInclusive<u64> = 1_000..=DAY_MS;
/// Keeps versions exact as JavaScript numbers.
const MAX_VERSION: u64 = 1 << 53;

/// The limits of one table. They are rules, because every replica must reject the same operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    pub value_bytes: usize,
    /// The limit for a cluster, or for all owners that share their quotas on the ledger.
    pub table_bytes: u64,
    pub locks: usize,
    /// The latest removals that are kept for watchers.
    pub removals: usize,
}

impl Limits {
    pub const CLUSTER: Self =
        Self { value_bytes: 256 << 10, table_bytes: 64 << 20, locks: 10_000, removals: 10_000 };
    pub const LEDGER: Self =
        Self { value_bytes: 1 << 10, table_bytes: 1 << 20, locks: 256, removals: 256 };

    /// By how much an operation may exceed `table_bytes`, so that keys cannot crowd out locks.
    pub fn reserve_bytes(self, operation: &Operation) -> u64 {
        if matches!(operation, Operation::Acquire { .. }) { self.table_bytes / 16 } else { 0 }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Action {
    /// Changes nothing, so that only the conditions count.
    Check,
    Set(Bytes),
    Remove,
    /// Adds to a whole number in decimal digits. An absent key counts as 0.
    Add(i64),
}

/// What a write does to one key, and under which conditions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Change {
    pub key: Name,
    pub action: Action,
    /// The version that the key must have. An absent key has the version 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub if_version: Option<u64>,
    /// The fencing number with which the key must be locked. A locked key changes only with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence: Option<u64>,
}

impl Change {
    /// A change without conditions.
    pub fn new(key: Name, action: Action) -> Self {
        Self { key, action, if_version: None, fence: None }
    }

    fn value_bytes(&self) -> usize {
        if let Action::Set(value) = &self.action { value.len() } else { 0 }
    }
}

/// One atomic step of a table. Prefixes are given without the slash at their end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Operation {
    /// Makes all of these changes, or none.
    Write(Vec<Change>),
    Acquire {
        key: Name,
        holder: String,
        lease_ms: u64,
    },
    Renew {
        key: Name,
        fence: u64,
        lease_ms: u64,
    },
    Release {
        key: Name,
        fence: u64,
    },
    CreatePrefix {
        prefix: Name,
        consistency: Consistency,
    },
    RemovePrefix {
        prefix: Name,
        consistency: Consistency,
        /// The version of the cluster's table. The ledger continues above it, so that a prefix of
        /// the same name reuses no version.
        floor: u64,
    },
}

/// Why an operation is invalid, whatever the table holds.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidOperation {
    #[error("{0}")]
    TooLarge(String),
    #[error("{0}")]
    Malformed(String),
}

impl Operation {
    /// The keys that it reads, writes or locks.
    pub fn keys(&self) -> Vec<&Name> {
        match self {
            Self::Write(changes) => changes.iter().map(|change| &change.key).collect(),
            Self::Acquire { key, .. } | Self::Renew { key, .. } | Self::Release { key, .. } => {
                vec![key]
            }
            Self::CreatePrefix { .. } | Self::RemovePrefix { .. } => Vec::new(),
        }
    }

    /// The size of its keys and values.
    pub fn size_bytes(&self) -> usize {
        let keys: usize = self.keys().iter().map(|key| key.as_str().len()).sum();
        match self {
            Self::Write(changes) => keys + changes.iter().map(Change::value_bytes).sum::<usize>(),
            _ => keys,
        }
    }

    /// Whether it involves neither a lock nor a counter.
    pub fn is_plain_write(&self) -> bool {
        let is_plain = |it: &Change| it.fence.is_none() && !matches!(it.action, Action::Add(_));
        matches!(self, Self::Write(changes) if changes.iter().all(is_plain))
    }

    /// Checks everything that does not depend on a table's content.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check(&self, limits: Limits) -> Result<(), InvalidOperation> {
        match self {
            Self::Write(changes) => check_changes(changes, self.size_bytes(), limits),
            Self::Acquire { holder, .. }
                if holder.len() > MAX_HOLDER_BYTES || !holder.chars().all(is_printable) =>
            {
                malformed(format!("a holder is printable text of at most {MAX_HOLDER_BYTES} bytes"))
            }
            Self::Acquire { lease_ms, .. } | Self::Renew { lease_ms, .. }
                if !LEASE_MS.contains(lease_ms) =>
            {
                malformed(format!("a lease lasts from a second to a day, not {lease_ms} ms"))
            }
            Self::CreatePrefix { prefix, .. } | Self::RemovePrefix { prefix, .. }
                if prefix.is_reserved() =>
            {
                malformed(format!("{prefix}/ begins with a dot, and such prefixes are reserved"))
            }
            Self::RemovePrefix { floor, .. } if *floor > MAX_VERSION => {
                malformed(format!("{floor} is above the highest version"))
            }
            _ => Ok(()),
        }
    }
}

fn malformed(reason: String) -> Result<(), InvalidOperation> {
    Err(InvalidOperation::Malformed(reason))
}

fn check_changes(
    changes: &[Change],
    size_bytes: usize,
    limits: Limits,
) -> Result<(), InvalidOperation> {
    let too_large = |reason: String| Err(InvalidOperation::TooLarge(reason));
    if changes.is_empty() {
        return malformed("the commit has no changes".into());
    }
    if changes.len() > MAX_CHANGES {
        let count = changes.len();
        return too_large(format!("the commit has {count} keys, and the limit is {MAX_CHANGES}"));
    }
    let mut seen = BTreeSet::new();
    for change in changes {
        let (key, bytes, limit) = (&change.key, change.value_bytes(), limits.value_bytes);
        if bytes > limit {
            return too_large(format!(
                "the value of {key} has {bytes} bytes, and the limit is {limit}"
            ));
        }
        if !seen.insert(key) {
            return malformed(format!("the commit names {key} twice"));
        }
    }
    if size_bytes > MAX_OPERATION_BYTES {
        return too_large(format!(
            "the commit has {size_bytes} bytes, and the limit is {MAX_OPERATION_BYTES}"
        ));
    }
    Ok(())
}

/// The result of an operation. A rejected one has changed nothing.
pub type Outcome = Result<Applied, Rejection>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Applied {
    /// The version of the table afterwards. Written keys have it, and so does a new lock as its
    /// fencing number.
    pub version: u64,
    /// The results of all additions, in their order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sums: Vec<i64>,
    /// When the lease ends, if the operation began or renewed one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<Time>,
}

impl Applied {
    pub fn at(version: u64) -> Self {
        Self { version, ..Self::default() }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Rejection {
    /// The key has this version, and not the one of the condition.
    StaleVersion(Name, u64),
    Locked(Name),
    /// The key is not locked with the given fencing number.
    LockLost(Name),
    /// A prepared commit holds the key, or the prefix.
    Prepared(Name),
    /// The value is not a whole number, or the sum needs more than 64 bits.
    NotANumber(Name),
    /// The table would exceed its size.
    Full,
    TooManyLocks,
    TooManyPrefixes,
    TooManyCommits,
    /// The prefixes have changed since the sender looked them up.
    Rerouted,
    /// This prefix overlaps the new one.
    PrefixExists(String, Consistency),
    /// The prefix still has this key, or a lock on it.
    NotEmpty(String),
    /// The cluster does not know the commit as applied.
    Aborted,
}
