//! Settings of the IPFS gateway.

use serde::{Deserialize, Serialize};
use std::net::SocketAddr;

/// Settings of the IPFS gateway. Every field has a default; unknown fields are refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The address to listen on; port 0 takes any free port. Any client that reaches this address
    /// can read, without a token, all content that this node holds or can fetch, so use a loopback
    /// address unless you want that. Default: none, which turns the gateway off.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub addr: Option<SocketAddr>,
    /// Host names that the gateway accepts besides those of loopback, for a proxy in front of it.
    /// Only a gateway on a loopback address checks them: without the check, a web page could read
    /// what this node holds by pointing a name of its own at loopback (DNS rebinding). Default:
    /// none.
    pub hosts: Vec<String>,
    /// Origins whose web pages may read answers, as `https://example.org`; `*` means all. Only a
    /// gateway on a loopback address checks them, and always lets pages of loopback and of `hosts`
    /// read. Default: none.
    pub origins: Vec<String>,
    /// Open connections; the gateway closes any further one. Default: 256.
    pub connections: usize,
    /// Responses that are being sent; further requests get status 429. Default: 64.
    pub answers: usize,
    /// How long a client may take to send the head of a request, in milliseconds. Default: 10000.
    pub head_ms: u64,
    /// How long one block may take to arrive, in milliseconds. Default: 30000.
    pub block_ms: u64,
    /// How long a response may take to begin, in milliseconds. For a path this includes fetching
    /// all blocks along it. Default: 60000.
    pub begin_ms: u64,
    /// How long a client may read nothing of what is sent to it, in milliseconds. A slow client
    /// that goes on reading is not cut off. Default: 60000.
    pub silence_ms: u64,
    /// Blocks of one CAR stream; a longer stream is cut off. The gateway has to remember their
    /// CIDs. Default: 262144, which is about 256 GiB in chunks of 1 MiB.
    pub car_blocks: u64,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            addr: None,
            hosts: Vec::new(),
            origins: Vec::new(),
            connections: 256,
            answers: 64,
            head_ms: 10_000,
            block_ms: 30_000,
            begin_ms: 60_000,
            silence_ms: 60_000,
            car_blocks: 1 << 18,
        }
    }
}
