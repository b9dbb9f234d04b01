//! Helpers that start only when this node needs them: the search for known peers on the local
//! network, and the request to the router to forward a port.

use super::driver::Driver;
use crate::address::{is_loopback, is_own, is_relayed, plausible_addresses, public_key, socket};
use concurrency::lock;
use libp2p::{
    Multiaddr, mdns,
    swarm::{FromSwarm, NetworkBehaviour, behaviour::NewListenAddr},
    upnp,
};
use std::{
    net::{IpAddr, UdpSocket},
    time::{Duration, Instant},
};

/// How long a peer is missing before this node looks for it on the local network.
const MISSING: Duration = Duration::from_secs(5);
/// The pause between two questions to the local network.
const ASK_AGAIN: Duration = Duration::from_secs(60);
/// The pause before this node asks a router again that forwards no port.
const MAP_AGAIN: Duration = Duration::from_secs(300);
/// The shortest pause between two requests to the router, whatever addresses peers report.
const MAP_PAUSE: Duration = Duration::from_secs(10);

/// The routes of a new address may come this much later than the address.
const ROUTE_DELAY: Duration = Duration::from_secs(10);

/// The last request to the router. Libp2p-upnp looks for the router and reads its address only once.
pub(super) struct PortRequest {
    /// The address of the router at that time, as a peer saw it.
    router: IpAddr,
    since: Instant,
}

impl PortRequest {
    /// Whether to ask again, now that peers see the router at the addresses `seen`.
    fn is_stale(&self, seen: &[IpAddr], is_mapped: bool, now: Instant) -> bool {
        let age = now.saturating_duration_since(self.since);
        age >= MAP_PAUSE && !seen.contains(&self.router) || age >= MAP_AGAIN && !is_mapped
    }
}

impl Driver {
    /// Records that this node may have moved, if an earlier address of it is gone.
    pub(super) fn note_lost_address(&mut self, address: &Multiaddr) {
        if is_loopback(address) {
            return;
        }
        self.has_moved = true;
        // libp2p-upnp then removes the ports of all addresses, and does not ask for them again.
        self.forget_ports();
    }

    pub(super) fn note_address_change(&mut self) {
        self.moving_until = Instant::now() + ROUTE_DELAY;
        lock(&self.shared.book).moved();
    }

    /// Closes the connections whose local address has been replaced, so that they are dialled
    /// again at once. An address that is only gone may return with its link.
    pub(super) fn close_moved_connections(&mut self) {
        for peer in self.links.peers() {
            for link in self.links.of(&peer) {
                if link.source.is_some_and(|source| !is_own(source))
                    && own_address_towards(link.endpoint.get_remote_address()).is_some()
                {
                    self.swarm.close_connection(link.id);
                }
            }
        }
    }

    /// Ends the request to the router, and takes back the addresses that the router gave.
    fn forget_ports(&mut self) {
        if self.port_request.take().is_none() {
            return;
        }
        self.swarm.behaviour_mut().ports = None.into();
        let external = self.channels.listening.borrow().external.clone();
        for address in external.iter().filter(|address| !is_relayed(address)) {
            self.withdraw_address(address);
            self.on_external_address(address, false);
        }
    }

    /// Looks for missing peers on the local network, if this node has got another address. They may
    /// have got others as well, so that nobody knows where the others are.
    ///
    /// The search lasts until the node stops. The tasks of libp2p-mdns outlive their behaviour, and
    /// would go on answering with old addresses.
    pub(super) fn look_around(&mut self, now: Instant) {
        let is_looking = self.swarm.behaviour().mdns.is_enabled();
        let is_needed = self.has_moved
            && !is_looking
            && self.free_places() > 0
            && self.shared.config.search_locally
            && lock(&self.shared.book).has_missing(now, MISSING);
        if !is_needed {
            return;
        }
        let config = mdns::Config { query_interval: ASK_AGAIN, ..mdns::Config::default() };
        match mdns::tokio::Behaviour::new(config, *self.swarm.local_peer_id()) {
            Ok(mut search) => {
                tracing::info!("looking for known peers on the local network");
                let listening = self.channels.listening.borrow().addresses.clone();
                introduce(&mut search, &listening);
                self.swarm.behaviour_mut().mdns = Some(search).into();
            }
            Err(error) => {
                tracing::warn!(%error, "cannot look for peers on the local network");
                self.has_moved = false;
            }
        }
    }

