//! How long a node keeps the blocks of the ledger.

use protocol::{DAY_MS, Genesis};
use serde::{Deserialize, Serialize};

/// The section `[chain]` of the settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Whether the node keeps all blocks. Default: true if the genesis has rules before 4, so that
    /// an update deletes nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive: Option<bool>,
    /// The minimum time for which this node keeps a block, unless it is an archive.
    pub keep_ms: u64,
}

impl Default for Config {
    fn default() -> Self {
        Self { archive: None, keep_ms: 30 * DAY_MS }
    }
}

impl Config {
    /// The block time after which blocks may be deleted; `None` on an archive node. Receipts,
    /// disputes and audits need the blocks of a job until some time after it has expired.
    pub(super) fn retention_ms(&self, genesis: &Genesis) -> Option<u64> {
        let is_archive = self.archive.unwrap_or(genesis.params.rules < ledger::CHECKPOINT_RULES);
        (!is_archive).then(|| self.keep_ms.max(genesis.params.job_lifetime_ms.saturating_mul(2)))
    }
}
