//! Bitswap: exchanges blocks with any peer that speaks this protocol of IPFS, member or not.
//!
//! Source: IPFS specification "Bitswap", version 1.2.0. Streams of version 1.1.0 are read as well,
//! and written to peers that do not know 1.2.0.
//!
//! - [`start`] serves the blobs that the gate allows ([`crate::exchange::Serve`], the same as for
//!   the exchange between members), and returns a [`Bitswap`] that fetches.
//! - Every peer has a queue of its own, with a bounded length. Memory for messages is given out in
//!   the order of the requests, and a peer gets memory for a second message only when the first is
//!   sent or when there is plenty. So peers are served in turn.
//! - If this node lacks a wanted block, it answers so at once, remembers the want for a while, and
//!   sends the block when it gets it.
//! - A node trusts no bytes from a peer: the hash names each block. A block that was not requested
//!   is an offence.
//! - An unused stream is closed before other implementations would give up on it.
//!
//! Bitswap does not exchange blocks above 2 MiB, as the specification advises; members use
//! [`crate::exchange`] for them. Files are split into blocks of 1 MiB, so this concerns large
//! values only.

mod config;
mod engine;
mod fetch;
mod inbox;
mod message;
mod name;
mod peer;
mod protobuf;
mod reader;
mod service;
mod session;
mod writer;

pub use crate::stream_server::Server;
pub use config::Config;
pub use fetch::{Bitswap, Extent};
pub use service::start;

use protocol::port::Protocol;

/// The protocol with which blocks are requested and sent.
pub const PROTOCOL: Protocol = Protocol("/ipfs/bitswap/1.2.0");
/// Older versions of the protocol, the newest first. They ignore presences.
const OLDER_PROTOCOLS: [Protocol; 1] = [Protocol("/ipfs/bitswap/1.1.0")];

#[cfg(test)]
#[path = "tests/mod.rs"]
mod tests;
