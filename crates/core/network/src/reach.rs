//! How this node reaches a peer, and how others reach this node.

use identity::PublicKey;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

/// How this node reaches a connected peer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reach {
    /// One of the two dialled the other.
    Direct,
    /// Directly, since both dialled each other at the same time, which opened their routers.
    Hole,
    /// Through another member, which is missing if it is unknown.
    Relay(Option<PublicKey>),
}

/// Addresses that a node can use after a restart.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct KnownAddresses {
    /// Where this node listened.
    pub own: BTreeSet<String>,
    /// Where its peers listened.
    pub peers: BTreeMap<PublicKey, Vec<String>>,
}

/// How others reach this node.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Reachability {
    /// The address of the router behind which this node is, as other nodes see it.
    pub behind: Option<IpAddr>,
    /// The members through which others reach this node.
    pub relays: Vec<PublicKey>,
    /// The members that refuse to be relays for this node, with the reason.
    pub refused: Vec<(PublicKey, String)>,
    /// Whether the router forwards a port to this node because this node asked for it.
    pub mapped: bool,
}
