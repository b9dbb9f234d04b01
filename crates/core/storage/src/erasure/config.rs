//! The settings for storing shards of other nodes and for repair, with their defaults.

use serde::{Deserialize, Serialize};

/// Settings of a [`ShardManager`](super::ShardManager). Every field has a default; unknown fields
/// are refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Maximum number of bytes that this node stores for other nodes. Default: 10737418240.
    pub lend_bytes: u64,
    /// Streams that the server accepts at the same time. Default: 64.
    pub streams: usize,
    /// Streams that the server accepts from one peer at the same time; it closes any more.
    /// Default: 8.
    pub streams_per_peer: usize,
    /// Longest wait for a request, or until a peer has taken an answer, in milliseconds. Default:
    /// 20000.
    pub request_ms: u64,
    /// Longest wait for a sign of progress from a node that was asked to store shards, in
    /// milliseconds. Default: 60000.
    pub progress_ms: u64,
    /// Nodes that are sent shards at the same time. Default: 4.
    pub peers_at_once: usize,
    /// Bytes that are encoded or decoded at a time, at least one group. Protecting, reading and
    /// repairing take that much memory for each batch, and a few pages. Default: 33554432.
    pub batch_bytes: u64,
    /// Batches that are encoded or decoded at the same time. Default: 2.
    pub batches_at_once: usize,
    /// Time after which a holder that left is replaced, in milliseconds. Default: 900000.
    pub grace_ms: u64,
    /// Maximum number of bytes per second that repair makes a node fetch; 0 for no limit. Less than
    /// 1048576 counts as 1048576, because a slower node would seem to make no progress.
    /// Default: 67108864.
    pub pace_bytes: u64,
    /// Time after which repair retries a failed action, in milliseconds. Default: 60000.
    pub retry_ms: u64,
    /// Time between two audits of one object, in milliseconds. Each audit checks one holder.
    /// Default: 600000.
    pub audit_ms: u64,
    /// Shards that an audit asks for. Default: 8.
    pub audit_shards: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            lend_bytes: 10 << 30,
            streams: 64,
            streams_per_peer: 8,
            request_ms: 20_000,
            progress_ms: 60_000,
            peers_at_once: 4,
            batch_bytes: 32 << 20,
            batches_at_once: 2,
            grace_ms: 900_000,
            pace_bytes: 64 << 20,
            retry_ms: 60_000,
            audit_ms: 600_000,
            audit_shards: 8,
        }
    }
}
