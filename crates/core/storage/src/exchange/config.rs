//! The settings of the blob exchange between nodes, with their defaults.

use protocol::limits;
use serde::{Deserialize, Serialize};

/// Settings of the server and the fetcher. Every field has a default; unknown fields are refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Streams that the server accepts at the same time. Each holds at most one blob in memory.
    /// Default: 256.
    pub serve_streams: usize,
    /// Streams that the server accepts from one peer at the same time; it closes any more. Must be
    /// at least twice the number that fetchers open, because ended streams take a while to
    /// disappear. Default: 8.
    pub serve_streams_per_peer: usize,
    /// Longest wait for the next request on an open stream, in milliseconds. Default: 30000.
    pub serve_idle_ms: u64,
    /// Longest stall while an answer is sent, in milliseconds. Default: 20000.
    pub serve_answer_ms: u64,
    /// Large blobs that one request holds in memory; 1 to 256. Default: 16.
    pub fetch_window: usize,
    /// Streams that are open to one peer at the same time; at most half of what its server accepts.
    /// Default: 4.
    pub fetch_streams_per_peer: usize,
    /// Longest silence during an answer, in milliseconds. Default: 15000.
    pub fetch_answer_ms: u64,
    /// Largest blob that is accepted, in bytes; no more than the store accepts. Default: 4194304.
    pub fetch_blob_bytes: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            serve_streams: 256,
            serve_streams_per_peer: 8,
            serve_idle_ms: 30_000,
            serve_answer_ms: 20_000,
            fetch_window: 16,
            fetch_streams_per_peer: 4,
            fetch_answer_ms: 15_000,
            fetch_blob_bytes: limits::BLOB_BYTES,
        }
    }
}
