//! Finds out whether other members can dial this node, on which a sparse network depends.

use super::driver::Driver;
use crate::{Reach, address::is_private, links::Link};
use concurrency::lock;
use std::time::{Duration, Instant};

/// How long a member waits to be dialled, and then for a relay, before it dials all members itself.
const GRACE: Duration = Duration::from_secs(2);

/// How far away a peer is.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Scope {
    #[default]
    Machine,
    Private,
    Public,
}

#[derive(Default)]
pub(super) struct Exposure {
    /// The farthest peer that this node has dialled, and the farthest that has dialled this node.
    outbound: Scope,
    inbound: Scope,
    /// Since when the first is farther than the second, as it is behind a firewall.
    unproven_since: Option<Instant>,
    /// Since when this node needs a relay and has none.
    hidden_since: Option<Instant>,
}

impl Exposure {
    pub(super) fn note(&mut self, link: &Link) {
        if link.reach() != Reach::Direct || link.is_loopback() {
            return;
        }
        let is_near = is_private(link.endpoint.get_remote_address());
        let farthest =
            if link.endpoint.is_dialer() { &mut self.outbound } else { &mut self.inbound };
        *farthest = Scope::max(*farthest, if is_near { Scope::Private } else { Scope::Public });
    }

    pub(super) fn is_in_doubt(&self) -> bool {
        self.unproven_since.is_some_and(|since| since.elapsed() >= GRACE)
    }
}

impl Driver {
    pub(super) fn check_exposure(&mut self, now: Instant) {
        let is_sparse = lock(&self.shared.book).is_sparse();
        let expects_dials = is_sparse && self.shared.gate.admits(&self.shared.me);
        let Exposure { outbound, inbound, unproven_since, hidden_since } = self.exposure;
        let is_unproven = inbound < outbound && self.shared.config.announce.is_empty();
        self.exposure.unproven_since =
            (expects_dials && is_unproven).then(|| unproven_since.unwrap_or(now));
        let is_hidden = expects_dials
            && (is_unproven || self.shared.config.listen.is_empty())
            && self.needs_relay()
            && !self.relays.any_works(outbound == Scope::Public);
        let hidden_since = is_hidden.then(|| hidden_since.unwrap_or(now));
        self.exposure.hidden_since = hidden_since;
        self.neighbours.set_hidden(hidden_since.is_some_and(|since| now >= since + GRACE));
    }
}
