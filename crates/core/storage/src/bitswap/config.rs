//! The settings of bitswap, with their defaults.

use super::{engine::units, message::MESSAGE_BYTES};
use serde::{Deserialize, Serialize};

/// Settings of bitswap. Every field has a default; unknown fields are refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Largest block that is sent or accepted, in bytes. The specification advises against more
    /// than 2 MiB. Larger blobs of this node count as missing in bitswap. Default: 2097152.
    pub block_bytes: usize,
    /// Streams that are read at the same time. Default: 512.
    pub streams: usize,
    /// Streams of one peer that are read at the same time; any more are closed. Default: 32.
    pub streams_per_peer: usize,
    /// Maximum number of wants of one peer that wait for an answer, and of those that wait until
    /// this node gets the block. More of them are dropped, the lowest priorities first.
    /// Default: 4096.
    pub wants_per_peer: usize,
    /// Time for which a want is remembered if this node does not have the block, in milliseconds.
    /// Default: 600000.
    pub want_ms: u64,
    /// Time between two checks for blocks that peers wait for, in milliseconds. Default: 1000.
    pub look_ms: u64,
    /// Memory for messages that are being read, in bytes; at least one message of 4 MiB. Messages
    /// that are being sent have a separate budget of the same size. Default: 33554432.
    pub memory_bytes: usize,
    /// Silence after which a stream is closed, in milliseconds. Other implementations close a
    /// silent stream after 10 seconds. Default: 5000.
    pub idle_ms: u64,
    /// Longest time for sending or receiving one message, in milliseconds. Default: 60000.
    pub message_ms: u64,
    /// Blocks that one fetch requests at the same time and holds in memory. Default: 16.
    pub fetch_window: usize,
    /// Silence after which a fetch asks a peer again, or asks another one, in milliseconds. A peer
    /// does not send the same block twice within 5 seconds. Default: 5500.
    pub fetch_again_ms: u64,
    /// Silence after which a fetch gives up on a peer, in milliseconds. Default: 15000.
    pub fetch_patience_ms: u64,
}

impl Config {
    /// The size of each of the two memory budgets, in units of [`units`].
    pub(super) fn memory_units(&self) -> usize {
        units(self.memory_bytes.max(MESSAGE_BYTES))
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            block_bytes: 2 << 20,
            streams: 512,
            streams_per_peer: 32,
            wants_per_peer: 4096,
            want_ms: 600_000,
            look_ms: 1_000,
            memory_bytes: 32 << 20,
            idle_ms: 5_000,
            message_ms: 60_000,
            fetch_window: 16,
            fetch_again_ms: 5_500,
            fetch_patience_ms: 15_000,
        }
    }
}
