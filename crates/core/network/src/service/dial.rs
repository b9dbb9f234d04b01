//! Dials peers for callers that wait, and those that are held.

use super::driver::Driver;
use crate::address::{is_quic, peer_id, public_key, without_peer};
use concurrency::lock;
use identity::PublicKey;
use libp2p::{
    Multiaddr, PeerId,
    swarm::{
        DialError,
        dial_opts::{DialOpts, PeerCondition},
    },
};
use std::{
    collections::{HashMap, HashSet, VecDeque},
    time::{Duration, Instant},
};

/// How long the first request for a member without an address waits for the member's record.
const RECORD_WAIT: Duration = Duration::from_secs(1);
/// Dials that may always be under way at once, and how many more each punctual tick allows.
const MIN_WINDOW: u32 = 16;
const WINDOW_STEP: u32 = 32;

/// The dials that callers wait for, and that have not begun.
#[derive(Default)]
pub(super) struct Dials {
    /// These wait until fewer handshakes are under way.
    queued: VecDeque<PublicKey>,
    /// These wait for a new record, until the given time.
    delayed: HashMap<PublicKey, Instant>,
    /// The members whose records this node has waited for. Some, such as executors, never have one.
    awaited: HashSet<PublicKey>,
    /// How many dials may be under way. On a busy machine, many handshakes would all time out.
    window: u32,
    last_tick: Option<Instant>,
}

impl Driver {
    fn pending_dials(&self) -> u32 {
        self.swarm.network_info().connection_counters().num_pending_outgoing()
    }

    /// Whether one more dial may begin. Half of the handshakes stay free for libp2p, which dials the
    /// relays.
    pub(super) fn may_dial(&self) -> bool {
        let limit = self.shared.config.max_pending_connections.div_ceil(2);
        self.pending_dials() < self.dials.window.max(MIN_WINDOW).min(limit)
    }

    /// Dials the held peers that are due.
    pub(super) fn dial_held(&mut self) {
        let now = Instant::now();
        let missing: Vec<_> = lock(&self.shared.held)
            .keys()
            .filter(|peer| !self.contacts.contains_key(peer))
            .copied()
            .collect();
        for peer in missing {
            let is_due = lock(&self.shared.book).is_due(&peer, now);
            if is_due && self.may_dial() && !lock(&self.shared.offences).is_banned(&peer) {
                self.dial(peer);
            }
        }
    }

    /// Dials a peer if requests wait for it, now or as soon as there is room.
    pub(super) fn dial_on_demand(&mut self, peer: PublicKey) {
        self.dials.queued.push_back(peer);
        self.dial_queued();
    }

    pub(super) fn dial_queued(&mut self) {
        while self.may_dial()
            && let Some(peer) = self.dials.queued.pop_front()
        {
            let id = peer_id(&peer);
            if !self.waiting.contains_key(&id) || self.dial(peer) {
                continue;
            }
            if self.dials.awaited.len() >= self.shared.config.max_known_peers {
                self.dials.awaited.clear();
            }
            let has_source = !self.links.is_empty() || self.pending_dials() > 0;
            if has_source && self.shared.gate.admits(&peer) && self.dials.awaited.insert(peer) {
                self.dials.delayed.insert(peer, Instant::now() + RECORD_WAIT);
            } else {
                self.fail_pending(&id);
            }
        }
    }

    /// Ends the delay of a dial.
    pub(super) fn resume_dial(&mut self, peer: PublicKey) {
        if self.dials.delayed.remove(&peer).is_some() {
            self.dial_on_demand(peer);
        }
    }

    pub(super) fn continue_dials(&mut self, now: Instant, tick: Duration) {
        let is_late =
            self.dials.last_tick.replace(now).is_some_and(|last| now > last + tick + tick / 8);
        self.dials.window = if is_late { MIN_WINDOW } else { self.pending_dials() + WINDOW_STEP };
        let due = self.dials.delayed.extract_if(|_, until| *until <= now);
        self.dials.queued.extend(due.map(|(peer, _)| peer));
        // The time in the queue says nothing about a peer, so it does not count towards the timeout.
        for peer in &self.dials.queued {
            for waiting in self.waiting.get_mut(&peer_id(peer)).into_iter().flatten() {
                waiting.until = now + self.shared.config.open_timeout();
            }
        }
        self.dial_queued();
    }