    /// Handles an answer of the local network. It counts only for peers that this node knows.
    pub(super) fn on_mdns(&mut self, event: mdns::Event) {
        let mdns::Event::Discovered(found) = event else { return };
        let now = Instant::now();
        let mut book = lock(&self.shared.book);
        for (id, address) in found {
            if let Some(peer) = public_key(&id).filter(|peer| book.knows(peer)) {
                book.add_reported(peer, plausible_addresses([address], false), now);
                self.neighbours.review_soon();
            }
        }
    }

    /// Asks the router to forward the ports of this node, if there is one.
    pub(super) fn map_ports(&mut self, now: Instant) {
        let config = &self.shared.config;
        let is_wanted = config.map_ports && config.announce.is_empty();
        let seen: Vec<_> = self.links.routers().collect();
        let Some(&router) = seen.first().filter(|_| is_wanted) else { return };
        let is_mapped = self.channels.listening.borrow().reachability.mapped;
        if self.port_request.as_ref().is_some_and(|last| !last.is_stale(&seen, is_mapped, now)) {
            return;
        }
        self.forget_ports();
        let Some(peer) = self.links.behind_router() else { return };
        let listening = self.channels.listening.borrow().addresses.clone();
        let Some(own) = own_address_towards(&peer) else { return };
        let facing = |address: &Multiaddr| socket(address).is_some_and(|(ip, ..)| ip == own);
        let facing: Vec<_> = listening.into_iter().filter(facing).collect();
        let mut ports = upnp::tokio::Behaviour::default();
        introduce(&mut ports, &facing);
        self.swarm.behaviour_mut().ports = Some(ports).into();
        self.port_request = Some(PortRequest { router, since: now });
    }

    pub(super) fn on_ports(&mut self, event: upnp::Event) {
        match event {
            upnp::Event::NewExternalAddr { external_addr, .. } => {
                tracing::info!(%external_addr, "the router forwards a port to this node");
            }
            event => tracing::debug!(?event, "the router forwards no port"),
        }
    }
}

/// Tells a behaviour that started late where this node listens.
fn introduce(behaviour: &mut impl NetworkBehaviour, addresses: &[Multiaddr]) {
    for addr in addresses {
        let listener_id = libp2p::core::transport::ListenerId::next();
        behaviour.on_swarm_event(FromSwarm::NewListenAddr(NewListenAddr { listener_id, addr }));
    }
}

/// The address of this machine that packets to another one have. Nothing is sent.
pub(super) fn own_address_towards(other: &Multiaddr) -> Option<IpAddr> {
    let (ip, port, _) = socket(other)?;
    let any: IpAddr = if ip.is_ipv4() { [0; 4].into() } else { [0_u16; 8].into() };
    let probe = UdpSocket::bind((any, 0)).ok()?;
    probe.connect((ip, port)).ok()?;
    Some(probe.local_addr().ok()?.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_router_is_asked_again_if_it_has_a_new_address_or_forwards_nothing() {
        let [old, new] = [1, 2].map(|n| IpAddr::from([198, 51, 100, n]));
        let since = Instant::now();
        let request = PortRequest { router: old, since };
        assert!(!request.is_stale(&[new], true, since));
        assert!(request.is_stale(&[new], true, since + MAP_PAUSE));
        assert!(!request.is_stale(&[new, old], true, since + MAP_AGAIN), "one peer may lie");
        assert!(!request.is_stale(&[old], false, since + MAP_PAUSE));
        assert!(request.is_stale(&[old], false, since + MAP_AGAIN));
    }
}
