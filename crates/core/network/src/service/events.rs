//! Handles the events of libp2p.

use super::{discovery::own_address_towards, driver::Driver};
use crate::{
    ForeignPeer,
    address::{MAX_ADDRESSES, plausible_addresses, public_key},
    behaviour::BehaviourEvent,
    control::MESH,
    gossip,
    links::{Admitted, Closed, Link},
    names::{Names, printable},
};
use bytes::Bytes;
use concurrency::lock;
use identity::PublicKey;
use libp2p::{
    PeerId,
    core::ConnectedPoint,
    gossipsub, identify, ping,
    swarm::{ConnectionId, ListenError, SwarmEvent},
};
use protocol::port::{Message, Offence};
use std::time::Instant;

/// Maximum number of connected strangers, beside guests. The other connections are for members.
const MAX_STRANGERS: usize = 256;

impl Driver {
    pub(super) fn on_event(&mut self, event: SwarmEvent<BehaviourEvent>) {
        match event {
            SwarmEvent::Behaviour(event) => self.on_behaviour_event(event),
            SwarmEvent::ConnectionEstablished {
                peer_id,
                connection_id,
                endpoint,
                established_in,
                ..
            } => {
                self.on_connected(peer_id, connection_id, endpoint);
                if let Some(link) = self.links.get(&peer_id, connection_id) {
                    link.handshake = established_in;
                }
                self.dial_queued();
            }
            SwarmEvent::ConnectionClosed { peer_id, connection_id, cause, .. } => {
                tracing::debug!(%peer_id, ?cause, "a connection closed");
                self.on_closed(peer_id, connection_id);
            }
            SwarmEvent::OutgoingConnectionError {
                peer_id: Some(peer_id),
                connection_id,
                error,
            } => {
                if peer_id == *self.swarm.local_peer_id() {
                    self.on_probed(connection_id, &error);
                } else {
                    self.on_dial_error(peer_id, &error);
                }
                self.dial_queued();
            }
            SwarmEvent::IncomingConnectionError { error, send_back_addr, .. } => {
                tracing::debug!(%send_back_addr, %error, "refused a connection");
                if let ListenError::Denied { cause } = error {
                    lock(&self.shared.refused).count_denied(&cause);
                }
            }
            SwarmEvent::NewListenAddr { listener_id, address } => {
                let first = self.bindings.mark_address(listener_id);
                self.offer_address(&address);
                self.note_address_change();
                self.channels.listening.send_modify(|listening| {
                    listening.waiting = listening.waiting.saturating_sub(usize::from(first));
                    listening.addresses.push(address);
                });
                self.announce_addresses();
            }
            SwarmEvent::ExpiredListenAddr { address, .. } => {
                self.withdraw_address(&address);
                self.note_lost_address(&address);
                self.note_address_change();
                self.channels.listening.send_modify(|listening| {
                    listening.addresses.retain(|known| *known != address);
                });
                self.announce_addresses();
            }
            SwarmEvent::ExternalAddrConfirmed { address } => {
                self.on_external_address(&address, true);
            }
            SwarmEvent::ExternalAddrExpired { address } => {
                self.on_external_address(&address, false);
            }
            SwarmEvent::ListenerClosed { listener_id, addresses, reason } => {
                if self.on_relay_lost(listener_id, &reason) {
                    return;
                }
                if let Err(error) = reason {
                    tracing::error!(?addresses, %error, "no longer listening");
                }
                self.on_listener_closed(listener_id, &addresses);
                self.announce_addresses();
            }
            SwarmEvent::ListenerError { listener_id, error } => {
                self.on_listener_error(listener_id, &error);
            }
            _ => {}
        }
    }

