//! The open connections, and which one is used when a peer has several.
//!
//! Two nodes that dial each other at the same time get twin connections. Both sides keep the one
//! that the node with the lower peer id dialled. The other one gets no new streams and is closed
//! after its last stream. Any other second connection means that the peer lost the first one or was
//! restarted, so the older one is dead. Each peer reports an id of its process, so that a quick
//! restart does not look like a twin connection.
//!
//! A connection over a relay stays beside a direct one, which is preferred. It ends when its last
//! stream does, or after a while.

use crate::{
    address::{is_loopback, is_quic, relay_of, without_peer},
    reach::Reach,
};
use identity::PublicKey;
use libp2p::{Multiaddr, PeerId, core::ConnectedPoint, swarm::ConnectionId};
use std::{
    collections::HashMap,
    net::IpAddr,
    sync::{Arc, atomic::AtomicUsize},
    time::{Duration, Instant},
};

/// One connection.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    pub(crate) id: ConnectionId,
    pub(crate) endpoint: ConnectedPoint,
    since: Instant,
    /// How long the connection took to open, which is a few round trips.
    pub(crate) handshake: Duration,
    pub(crate) admitted: bool,
    /// The process of the peer at the other end, as the peer reports it.
    pub(crate) process: String,
    /// The bytes that have arrived since the last tick.
    pub(crate) received: Arc<AtomicUsize>,
    /// When the peer reported that it belongs to another network.
    pub(crate) foreign: Option<Instant>,
    /// Whether this node has sent its own network to the peer.
    pub(crate) identify_sent: bool,
    /// Set if the peer is a guest: since when it has had no stream.
    pub(crate) guest: Option<Instant>,
    /// Whether the two connected over a relay first. Then this one goes through a hole that both
    /// made in their routers.
    punched: bool,
    /// When both sides last began to replace a relayed connection by a direct one.
    hole_tried: Instant,
    /// Whether the peer offers to be a relay.
    pub(crate) is_relay: bool,
    /// The address of this node as the peer sees it, if it belongs to a router in between.
    pub(crate) router: Option<IpAddr>,
    /// The address of this machine that the connection uses.
    pub(crate) source: Option<IpAddr>,
}

impl Link {
    pub(crate) fn new(id: ConnectionId, endpoint: ConnectedPoint, since: Instant) -> Self {
        let process = String::new();
        Self {
            id,
            endpoint,
            since,
            handshake: Duration::ZERO,
            admitted: false,
            process,
            received: Arc::default(),
            foreign: None,
            identify_sent: false,
            guest: None,
            punched: false,
            hole_tried: since,
            is_relay: false,
            router: None,
            source: None,
        }
    }

    /// Whether the peer is on this machine. Over a relay, nothing shows where it is.
    pub(crate) fn is_loopback(&self) -> bool {
        !self.is_relayed() && is_loopback(self.endpoint.get_remote_address())
    }

    /// Whether the connection goes over a relay.
    pub(crate) fn is_relayed(&self) -> bool {
        self.endpoint.is_relayed()
    }

    /// The address at which this node dialled the peer directly.
    pub(crate) fn dialled(&self) -> Option<&Multiaddr> {
        match &self.endpoint {
            ConnectedPoint::Dialer { address, .. } if !self.punched && !self.is_relayed() => {
                Some(address)
            }
            _ => None,
        }
    }

    /// The address over a relay at which this node dialled the peer.
    pub(crate) fn reached_at(&self) -> Option<Multiaddr> {
        match &self.endpoint {
            ConnectedPoint::Dialer { address, .. } if self.is_relayed() => {
                Some(without_peer(address.clone()))
            }
            _ => None,
        }
    }

    /// How this node reaches the peer.
    pub(crate) fn reach(&self) -> Reach {
        if !self.is_relayed() {
            return if self.punched { Reach::Hole } else { Reach::Direct };
        }
        let at = match &self.endpoint {
            ConnectedPoint::Dialer { address, .. } => address,
            ConnectedPoint::Listener { local_addr, .. } => local_addr,
        };
        Reach::Relay(relay_of(at))
    }

    /// Whether this side began. When both sides open a TCP connection at the same time, there is
    /// only one, and they agreed before who acts as the dialler.
    fn is_dialler(&self) -> bool {
        match &self.endpoint {
            ConnectedPoint::Dialer { address, role_override, .. } => {
                is_quic(address) || role_override.is_dialer()
            }
            ConnectedPoint::Listener { .. } => false,
        }
    }
}

