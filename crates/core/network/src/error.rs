//! The errors of the network as a whole.

use std::{error, io, iter};

/// An error of the system and all its causes. The error inside an `io::Error` is not one of its
/// sources.
pub(crate) fn causes(
    error: &io::Error,
) -> impl Iterator<Item = &(dyn error::Error + 'static)> + '_ {
    let first: &(dyn error::Error + 'static) = error;
    iter::successors(Some(first), |cause| {
        match cause.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
            Some(inside) => Some(inside),
            None => cause.source(),
        }
    })
}

/// Why the network cannot start, or has died. A failed call returns the error type of its port
/// instead.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A text is not an address, or no transport of this node can use it.
    #[error(
        "{address} is not a usable address: {reason}; write /ip4/0.0.0.0/udp/4870/quic-v1 or \
         /ip4/0.0.0.0/tcp/4870 to listen, and add /p2p/… to name a peer"
    )]
    Address { address: String, reason: String },
    /// Another program uses the port.
    #[error(
        "port {port} is taken: {address} is in use by another program; stop it, or listen on \
         another port (port 0 takes any free one)"
    )]
    PortTaken {
        port: u16,
        /// The requested address.
        address: String,
    },
    /// The operating system refuses to listen there.
    #[error("cannot listen on {address}: {reason}; choose an address of this machine")]
    Listen {
        /// The requested address.
        address: String,
        /// The message of the operating system.
        reason: String,
    },
    /// A setting is out of its range.
    #[error("network setting {field}: {reason}")]
    Config {
        field: &'static str,
        /// The allowed range.
        reason: String,
    },
    /// The thread or its runtime could not be created.
    #[error("the network cannot start: {0}")]
    Start(String),
    /// The network's thread panicked. The node must stop.
    #[error("the network thread died; restart the node and report what it printed before")]
    Died,
}