    fn on_connected(&mut self, id: PeerId, connection: ConnectionId, endpoint: ConnectedPoint) {
        if let Some(peer) = public_key(&id) {
            lock(&self.shared.book).connected(&peer);
            lock(&self.shared.guests).end(&peer);
        }
        let is_stranger =
            |id: &PeerId| !public_key(id).is_some_and(|peer| self.shared.gate.admits(&peer));
        let strangers = || self.links.peers().into_iter().filter(is_stranger).count();
        if endpoint.is_listener()
            && is_stranger(&id)
            && strangers() >= MAX_STRANGERS + self.links.guest_count()
        {
            lock(&self.shared.refused).too_many += 1;
            self.swarm.close_connection(connection);
            return;
        }
        let mut link = Link::new(connection, endpoint, Instant::now());
        link.received = self.traffic.counter((id, link.is_relayed()));
        link.source = own_address_towards(link.endpoint.get_remote_address());
        self.links.add(id, link);
        self.channels.connections.send_replace(self.links.len());
    }

    fn on_behaviour_event(&mut self, event: BehaviourEvent) {
        match event {
            BehaviourEvent::Identify(event) => self.on_identify(event),
            BehaviourEvent::Gossip(event) => self.on_gossip(event),
            BehaviourEvent::Ping(ping::Event { connection, peer, result: Err(error) }) => {
                // A peer without ping counts as alive as long as the transport says so.
                if !matches!(error, ping::Failure::Unsupported) {
                    tracing::debug!(%peer, %error, "a peer does not answer pings");
                    self.swarm.close_connection(connection);
                }
            }
            BehaviourEvent::Providers(event) => self.on_dht_event(event),
            BehaviourEvent::Control((peer, received)) => self.on_control(peer, received),
            BehaviourEvent::Mdns(event) => self.on_mdns(event),
            BehaviourEvent::Ports(event) => self.on_ports(event),
            BehaviourEvent::Holes(event) => self.on_hole(event),
            BehaviourEvent::Relay(event) => tracing::debug!(?event, "relaying"),
            BehaviourEvent::RelayClient(event) => tracing::debug!(?event, "a relay"),
            BehaviourEvent::Ping(_) => {}
        }
    }

    fn on_identify(&mut self, event: identify::Event) {
        match event {
            identify::Event::Received { connection_id, peer_id, info } => {
                self.on_identified(peer_id, connection_id, info);
            }
            identify::Event::Sent { connection_id, peer_id } => {
                if let Some(link) = self.links.get(&peer_id, connection_id) {
                    link.identify_sent = true;
                }
            }
            identify::Event::Error { peer_id, error, .. } => {
                tracing::debug!(%peer_id, %error, "a peer did not identify itself");
            }
            identify::Event::Pushed { .. } => {}
        }
    }

    /// Handles the identification of a peer: its network and its addresses.
    fn on_identified(&mut self, id: PeerId, connection: ConnectionId, info: identify::Info) {
        let Some(peer) = public_key(&id) else { return };
        let Some(link) = self.links.get(&id, connection) else { return };
        let loopback = link.is_loopback();
        if link.dialled().is_some() && !loopback {
            link.router = Self::router(&info.observed_addr);
        }
        let reached_at = link.reached_at();
        self.note_reachability(id, &info);
        self.add_to_dht(id, &info.protocols, info.listen_addrs.clone(), loopback);
        let Some(link) = self.links.get(&id, connection) else { return };
        let now = Instant::now();
        if info.protocol_version != self.shared.names.version() {
            let allowed = self.shared.config.guests.allowed;
            if allowed && !Names::is_polity(&info.protocol_version) {
                return self.on_guest(id, peer, connection, &info);
            }
            if link.foreign.replace(now).is_none() {
                self.on_foreign(id, peer, &info.protocol_version);
            }
            return;
        }
        self.exposure.note(link);
        let is_legacy = !info.protocols.contains(&self.shared.names.protocol(MESH));
        lock(&self.shared.protocols).insert(peer, info.protocols);
        let mut own = plausible_addresses(info.listen_addrs, loopback);
        if let Some(address) = reached_at.filter(|address| !own.contains(address)) {
            // Other nodes refuse longer lists.
            own.truncate(MAX_ADDRESSES - 1);
            own.push(address);
        }
        let version = {
            let mut book = lock(&self.shared.book);
            if book.arrived(peer, own, now) {
                self.neighbours.review_soon();
            }
            book.set_legacy(peer, is_legacy);
            book.version()
        };
        self.channels
            .version
            .send_if_modified(|known| std::mem::replace(known, version) != version);
        let agent = printable(&info.agent_version);
        let admitted = self.links.admit(id, connection, &agent);
        if admitted != Admitted::Again {
            self.repeat_topics(&id);
        }
        self.report_reachability();
        match admitted {
            Admitted::Again => return self.report_reach(&id),
            Admitted::Twin => self.report_reach(&id),
            Admitted::First => self.add_contact(peer, is_legacy),
            Admitted::Replaces(dead) => {
                tracing::debug!(%peer, "a peer was restarted or lost its old connections");
                for connection in dead {
                    self.swarm.close_connection(connection);
                }
                self.add_contact(peer, is_legacy);
            }
        }
        if !is_legacy {
            self.greet(&peer, connection);
        }
    }

