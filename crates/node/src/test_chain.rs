//! A chain for unit tests.

use node_core::chain::{Chain, Config};
use protocol::Genesis;
use sim::log::MemoryLog;
use std::sync::Arc;

/// A chain without blocks, whose journal is in memory.
pub(crate) async fn in_memory(genesis: Genesis) -> Chain {
    Chain::open(genesis, Arc::new(MemoryLog::new()), &Config::default()).await.unwrap()
}