/// The effect of a connection whose peer belongs to this network.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Admitted {
    /// The connection was admitted before.
    Again,
    /// The peer is connected now.
    First,
    /// Both sides dialled at the same time, or one of the two connections goes over a relay.
    Twin,
    /// The peer was restarted or lost these older connections, which are dead.
    Replaces(Vec<ConnectionId>),
}

/// The effect of a closed connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Closed {
    /// The peer has other connections, or the connection is unknown.
    Spare,
    /// A peer of this network is disconnected.
    Down,
    /// The peer belonged to another network.
    ForeignPeer,
    /// A guest is disconnected.
    Guest,
    /// The peer never identified its network.
    Silent,
}

/// All connections.
pub(crate) struct Links {
    me: PeerId,
    /// Dials from both sides within this time count as simultaneous.
    simultaneous: Duration,
    peers: HashMap<PeerId, Vec<Link>>,
    /// The relay of each relayed connection.
    circuits: HashMap<ConnectionId, PublicKey>,
    has_met_loopback: bool,
}

impl Links {
    pub(crate) fn new(me: PeerId, simultaneous: Duration) -> Self {
        Self {
            me,
            simultaneous,
            peers: HashMap::new(),
            circuits: HashMap::new(),
            has_met_loopback: false,
        }
    }

    pub(crate) fn add(&mut self, peer: PeerId, mut link: Link) {
        let links = self.peers.entry(peer).or_default();
        link.punched =
            !link.is_relayed() && links.iter().any(|link| link.is_relayed() || link.punched);
        if let Reach::Relay(Some(relay)) = link.reach() {
            self.circuits.insert(link.id, relay);
        }
        self.has_met_loopback |= link.is_loopback();
        links.push(link);
    }

    /// Whether this peer carries a connection of this node.
    pub(crate) fn uses_relay(&self, peer: &PublicKey) -> bool {
        self.circuits.values().any(|relay| relay == peer)
    }

    /// Whether a peer has been on this machine, so that loopback addresses may lead to nodes.
    pub(crate) fn has_met_loopback(&self) -> bool {
        self.has_met_loopback
    }

    /// Marks a connection as belonging to this network, and records the process of the peer.
    pub(crate) fn admit(&mut self, peer: PeerId, id: ConnectionId, process: &str) -> Admitted {
        let Some(link) = self.get(&peer, id) else { return Admitted::Again };
        if std::mem::replace(&mut link.admitted, true) {
            return Admitted::Again;
        }
        link.process = process.into();
        let link = link.clone();
        let links = self.peers.get(&peer).into_iter().flatten();
        let others: Vec<_> = links.filter(|other| other.admitted && other.id != id).collect();
        if others.is_empty() {
            return Admitted::First;
        }
        let dead = |other: &&&Link| other.since <= link.since && !self.can_coexist(other, &link);
        let dead: Vec<_> = others.iter().filter(dead).map(|other| other.id).collect();
        if dead.is_empty() { Admitted::Twin } else { Admitted::Replaces(dead) }
    }

    pub(crate) fn remove(&mut self, peer: PeerId, id: ConnectionId) -> Closed {
        let Some(links) = self.peers.get_mut(&peer) else { return Closed::Spare };
        let Some(at) = links.iter().position(|link| link.id == id) else { return Closed::Spare };
        let link = links.remove(at);
        self.circuits.remove(&id);
        let others = links.iter().any(|link| link.admitted || link.guest.is_some());
        if links.is_empty() {
            self.peers.remove(&peer);
        }
        match link {
            _ if others => Closed::Spare,
            Link { admitted: true, .. } => Closed::Down,
            Link { guest: Some(_), .. } => Closed::Guest,
            Link { foreign: Some(_), .. } => Closed::ForeignPeer,
            _ => Closed::Silent,
        }
    }

    /// Whether there is any connection, admitted or not.
    pub(crate) fn has_link(&self, peer: &PeerId) -> bool {
        self.peers.contains_key(peer)
    }

    /// Any connection to the peer.
    pub(crate) fn any_link(&self, peer: &PeerId) -> Option<&Link> {
        self.peers.get(peer)?.last()
    }

    /// The connection for new streams.
    pub(crate) fn preferred(&self, peer: &PeerId) -> Option<&Link> {
        let admitted = self.peers.get(peer)?.iter().filter(|link| link.admitted);
        admitted.reduce(|kept, next| self.better(peer, kept, next))
    }

    /// The connection for streams of a foreign protocol, which can also be that of a guest.
    pub(crate) fn preferred_or_guest(&self, peer: &PeerId) -> Option<&Link> {
        let guest = || self.peers.get(peer)?.iter().rev().find(|link| link.guest.is_some());
        self.preferred(peer).or_else(guest)
    }

