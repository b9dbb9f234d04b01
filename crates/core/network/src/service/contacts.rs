//! The life of a connected peer: its greeting, its signs of life, and the end of an unused
//! connection, on which both ends agree.

use super::driver::Driver;
use crate::{
    address::{is_quic, peer_id, public_key},
    control::{Message, Received},
    liveness::{Action, Activity, Liveness, Timers},
    rate_limiter::RateLimiter,
    sessions::Session,
};
use concurrency::lock;
use identity::PublicKey;
use libp2p::{PeerId, swarm::ConnectionId};
use std::{
    sync::atomic::Ordering,
    time::{Duration, Instant, SystemTime},
};

/// How long a connection stays that served only to look for neighbours or to carry a circuit.
const UNUSED: Duration = Duration::from_secs(5);
/// After such a gap between two ticks, peers may have closed their connections.
const SUSPEND_GAP: Duration = Duration::from_secs(3);
/// Summaries that a peer may send at once. After that this node answers one each second.
const SUMMARY_BURST: u32 = 4;

/// A connected node of this network.
pub(super) struct Contact {
    id: PeerId,
    /// Whether the peer has no control stream. It keeps its connection, and libp2p watches that.
    pub(super) is_legacy: bool,
    /// The run of the peer, once it has greeted.
    pub(super) run: Option<u64>,
    /// Whether the peer has a session. It gets one when it is clear whether it is a neighbour.
    is_up: bool,
    /// Whether the connection is about to end although the peer is alive.
    pub(super) is_closing: bool,
    /// When the connection began, or this node last asked the peer to be a neighbour.
    pub(super) asked_at: Instant,
    /// This node needs the connection until then.
    needed_until: Instant,
    /// When this node may next say that it does not need the connection.
    offer_at: Instant,
    liveness: Liveness,
    pub(super) summaries: RateLimiter,
}

impl Contact {
    /// Whether this node may open streams.
    pub(super) fn is_ready(&self) -> bool {
        self.is_up && !self.is_closing
    }
}

impl Driver {
    /// Starts afresh with a peer that has connected or restarted.
    pub(super) fn add_contact(&mut self, peer: PublicKey, is_legacy: bool) {
        let (config, now) = (&self.shared.config, Instant::now());
        let contact = Contact {
            id: peer_id(&peer),
            is_legacy,
            run: None,
            is_up: false,
            is_closing: false,
            asked_at: now,
            needed_until: now + UNUSED.min(config.idle_connection()),
            offer_at: now,
            liveness: Liveness::new(config),
            summaries: RateLimiter::new(1, SUMMARY_BURST, now),
        };
        self.contacts.insert(peer, contact);
        self.round_trips.forget(&peer);
        self.consider_as_neighbour(peer, is_legacy);
        self.begin_session(peer);
    }

    pub(super) fn greet(&self, peer: &PublicKey, connection: ConnectionId) {
        let control = &self.swarm.behaviour().control;
        let asks = self.neighbours.wants(peer);
        control.send(connection, Message::Hello { run: self.directory.run(), asks });
        control.send(connection, Message::Summary(self.directory.summary()));
    }

    pub(super) fn send(&self, peer: &PublicKey, message: Message) {
        let contact = self.contacts.get(peer).filter(|contact| !contact.is_legacy);
        if let Some(link) = contact.and_then(|contact| self.links.preferred(&contact.id)) {
            self.swarm.behaviour().control.send(link.id, message);
        }
    }

    /// Reports a peer as connected, if the greeting is complete.
    fn begin_session(&mut self, peer: PublicKey) {
        let Some(contact) = self.contacts.get_mut(&peer).filter(|it| !it.is_up) else { return };
        let Some(link) = self.links.preferred(&contact.id) else { return };
        if !contact.is_legacy && (contact.run.is_none() || self.neighbours.awaits(&peer)) {
            return;
        }
        contact.is_up = true;
        self.session += 1;
        let (id, reach) = (contact.id, link.reach());
        let session = Session { number: self.session, loopback: link.is_loopback(), reach };
        if contact.is_legacy || self.neighbours.wants(&peer) {
            tracing::info!(%peer, agent = link.process, ?reach, "a peer is here");
        }
        self.list_neighbours();
        self.channels.sessions.send_modify(|sessions| {
            sessions.insert(peer, session);
        });
        self.open_waiting(id);
    }

