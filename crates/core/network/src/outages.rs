//! The peers that count as offline, because a connection broke or a dial failed a short time ago.

use identity::PublicKey;
use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

/// A little more than the default pause between two dials, so that a dead peer that this node keeps
/// dialling stays offline.
const OFFLINE: Duration = Duration::from_secs(6);

#[derive(Default)]
pub(crate) struct Outages {
    until: HashMap<PublicKey, Instant>,
}

impl Outages {
    pub(crate) fn begin(&mut self, peer: PublicKey, now: Instant) {
        if self.until.len() == self.until.capacity() {
            self.until.retain(|_, until| now < *until);
        }
        self.until.insert(peer, now + OFFLINE);
    }

    /// Keeps an offline peer offline while this node dials it.
    pub(crate) fn extend(&mut self, peer: PublicKey, now: Instant) {
        if self.includes(&peer, now) {
            self.begin(peer, now);
        }
    }

    pub(crate) fn end(&mut self, peer: &PublicKey) {
        self.until.remove(peer);
    }

    pub(crate) fn includes(&self, peer: &PublicKey, now: Instant) -> bool {
        self.until.get(peer).is_some_and(|until| now < *until)
    }
}