    /// The connections to guests.
    pub(crate) fn guests(&mut self) -> impl Iterator<Item = (&PeerId, &mut Link)> {
        let all = self.peers.iter_mut();
        let all = all.flat_map(|(peer, links)| links.iter_mut().map(move |link| (peer, link)));
        all.filter(|(_, link)| link.guest.is_some())
    }

    /// The number of connections to guests.
    pub(crate) fn guest_count(&self) -> usize {
        self.peers.values().flatten().filter(|link| link.guest.is_some()).count()
    }

    pub(crate) fn get(&mut self, peer: &PeerId, id: ConnectionId) -> Option<&mut Link> {
        self.peers.get_mut(peer)?.iter_mut().find(|link| link.id == id)
    }

    /// The relayed connections that a direct one replaced this long ago.
    pub(crate) fn outlived(&self, now: Instant, time: Duration) -> Vec<ConnectionId> {
        let mut outlived = Vec::new();
        for (peer, links) in self.peers.iter().filter(|(_, links)| links.len() > 1) {
            let Some(direct) = self.preferred(peer).filter(|link| !link.is_relayed()) else {
                continue;
            };
            // A newer relayed one may mean that the direct one is dead.
            let is_due = |relayed: &&Link| {
                now.saturating_duration_since(relayed.since.max(direct.since)) >= time
            };
            let relayed = links.iter().filter(|link| link.admitted && link.is_relayed());
            outlived.extend(relayed.filter(is_due).map(|link| link.id));
        }
        outlived
    }

    /// The peers that this node reaches only over a relay that it chose, and has for this long, with
    /// their addresses. They are listed again after the same time.
    pub(crate) fn only_relayed(
        &mut self,
        now: Instant,
        time: Duration,
    ) -> Vec<(PeerId, Multiaddr)> {
        if self.circuits.is_empty() {
            return Vec::new();
        }
        let peers: Vec<_> = self.peers.keys().copied().collect();
        let mut due = Vec::new();
        for peer in peers {
            let Some(link) = self.preferred(&peer).map(|link| link.id) else { continue };
            let Some(link) = self.get(&peer, link) else { continue };
            if let Some(address) = link.reached_at()
                && now.saturating_duration_since(link.hole_tried) >= time
            {
                link.hole_tried = now;
                due.push((peer, address));
            }
        }
        due
    }

    /// Admitted connections that are not the preferred one of their peer. They are listed only when
    /// all connections of the peer are older than `settled`: before, the other side may not have
    /// admitted the preferred one.
    pub(crate) fn surplus(&self, now: Instant, settled: Duration) -> Vec<ConnectionId> {
        let mut surplus = Vec::new();
        for (peer, links) in self.peers.iter().filter(|(_, links)| links.len() > 1) {
            let kept = self.preferred(peer).map(|link| link.id);
            if links.iter().all(|link| now.saturating_duration_since(link.since) >= settled) {
                let others = links.iter().filter(|link| link.admitted && Some(link.id) != kept);
                surplus.extend(others.map(|link| link.id));
            }
        }
        surplus
    }

    /// The connections to close: those that did not identify their network within
    /// `identify_timeout`, and foreign ones at `foreign_grace` after they got the reason.
    pub(crate) fn unwelcome(
        &self,
        now: Instant,
        identify_timeout: Duration,
        foreign_grace: Duration,
    ) -> Vec<ConnectionId> {
        let unwelcome = self.peers.values().flatten().filter(|link| {
            let foreign =
                |since| link.identify_sent && now.saturating_duration_since(since) >= foreign_grace;
            let silent = now.saturating_duration_since(link.since) >= identify_timeout;
            let known = link.admitted || link.guest.is_some();
            !known && (silent || link.foreign.is_some_and(foreign))
        });
        unwelcome.map(|link| link.id).collect()
    }

    /// All connections to a peer.
    pub(crate) fn of(&mut self, peer: &PeerId) -> impl Iterator<Item = &mut Link> {
        self.peers.get_mut(peer).into_iter().flatten()
    }

    /// The peers that offer to be relays, with the addresses at which this node dialled them. The
    /// nearest come first.
    pub(crate) fn relays(&self) -> Vec<(PeerId, Multiaddr)> {
        let address = |links: &Vec<Link>| {
            let mut relays = links.iter().filter(|link| link.admitted && link.is_relay);
            relays.find_map(|link| Some((link.handshake, link.dialled()?.clone())))
        };
        let mut relays: Vec<_> =
            self.peers.iter().filter_map(|(peer, links)| Some((*peer, address(links)?))).collect();
        relays.sort_by_key(|(_, (handshake, _))| *handshake);
        relays.into_iter().map(|(peer, (_, address))| (peer, address)).collect()
    }