    /// Handles the end of a peer's last connection. Returns whether the peer is still alive.
    pub(super) fn end_session(&mut self, peer: PublicKey, now: Instant) -> bool {
        let is_alive = self.contacts.remove(&peer).is_some_and(|contact| contact.is_closing);
        lock(&self.shared.book).left(&peer, now);
        if is_alive {
            lock(&self.shared.outages).end(&peer);
        } else {
            tracing::info!(%peer, "a peer is gone");
            lock(&self.shared.outages).begin(peer, now);
        }
        self.drop_neighbour(&peer);
        self.channels.sessions.send_if_modified(|sessions| sessions.remove(&peer).is_some());
        is_alive
    }

    pub(super) fn on_control(&mut self, id: PeerId, received: Received) {
        let Some(peer) = public_key(&id) else { return };
        let Some(contact) = self.contacts.get_mut(&peer).filter(|it| !it.is_legacy) else { return };
        match received {
            Ok(Message::Hello { run, asks }) => {
                contact.run = contact.run.max(Some(run));
                if asks {
                    self.on_ask(peer);
                }
            }
            Ok(Message::Ask) => self.on_ask(peer),
            Ok(Message::Accept) => self.on_accept(peer),
            Ok(Message::Decline) => self.on_decline(peer),
            Ok(Message::Ping { neighbour }) => {
                self.confirm_neighbour(peer, neighbour);
                self.act(peer, Action::Pong);
            }
            Ok(Message::Pong { neighbour }) => {
                self.round_trips.on_pong(&peer, Instant::now());
                self.locate(peer);
                self.confirm_neighbour(peer, neighbour);
            }
            Ok(Message::Idle) => {
                if self.begin_closing(&peer) {
                    self.send(&peer, Message::Close);
                }
            }
            Ok(Message::Close) => {
                if contact.is_closing || self.begin_closing(&peer) {
                    self.disconnect(id);
                } else {
                    self.send(&peer, Message::Stay);
                }
            }
            Ok(Message::Stay) => {
                contact.is_closing = false;
                self.open_waiting(id);
            }
            Ok(Message::Summary(summary)) => self.on_summary(peer, &summary),
            Ok(Message::Records(records)) => self.on_records(peer, &records),
            Ok(Message::Location(location)) => self.on_location(peer, location),
            Err(offence) => self.shared.penalise(peer, offence),
        }
        self.begin_session(peer);
    }

    /// Records that a caller needs the connection now.
    pub(super) fn note_use(&mut self, id: &PeerId) {
        if let Some(contact) = public_key(id).and_then(|peer| self.contacts.get_mut(&peer)) {
            contact.needed_until = Instant::now() + self.shared.config.idle_connection();
            contact.liveness.expect_answer();
        }
    }

