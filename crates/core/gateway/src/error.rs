//! Errors that prevent the REST API or the IPFS gateway from starting.

use std::net::SocketAddr;

/// Why a listener does not start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The address is reachable from other machines.
    #[error(
        "without TLS the API listens on loopback only, not on {0}; use 127.0.0.1 or [::1], and set addr under [gateway.tls] for other machines"
    )]
    NotLoopback(SocketAddr),
    #[error(
        "the API cannot listen on {addr}: {source}; is another node using it? port 0 takes any free one"
    )]
    Listen { addr: SocketAddr, source: std::io::Error },
}