    /// The address of a peer that sees a router in front of this node.
    pub(crate) fn behind_router(&self) -> Option<Multiaddr> {
        let mut links = self.peers.values().flatten().filter(|link| link.router.is_some());
        links.find_map(|link| link.dialled().cloned())
    }

    /// The router in front of this node, if a connected peer sees one.
    pub(crate) fn router(&self) -> Option<IpAddr> {
        self.routers().next()
    }

    /// The address of that router as each peer sees it.
    pub(crate) fn routers(&self) -> impl Iterator<Item = IpAddr> {
        self.peers.values().flatten().filter_map(|link| link.router)
    }

    pub(crate) fn peers(&self) -> Vec<PeerId> {
        self.peers.keys().copied().collect()
    }

    /// The number of connections.
    pub(crate) fn len(&self) -> usize {
        self.peers.values().map(Vec::len).sum()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.peers.is_empty()
    }

    fn better<'a>(&self, peer: &PeerId, a: &'a Link, b: &'a Link) -> &'a Link {
        let (old, new) = if a.since <= b.since { (a, b) } else { (b, a) };
        if old.process == new.process && old.is_relayed() != new.is_relayed() {
            return if old.is_relayed() { new } else { old };
        }
        let lower_dialled = old.is_dialler() == (self.me < *peer);
        if self.are_twins(old, new) && lower_dialled { old } else { new }
    }

    /// Whether a new connection says nothing about an older one.
    fn can_coexist(&self, old: &Link, new: &Link) -> bool {
        // A relay ends its connections by itself when one of the two ends is gone.
        let relayed = old.process == new.process && (old.is_relayed() || new.is_relayed());
        relayed || self.are_twins(old, new)
    }

