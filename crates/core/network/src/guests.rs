//! Guests: peers that belong to no polity and use protocols that are not the polity's, such as IPFS
//! nodes.
//!
//! Guests have limits of their own, so that they never take the place of a member. They cannot use
//! protocols under `/polity` and get no list of peers. An idle guest is disconnected.

use crate::Address;
use identity::PublicKey;
use libp2p::Multiaddr;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, HashMap, VecDeque};

/// Settings for guests. Every field has a default; unknown fields are refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct GuestConfig {
    /// Whether guests may connect. The program sets this, because it knows whether it offers a
    /// protocol for them. Default: false.
    #[serde(skip)]
    pub allowed: bool,
    /// Maximum number of guests at the same time, in addition to `max_connections`, which is for
    /// members only. Default: 32.
    pub max: u32,
    /// Maximum number of open streams with one guest, for each direction. Default: 64.
    pub max_streams_per_guest: u32,
    /// Maximum number of guests whose addresses are remembered after this node was told about them.
    /// Default: 256.
    pub max_known: usize,
    /// The connection to a guest is closed after this time without any stream, in milliseconds.
    /// Default: 120000.
    pub idle_ms: u64,
}

impl Default for GuestConfig {
    fn default() -> Self {
        Self {
            allowed: false,
            max: 32,
            max_streams_per_guest: 64,
            max_known: 256,
            idle_ms: 120_000,
        }
    }
}

/// The connected guests, and the addresses of named ones.
#[derive(Default)]
pub(crate) struct Guests {
    capacity: usize,
    present: BTreeSet<PublicKey>,
    known: HashMap<PublicKey, Multiaddr>,
    /// The earliest first.
    order: VecDeque<PublicKey>,
    /// The guests that are being dialled.
    dialled: BTreeSet<PublicKey>,
}

impl Guests {
    pub(crate) fn new(config: &GuestConfig) -> Self {
        Self { capacity: config.max_known.max(1), ..Self::default() }
    }

    /// Remembers the address of a guest. When there are too many, the guest that was named first is
    /// forgotten.
    pub(crate) fn know(&mut self, address: &Address, at: Multiaddr) {
        if self.known.insert(address.peer, at).is_none() {
            self.order.push_back(address.peer);
        }
        while self.order.len() > self.capacity {
            if let Some(oldest) = self.order.pop_front() {
                self.known.remove(&oldest);
            }
        }
    }

    /// Starts a dial and returns the guest's address; `None` if it is unknown.
    pub(crate) fn begin(&mut self, peer: &PublicKey) -> Option<Multiaddr> {
        let address = self.known.get(peer)?.clone();
        self.dialled.insert(*peer);
        Some(address)
    }

    /// Records the dial of a peer whose address libp2p knows.
    pub(crate) fn dialling(&mut self, peer: PublicKey) {
        self.dialled.insert(peer);
    }

    /// Ends a dial.
    pub(crate) fn end(&mut self, peer: &PublicKey) {
        self.dialled.remove(peer);
    }

    pub(crate) fn is_dialling(&self, peer: &PublicKey) -> bool {
        self.dialled.contains(peer)
    }

    pub(crate) fn arrived(&mut self, peer: PublicKey) {
        self.present.insert(peer);
    }

    pub(crate) fn left(&mut self, peer: &PublicKey) {
        self.present.remove(peer);
    }

    pub(crate) fn present(&self) -> &BTreeSet<PublicKey> {
        &self.present
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_guest_that_was_named_first_is_forgotten_first() {
        let mut guests = Guests::new(&GuestConfig { max_known: 2, ..GuestConfig::default() });
        for n in [1, 2, 1, 3] {
            let at = format!("/ip4/127.0.0.1/tcp/{n}");
            let address = Address { peer: PublicKey([n; 32]), at: at.clone() };
            guests.know(&address, at.parse().expect("an address"));
        }
        let begun = [1, 2, 3].map(|n| guests.begin(&PublicKey([n; 32])).is_some());
        assert_eq!(begun, [false, true, true]);
        assert!(
            guests.is_dialling(&PublicKey([2; 32])) && !guests.is_dialling(&PublicKey([1; 32]))
        );
    }
}