    /// Pings silent peers, disconnects dead ones, and offers to close unused connections.
    pub(super) fn watch_contacts(&mut self, now: Instant, tick: Duration) {
        let config = &self.shared.config;
        let is_sparse = lock(&self.shared.book).is_sparse();
        let held = lock(&self.shared.held);
        let quick = Timers::new(config);
        let peers = self.contacts.len();
        let slow = if is_sparse { quick.shared_sparsely_by(peers) } else { quick.shared_by(peers) };
        let slow = self.activity.adjust(slow);
        let last_tick = std::mem::replace(&mut self.watched_at, SystemTime::now());
        let has_slept = last_tick.elapsed().is_ok_and(|gap| gap > SUSPEND_GAP);
        let mut total_bytes = 0;
        let (mut actions, mut unused) = (Vec::new(), Vec::new());
        for (peer, contact) in self.contacts.iter_mut().filter(|(_, it)| !it.is_legacy) {
            let Some(link) = self.links.preferred(&contact.id) else { continue };
            let is_held = held.contains_key(peer);
            if self.swarm.behaviour().streams.take_use(link.id) || is_held {
                contact.needed_until = now + config.idle_connection();
            }
            let bytes = link.received.swap(0, Ordering::Relaxed);
            total_bytes += bytes;
            let timers = if is_held { quick } else { slow };
            let timers = if link.is_loopback() { timers } else { timers.over_link(link.handshake) };
            let action = contact.liveness.step(tick, bytes, timers);
            if has_slept {
                contact.liveness.expect_answer();
            }
            let owes_answer = !contact.is_up || self.neighbours.awaits(peer);
            if owes_answer && now >= contact.asked_at + config.open_timeout() * 2 {
                lock(&self.shared.book).declined(peer, now);
                actions.push((*peer, Action::Disconnect));
            } else {
                actions.extend(action.map(|action| (*peer, action)));
            }
            if now >= contact.needed_until.max(contact.offer_at) && !self.neighbours.keeps(peer) {
                unused.push(*peer);
            }
        }
        drop(held);
        self.activity.step(tick, total_bytes);
        for (peer, action) in actions {
            self.act(peer, action);
        }
        for peer in unused {
            if self.is_unneeded(&peer, now)
                && let Some(contact) = self.contacts.get_mut(&peer)
            {
                // A peer that still needs the connection makes its own offer later.
                contact.offer_at = now + self.shared.config.idle_connection();
                self.send(&peer, Message::Idle);
            }
        }
    }

    /// Measures each member when it connects, and again in each interval. Each also hears of this
    /// node's location, which repairs the loss of an earlier message.
    pub(super) fn measure_round_trips(&mut self) {
        let (now, interval) = (Instant::now(), self.shared.config.measure_interval());
        let mut due = Vec::new();
        for (peer, _) in self.contacts.iter().filter(|(_, it)| it.is_ready() && !it.is_legacy) {
            if self.shared.gate.admits(peer) && self.round_trips.begin_ping(*peer, interval, now) {
                due.push(*peer);
            }
        }
        for peer in due {
            self.tell_location(&peer);
            self.act(peer, Action::Ping);
        }
    }

    fn act(&mut self, peer: PublicKey, action: Action) {
        let Some(contact) = self.contacts.get_mut(&peer) else { return };
        contact.liveness.sent();
        let neighbour = self.neighbours.wants(&peer);
        match action {
            Action::Ping => self.send(&peer, Message::Ping { neighbour }),
            Action::Pong => self.send(&peer, Message::Pong { neighbour }),
            Action::Disconnect => {
                tracing::debug!(%peer, "a peer does not answer");
                // A further connection to the peer gets its own chance.
                contact.liveness = Liveness::new(&self.shared.config);
                contact.liveness.expect_answer();
                // The other connections may be lost too.
                self.activity = Activity::BUSY;
                if let Some(link) = self.links.preferred(&contact.id) {
                    if !link.is_relayed() && is_quic(link.endpoint.get_remote_address()) {
                        lock(&self.shared.book).lost_quic(&peer);
                    }
                    self.swarm.close_connection(link.id);
                }
            }
        }
    }

    fn is_unneeded(&mut self, peer: &PublicKey, now: Instant) -> bool {
        let Some(contact) = self.contacts.get(peer) else { return false };
        let streams = &self.swarm.behaviour().streams;
        contact.is_up
            && now >= contact.needed_until
            && !self.neighbours.keeps(peer)
            && !lock(&self.shared.held).contains_key(peer)
            && self.links.of(&contact.id).all(|link| streams.is_idle(link.id))
            && !self.relays.includes(&contact.id)
            && !self.links.uses_relay(peer)
    }

    /// Stops opening streams to a peer, unless this node needs the connection.
    fn begin_closing(&mut self, peer: &PublicKey) -> bool {
        let is_unneeded = self.is_unneeded(peer, Instant::now());
        if let Some(contact) = self.contacts.get_mut(peer) {
            contact.is_closing |= is_unneeded;
        }
        is_unneeded
    }

    /// Closes the identified connections to a peer. A newer one may lead to its next run.
    pub(super) fn disconnect(&mut self, id: PeerId) {
        for link in self.links.of(&id).filter(|link| link.admitted) {
            self.swarm.close_connection(link.id);
        }
    }
}
