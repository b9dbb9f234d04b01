//! Counts refused connections by reason.

use identity::PublicKey;
use libp2p::{allow_block_list, connection_limits, swarm::ConnectionDenied};

/// The number of refused connections since the start, by reason. Both sides of a refused connection
/// count it, so a node that joins with the wrong genesis sees it here.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct RefusedConnections {
    /// The peer belongs to another network.
    pub foreign_network: u64,
    /// The peer did not identify its network in time.
    pub unidentified: u64,
    /// The peer is banned.
    pub banned: u64,
    /// A limit on connections was reached.
    pub too_many: u64,
    /// A peer other than the expected one answered at the address.
    pub wrong_peer: u64,
    /// The last peer that belonged to another network.
    pub last_foreign: Option<ForeignPeer>,
}

/// A peer of another network.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ForeignPeer {
    pub peer: PublicKey,
    /// The network that the peer reports: the id of a polity, or any text of another program.
    pub network: String,
}

impl RefusedConnections {
    /// Counts a connection that a limit or a ban refused.
    pub(crate) fn count_denied(&mut self, cause: &ConnectionDenied) {
        if cause.downcast_ref::<connection_limits::Exceeded>().is_some() {
            self.too_many += 1;
        } else if cause.downcast_ref::<allow_block_list::Blocked>().is_some() {
            self.banned += 1;
        } else {
            self.unidentified += 1;
        }
    }
}
