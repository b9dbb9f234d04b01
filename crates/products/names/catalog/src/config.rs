//! Settings of a node's replica of the catalog.

use serde::{Deserialize, Serialize};

/// Every field has a default; unknown fields are refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Pause between two reconciliations, each with the next peer, in milliseconds. Default: 30000.
    pub reconcile_ms: u64,
    /// Memory for the records of one owner, deletions included, in bytes. Default: 4294967296.
    pub owner_bytes: u64,
}

impl Default for Config {
    fn default() -> Self {
        Self { reconcile_ms: 30_000, owner_bytes: 4 << 30 }
    }
}