    /// Refuses a peer of another network. Its connection is closed a little later, so that the peer
    /// gets the reason as well.
    fn on_foreign(&mut self, id: PeerId, peer: PublicKey, version: &str) {
        let foreign = ForeignPeer { peer, network: Names::network_of(version) };
        let mut refused = lock(&self.shared.refused);
        refused.foreign_network += 1;
        if refused.last_foreign.as_ref() != Some(&foreign) {
            let network = &foreign.network;
            tracing::warn!(%peer, network, "a peer belongs to another network and is refused");
            refused.last_foreign = Some(foreign);
        }
        drop(refused);
        self.fail_pending(&id);
    }

    fn on_closed(&mut self, id: PeerId, connection: ConnectionId) {
        let Some(peer) = public_key(&id) else { return };
        let now = Instant::now();
        let mut is_alive = false;
        self.neighbours.review_soon();
        match self.links.remove(id, connection) {
            Closed::Spare => {}
            Closed::Down => is_alive = self.end_session(peer, now),
            Closed::Guest => {
                tracing::debug!(%peer, "a guest is gone");
                lock(&self.shared.guests).left(&peer);
                lock(&self.shared.book).refused(&peer, now);
            }
            Closed::ForeignPeer => lock(&self.shared.book).refused(&peer, now),
            Closed::Silent => {
                lock(&self.shared.refused).unidentified += 1;
                lock(&self.shared.book).refused(&peer, now);
            }
        }
        self.channels.connections.send_replace(self.links.len());
        if self.links.has_link(&id) {
            self.repeat_topics(&id);
            self.report_reach(&id);
        } else {
            lock(&self.shared.protocols).remove(&peer);
            gossip::forget(&self.channels.listeners, id);
            if is_alive {
                self.dial_on_demand(peer);
            } else {
                self.fail_pending(&id);
            }
        }
    }

    fn on_gossip(&mut self, event: gossipsub::Event) {
        match event {
            gossipsub::Event::Message { message, .. } => self.on_message(message),
            gossipsub::Event::Subscribed { peer_id, topic } => {
                gossip::set_subscribed(&self.channels.listeners, peer_id, topic.as_str(), true);
            }
            gossipsub::Event::Unsubscribed { peer_id, topic } => {
                gossip::set_subscribed(&self.channels.listeners, peer_id, topic.as_str(), false);
            }
            gossipsub::Event::SlowPeer { peer_id, failed_messages } => {
                tracing::warn!(%peer_id, ?failed_messages, "a peer is too slow for gossip and misses messages");
            }
            gossipsub::Event::GossipsubNotSupported { peer_id } => {
                tracing::debug!(%peer_id, "a peer does not support gossip");
            }
        }
    }

    fn on_message(&mut self, message: gossipsub::Message) {
        crate::received::trace(0, &message.data);
        let Some(source) = message.source.as_ref().and_then(public_key) else { return };
        if !self.shared.gate.admits(&source) {
            // A member with another roster, or with an earlier version, has passed it on.
            return tracing::debug!(?source, "ignored gossip of a node that is not a member");
        }
        if message.data.len() > self.shared.config.gossip_max_bytes {
            // gossipsub allows a little more for the envelope, but the payload that the author
            // signed is too large.
            return self.shared.penalise(source, Offence::Oversized);
        }
        let bytes = Bytes::from(message.data);
        self.shared.topics.deliver(message.topic.as_str(), Message { source, bytes });
    }
}