    /// Dials a peer. Returns false if no address is known, or none can be tried.
    pub(super) fn dial(&mut self, peer: PublicKey) -> bool {
        let is_dialling = lock(&self.shared.book).is_dialling(&peer)
            || lock(&self.shared.guests).is_dialling(&peer);
        if is_dialling || self.links.has_link(&peer_id(&peer)) {
            return true;
        }
        lock(&self.shared.outages).extend(peer, Instant::now());
        let addresses = lock(&self.shared.book).begin(&peer);
        match addresses {
            Some(addresses) => self.dial_at(peer, addresses),
            None => self.dial_guest(peer),
        }
    }

    /// Dials a peer that was named as a guest.
    fn dial_guest(&mut self, peer: PublicKey) -> bool {
        if !self.shared.config.guests.allowed {
            return false;
        }
        let Some(address) = lock(&self.shared.guests).begin(&peer) else { return false };
        let options = DialOpts::peer_id(peer_id(&peer))
            .condition(PeerCondition::DisconnectedAndNotDialing)
            .addresses(vec![address])
            .allocate_new_port();
        let dialled = self.swarm.dial(options.build());
        if let Err(error) = &dialled {
            tracing::debug!(?peer, %error, "a guest cannot be dialled");
            lock(&self.shared.guests).end(&peer);
        }
        dialled.is_ok()
    }

    fn dial_at(&mut self, peer: PublicKey, mut addresses: Vec<Multiaddr>) -> bool {
        loop {
            // If two nodes dial each other from their listening TCP ports, both take the role of
            // the dialler. QUIC does not have this problem, and reusing the port saves a socket.
            let quic = addresses.iter().any(is_quic);
            let options = DialOpts::peer_id(peer_id(&peer))
                .condition(PeerCondition::DisconnectedAndNotDialing)
                .addresses(addresses);
            let options = if quic { options } else { options.allocate_new_port() };
            let error = match self.swarm.dial(options.build()) {
                // If libp2p is dialling the peer itself, that dial takes the place of this one.
                Ok(()) | Err(DialError::DialPeerConditionFalse(_)) => return true,
                Err(error) => error,
            };
            tracing::debug!(?peer, %error, "a peer cannot be dialled");
            match lock(&self.shared.book).failed(&peer, Instant::now()) {
                Some(next) => addresses = next,
                None => return false,
            }
        }
    }

    /// Handles a failed dial: tries the peer's other addresses, or waits before the next attempt.
    pub(super) fn on_dial_error(&mut self, id: PeerId, error: &DialError) {
        let Some(peer) = public_key(&id) else { return };
        tracing::debug!(?peer, %error, "a peer was not reached");
        match error {
            DialError::WrongPeerId { address, .. } => {
                lock(&self.shared.refused).wrong_peer += 1;
                lock(&self.shared.book).misdialled(&peer, without_peer(address.clone()));
            }
            DialError::Denied { cause } => lock(&self.shared.refused).count_denied(cause),
            _ => {}
        }
        lock(&self.shared.guests).end(&peer);
        if self.links.has_link(&id) {
            return lock(&self.shared.book).connected(&peer);
        }
        let next = lock(&self.shared.book).failed(&peer, Instant::now());
        if next.is_some_and(|addresses| self.dial_at(peer, addresses)) {
            return;
        }
        // A node without any peer has probably lost its own link, so its dials cost nothing.
        if self.contacts.is_empty() || lock(&self.shared.held).contains_key(&peer) {
            lock(&self.shared.book).hurry(&peer, Instant::now());
        }
        self.neighbours.review_soon();
        if self.waiting.contains_key(&id) && lock(&self.shared.book).deserves_retry(&peer) {
            self.dials.delayed.insert(peer, Instant::now() + self.shared.config.dial_interval());
        } else {
            self.fail_pending(&id);
        }
    }
}