    fn are_twins(&self, old: &Link, new: &Link) -> bool {
        old.process == new.process
            && old.is_dialler() != new.is_dialler()
            && new.since.saturating_duration_since(old.since) <= self.simultaneous
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use libp2p::{
        Multiaddr,
        core::{Endpoint, transport::PortUse},
    };

    fn link(id: usize, dialled: bool, since: Instant) -> Link {
        let address = Multiaddr::empty();
        let endpoint = if dialled {
            let (role_override, port_use) = (Endpoint::Dialer, PortUse::New);
            ConnectedPoint::Dialer { address, role_override, port_use }
        } else {
            ConnectedPoint::Listener { local_addr: address.clone(), send_back_addr: address }
        };
        Link::new(ConnectionId::new_unchecked(id), endpoint, since)
    }

    fn pair() -> (PeerId, PeerId) {
        let (a, b) = (PeerId::random(), PeerId::random());
        (a.min(b), a.max(b))
    }

    /// Adds two connections. Returns the preferred one, and the effect of the second.
    fn settle(me: PeerId, peer: PeerId, all: [Link; 2]) -> (ConnectionId, Admitted) {
        let mut links = Links::new(me, Duration::from_secs(2));
        let mut admitted = Vec::new();
        for link in all {
            let id = link.id;
            links.add(peer, link);
            admitted.push(links.admit(peer, id, "process"));
        }
        let kept = links.preferred(&peer).expect("there are two").id;
        let settled = Duration::from_secs(1);
        let last = Instant::now() + Duration::from_secs(61);
        assert_eq!(links.surplus(last, settled).len(), 1);
        assert!(!links.surplus(last, settled).contains(&kept));
        assert!(links.surplus(Instant::now(), settled).is_empty(), "too early");
        (kept, admitted.remove(1))
    }

    #[test]
    fn both_sides_of_a_simultaneous_dial_keep_the_same_connection() {
        let (low, high) = pair();
        let (t, later) = (Instant::now(), Instant::now() + Duration::from_millis(50));
        // The lower peer id dialled connection 1 and the higher one dialled connection 2. Each side
        // sees them in another order.
        let at_low = settle(low, high, [link(1, true, t), link(2, false, later)]);
        let at_high = settle(high, low, [link(2, true, t), link(1, false, later)]);
        assert_eq!(at_low, (ConnectionId::new_unchecked(1), Admitted::Twin));
        assert_eq!(at_high, at_low);
    }

    #[test]
    fn a_new_connection_replaces_an_old_one() {
        let (low, high) = pair();
        let (t, later) = (Instant::now(), Instant::now() + Duration::from_secs(60));
        for (me, peer) in [(low, high), (high, low)] {
            for (first, second) in [(true, true), (true, false), (false, true), (false, false)] {
                let settled = settle(me, peer, [link(1, first, t), link(2, second, later)]);
                let [one, two] = [1, 2].map(ConnectionId::new_unchecked);
                assert_eq!(settled, (two, Admitted::Replaces(vec![one])));
            }
        }
    }

    #[test]
    fn a_restarted_peer_replaces_its_old_connection() {
        let (low, high) = pair();
        let (t, later) = (Instant::now(), Instant::now() + Duration::from_millis(50));
        let [one, two] = [1, 2].map(ConnectionId::new_unchecked);
        for (me, peer) in [(low, high), (high, low)] {
            let mut links = Links::new(me, Duration::from_secs(2));
            links.add(peer, link(1, true, t));
            assert_eq!(links.admit(peer, one, "before"), Admitted::First);
            links.add(peer, link(2, false, later));
            assert_eq!(links.admit(peer, two, "after"), Admitted::Replaces(vec![one]));
            assert_eq!(links.preferred(&peer).expect("there are two").id, two);
        }
    }

    #[test]
    fn a_direct_connection_is_preferred_to_a_relayed_one_which_ends_after_a_while() {
        let (me, peer) = pair();
        let [one, two] = [1, 2].map(ConnectionId::new_unchecked);
        let (start, time) = (Instant::now(), Duration::from_secs(60));
        let relayed = || {
            let mut link = link(1, true, start);
            let ConnectedPoint::Dialer { address, .. } = &mut link.endpoint else { unreachable!() };
            *address = "/ip4/10.0.0.1/tcp/1/p2p-circuit".parse().expect("an address");
            link
        };
        let later = start + time;
        for order in [[relayed(), link(2, true, later)], [link(2, true, start), relayed()]] {
            let punched = order[0].is_relayed();
            let mut links = Links::new(me, Duration::from_secs(2));
            let mut admitted = Admitted::First;
            for link in order {
                let id = link.id;
                links.add(peer, link);
                admitted = links.admit(peer, id, "process");
            }
            assert_eq!(admitted, Admitted::Twin, "both are alive");
            let preferred = links.preferred(&peer).expect("there are two");
            let reach = if punched { Reach::Hole } else { Reach::Direct };
            assert_eq!((preferred.id, preferred.reach()), (two, reach));
            assert_eq!(links.surplus(later + time, Duration::from_secs(1)), [one]);
            assert_eq!(links.outlived(later + time, time), [one]);
            assert!(links.outlived(start, time).is_empty());
        }
    }

    #[test]
    fn a_peer_is_up_from_its_first_admitted_connection_to_its_last() {
        let (me, peer) = pair();
        let mut links = Links::new(me, Duration::from_secs(2));
        let [one, two] = [1, 2].map(ConnectionId::new_unchecked);
        for n in [1, 2] {
            links.add(peer, link(n, n == 1, Instant::now()));
        }
        assert!(links.preferred(&peer).is_none() && links.has_link(&peer));
        assert_eq!(links.admit(peer, one, "process"), Admitted::First);
        assert_eq!(links.admit(peer, two, "process"), Admitted::Twin);
        assert_eq!(links.admit(peer, two, "process"), Admitted::Again);
        assert_eq!(links.remove(peer, one), Closed::Spare);
        assert_eq!(links.remove(peer, one), Closed::Spare, "closed already");
        assert_eq!(links.remove(peer, two), Closed::Down);
        assert!(links.is_empty());
    }

    #[test]
    fn silent_and_foreign_connections_are_closed() {
        let (me, peer) = pair();
        let mut links = Links::new(me, Duration::from_secs(2));
        let [one, two, three] = [1, 2, 3].map(ConnectionId::new_unchecked);
        let start = Instant::now();
        for n in 1..=3 {
            links.add(peer, link(n, true, start));
        }
        links.admit(peer, one, "process");
        links.get(&peer, two).expect("it is there").foreign = Some(start);
        let unwelcome = |links: &Links, ms| {
            let now = start + Duration::from_millis(ms);
            links.unwelcome(now, Duration::from_millis(900), Duration::from_millis(100))
        };
        assert!(unwelcome(&links, 100).is_empty(), "the peer has not got the reason yet");
        links.get(&peer, two).expect("it is there").identify_sent = true;
        assert_eq!(unwelcome(&links, 100), [two]);
        assert_eq!(unwelcome(&links, 900), [two, three]);
        links.remove(peer, one);
        assert_eq!(links.remove(peer, two), Closed::ForeignPeer);
        assert_eq!(links.remove(peer, three), Closed::Silent);
    }
}
