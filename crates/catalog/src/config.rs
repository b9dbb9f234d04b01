//! Settings of a node's replica of the catalog.

use serde::{Deserialize, Serialize};

/// Every field has a default; unknown fields are refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Pause between two reconciliations, each with the next peer, in milliseconds. Default: 30000.
    pub reconcile_ms: u64,
    /// Records that the node keeps of one owner, deletions included. Default: 2000000.
    pub owner_records: u64,
    /// Bytes of these records. Default: 1073741824.
    pub owner_bytes: u64,
}

impl Default for Config {
    fn default() -> Self {
        Self { reconcile_ms: 30_000, owner_records: 2_000_000, owner_bytes: 1 << 30 }
    }
}
