//! [`Network`], the handle to a running network. It is cheap to clone and works from any task and
//! any runtime.

use crate::{
    Address, Config, Error, IsMember, KnownAddresses, OffenceRecord, Reach, Reachability,
    RefusedConnections,
    address::{
        MAX_ADDRESSES, is_own, peer_id, plausible_addresses, public_key, socket, without_peer,
    },
    address_book::{AddressBook, PeerAddresses},
    config::multiaddr,
    gate::Gate,
    gossip::{Listeners, Publication, Topics},
    guests::Guests,
    names::Names,
    offences::Offences,
    outages::Outages,
    providers::ProviderRequest,
    sessions::{self, Sessions},
    streams::{AcceptError, Acceptors, OpenError, Opened},
    subnets::subnet_of,
    traffic::{PeerActivity, Traffic},
};
use bytes::Bytes;
use concurrency::lock;
use futures::{FutureExt, StreamExt, stream};
use identity::PublicKey;
use libp2p::{Multiaddr, StreamProtocol};
use objects::Cid;
use protocol::port::{
    Answer, Events, Gossip, GossipError, Hold, Incoming, Message, Offence, PeerEvent, Presence,
    Protocol, ProvideError, Providers, Stream, StreamError, Streams, Topic,
};
use std::{
    collections::{BTreeSet, HashMap},
    net::IpAddr,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Instant,
};
use tokio::sync::{
    Notify,
    mpsc::{self, error::TrySendError},
    oneshot, watch,
};

/// How often a stream is tried if its connection breaks while it opens.
const ATTEMPTS: usize = 3;

/// The state that the handle and the network's thread share. Each lock is held for a few statements
/// only.
pub(crate) struct NetworkState {
    pub(crate) me: PublicKey,
    pub(crate) config: Config,
    pub(crate) names: Names,
    pub(crate) acceptors: Arc<Acceptors>,
    pub(crate) topics: Topics,
    pub(crate) book: Mutex<AddressBook>,
    pub(crate) offences: Mutex<Offences>,
    pub(crate) refused: Mutex<RefusedConnections>,
    pub(crate) guests: Mutex<Guests>,
    pub(crate) gate: Arc<Gate>,
    pub(crate) neighbours: Mutex<BTreeSet<PublicKey>>,
    /// See [`Streams::location_of`].
    pub(crate) locations: Mutex<HashMap<PublicKey, PublicKey>>,
    pub(crate) outages: Mutex<Outages>,
    /// The number of holds of each held peer.
    pub(crate) held: Mutex<HashMap<PublicKey, usize>>,
    pub(crate) traffic: Traffic,
    /// See [`Network::set_relay_trust`].
    pub(crate) relay_trust: Mutex<HashMap<PublicKey, i8>>,
    /// Changes that the thread has not seen yet.
    pub(crate) members_changed: AtomicBool,
    pub(crate) book_changed: AtomicBool,
    /// The protocols that each connected peer has announced.
    pub(crate) protocols: Mutex<HashMap<PublicKey, Vec<StreamProtocol>>>,
    /// Whether an address of the last run is gone.
    pub(crate) has_moved: AtomicBool,
    /// Wakes the thread after a change of the address book, the bans, the members or the topics.
    pub(crate) changed: Notify,
}

impl NetworkState {
    fn note_new_addresses(&self) {
        self.book_changed.store(true, Ordering::Release);
        self.changed.notify_one();
    }

    /// Counts an offence, and bans the peer if there were too many.
    #[track_caller]
    pub(crate) fn penalise(&self, peer: PublicKey, offence: Offence) {
        let place = std::panic::Location::caller();
        let banned = lock(&self.offences).count(peer, offence, Instant::now());
        tracing::debug!(?peer, ?offence, %place, banned, "an offence");
        if banned {
            let ban_ms = self.config.ban_ms;
            tracing::warn!(
                %peer, last_offence = ?offence, %place, ban_ms,
                "a peer is banned after too many offences"
            );
            self.changed.notify_one();
        }
    }
}

/// Ends one hold when it is dropped.
struct Release {
    shared: Arc<NetworkState>,
    peer: PublicKey,
}

impl Drop for Release {
    fn drop(&mut self) {
        let mut held = lock(&self.shared.held);
        if let Some(holds @ 2..) = held.remove(&self.peer) {
            held.insert(self.peer, holds - 1);
        }
    }
}

/// A request to open a stream.
pub(crate) struct OpenRequest {
    pub(crate) peer: PublicKey,
    /// `None` asks only for a connection. The thread drops the reply once there is one.
    pub(crate) protocol: Option<StreamProtocol>,
    pub(crate) reply: oneshot::Sender<Opened>,
}

/// The addresses where this node listens.
#[derive(Clone, Default)]
pub(crate) struct Listening {
    /// Listeners that have no address yet.
    pub(crate) waiting: usize,
    pub(crate) addresses: Vec<Multiaddr>,
    /// Addresses that relays and routers keep for this node.
    pub(crate) external: Vec<Multiaddr>,
    pub(crate) reachability: Reachability,
}

/// A running network. All clones share it; it ends with [`crate::Service`].
#[derive(Clone)]
pub struct Network {
    pub(crate) shared: Arc<NetworkState>,
    pub(crate) open_requests: mpsc::Sender<OpenRequest>,
    pub(crate) outbox: mpsc::Sender<Publication>,
    pub(crate) provider_requests: mpsc::Sender<ProviderRequest>,
    pub(crate) sessions: watch::Receiver<Sessions>,
    pub(crate) listening: watch::Receiver<Listening>,
    pub(crate) listeners: watch::Receiver<Listeners>,
    pub(crate) versions: watch::Receiver<u64>,
    pub(crate) connections: watch::Receiver<usize>,
}

impl Network {
    /// The addresses of this node, for other nodes.
    pub fn addresses(&self) -> Vec<Address> {
        let Listening { addresses, external, .. } = self.listening.borrow().clone();
        let announced = self.shared.config.announce.iter().filter_map(|text| text.parse().ok());
        let all: BTreeSet<Multiaddr> =
            addresses.into_iter().chain(external).chain(announced).collect();
        let peer = self.shared.me;
        all.into_iter().map(|a| Address { peer, at: without_peer(a).to_string() }).collect()
    }

    /// As [`Network::addresses`], but waits until every listener has an address. Empty if the
    /// network closes before.
    pub async fn listening(&self) -> Vec<Address> {
        let mut listening = self.listening.clone();
        match listening.wait_for(|listening| listening.waiting == 0).await {
            Ok(_) => self.addresses(),
            Err(_) => Vec::new(),
        }
    }

    /// The offences of each peer since the start.
    pub fn offences(&self) -> Vec<(PublicKey, OffenceRecord)> {
        lock(&self.shared.offences).records()
    }

    /// The bytes that have arrived from all peers since the start.
    pub fn received_bytes(&self) -> u64 {
        self.shared.traffic.total_bytes()
    }

    /// What each peer has done since the last call.
    pub fn take_activity(&self) -> Vec<(PublicKey, PeerActivity)> {
        let taken = self.shared.traffic.take_activity().into_iter();
        taken.filter_map(|(peer, activity)| Some((public_key(&peer)?, activity))).collect()
    }

    /// Says how much this node trusts each peer as a relay; the default is 0. A more trusted relay
    /// replaces a less trusted one. Among equals the shorter round trip wins a free place.
    pub fn set_relay_trust(&self, trust: HashMap<PublicKey, i8>) {
        *lock(&self.shared.relay_trust) = trust;
    }

    /// The refused connections since the start.
    pub fn refused(&self) -> RefusedConnections {
        lock(&self.shared.refused).clone()
    }

    /// Sets the membership test. Only members can use this node as a relay, or get more than
    /// [`Config::for_strangers`].
    pub fn set_members(&self, is_member: IsMember) {
        self.shared.gate.set_members(is_member);
        self.check_members();
    }

    /// Applies a change of the members: new ones are let in, and former ones lose their connections.
    pub fn check_members(&self) {
        self.shared.gate.notify();
        self.shared.members_changed.store(true, Ordering::Release);
        self.shared.changed.notify_one();
    }

    /// The protocols under which this node accepts streams.
    pub fn protocols(&self) -> BTreeSet<String> {
        let accepted = self.shared.acceptors.protocols();
        accepted.iter().map(|name| self.shared.names.plain(name.as_ref())).collect()
    }

    /// The protocols that a connected peer has announced.
    pub fn protocols_of(&self, peer: &PublicKey) -> BTreeSet<String> {
        let protocols = lock(&self.shared.protocols);
        let announced = protocols.get(peer).into_iter().flatten();
        announced.map(|name| self.shared.names.plain(name.as_ref())).collect()
    }

    /// The topics to which a connected peer listens.
    pub fn topics_of(&self, peer: &PublicKey) -> BTreeSet<String> {
        let (listeners, peer) = (self.listeners.borrow(), peer_id(peer));
        let topics = listeners.iter().filter(|(_, peers)| peers.contains(&peer));
        topics.map(|(topic, _)| self.shared.names.plain(topic)).collect()
    }

    /// Whether the owner announced an address at which others reach this node.
    pub fn is_announced(&self) -> bool {
        !self.shared.config.announce.is_empty()
    }

    /// The known addresses of a peer, as texts for [`Streams::know`].
    pub fn addresses_of(&self, peer: &PublicKey) -> Vec<String> {
        lock(&self.shared.book).addresses_of(peer).iter().map(Multiaddr::to_string).collect()
    }

    /// The addresses that this node can use after a restart to find its peers again.
    pub fn known_addresses(&self) -> KnownAddresses {
        let text = |address: &Multiaddr| address.to_string();
        let own = self.listening.borrow().addresses.iter().map(text).collect();
        let peers = lock(&self.shared.book).reached();
        let peers = peers.into_iter().map(|(peer, at)| (peer, at.iter().map(text).collect()));
        KnownAddresses { own, peers: peers.collect() }
    }

    /// A number that changes whenever [`Self::known_addresses`] or the members may have changed.
    pub fn addresses_version(&self) -> u64 {
        lock(&self.shared.book).reviews()
    }

    /// Restores the addresses from before a restart.
    pub fn recall(&self, known: KnownAddresses) {
        let parse = |text: &String| text.parse::<Multiaddr>().ok();
        let is_gone = |address: Multiaddr| socket(&address).is_some_and(|(ip, ..)| !is_own(ip));
        let has_moved = known.own.iter().filter_map(parse).any(is_gone);
        self.shared.has_moved.store(has_moved, Ordering::Relaxed);
        let now = Instant::now();
        let mut book = lock(&self.shared.book);
        for (peer, at) in known.peers {
            book.recall(peer, at.iter().filter_map(parse).take(MAX_ADDRESSES).collect(), now);
        }
        drop(book);
        self.shared.note_new_addresses();
    }

    /// How this node reaches a peer; `None` if the peer is not connected.
    pub fn reach(&self, peer: &PublicKey) -> Option<Reach> {
        self.sessions.borrow().get(peer).map(|session| session.reach)
    }

    /// How others reach this node.
    pub fn reachability(&self) -> Reachability {
        self.listening.borrow().reachability.clone()
    }

    /// Remembers the address of a peer that belongs to no polity, so that [`Streams::open`] reaches
    /// it with a protocol that is not the polity's. The first stream opens the connection, and an
    /// unused connection is closed.
    ///
    /// # Errors
    /// [`Error::Address`] if no transport of this node can use the address.
    pub fn know_guest(&self, address: &Address) -> Result<(), Error> {
        let at = multiaddr(&address.at)?;
        lock(&self.shared.guests).know(address, at);
        Ok(())
    }

    /// The connected guests. [`Streams::peers`] does not include them.
    pub fn guests(&self) -> Vec<PublicKey> {
        lock(&self.shared.guests).present().iter().copied().collect()
    }

    /// The number of peers that listen to a topic, now and after each change.
    pub fn listeners(&self, topic: Topic) -> Events<usize> {
        let topic = self.shared.names.topic(topic);
        counts(self.listeners.clone(), move |all| all.get(&topic).map_or(0, BTreeSet::len))
    }

    /// The number of connections, now and after each change.
    pub fn connections(&self) -> Events<usize> {
        counts(self.connections.clone(), |count| *count)
    }

    pub fn config(&self) -> &Config {
        &self.shared.config
    }

    /// The version of the connected peers, with a notification of each change.
    pub(crate) fn peer_versions(&self) -> watch::Receiver<u64> {
        self.versions.clone()
    }

    /// The connected peers whose addresses changed after version `since`.
    pub(crate) fn changed_peers(&self, since: u64, receiver: &PublicKey) -> Vec<PeerAddresses> {
        lock(&self.shared.book).changes_since(since, receiver)
    }

    /// Adds the peers that `reporter` reported.
    pub(crate) fn add_reported_peers(&self, reporter: PublicKey, reported: Vec<PeerAddresses>) {
        let is_local = self.sessions.borrow().get(&reporter).is_some_and(|s| s.loopback);
        let now = Instant::now();
        let mut book = lock(&self.shared.book);
        for (peer, at) in reported {
            book.add_reported(peer, plausible_addresses(at, is_local), now);
        }
        drop(book);
        self.shared.note_new_addresses();
    }

    fn subnets_of(&self, node: &PublicKey) -> Vec<IpAddr> {
        if *node != self.shared.me {
            return lock(&self.shared.traffic.subnets).of(&peer_id(node));
        }
        let listening = self.listening.borrow();
        let own = listening.addresses.iter().filter_map(socket).map(|(ip, ..)| ip);
        own.chain(listening.reachability.behind).map(subnet_of).collect()
    }

    async fn try_open(
        &self,
        peer: PublicKey,
        name: Option<StreamProtocol>,
    ) -> Result<Opened, StreamError> {
        let (reply, answer) = oneshot::channel();
        let open = OpenRequest { peer, protocol: name, reply };
        self.open_requests.send(open).await.map_err(|_| StreamError::Closed)?;
        // The reply is dropped if the connection breaks meanwhile.
        Ok(answer.await.unwrap_or(Err(OpenError::Lost)))
    }
}

/// A number that `count` computes from the watched value, now and after each change.
fn counts<T: Send + Sync + 'static>(
    mut watch: watch::Receiver<T>,
    count: impl Fn(&T) -> usize + Send + 'static,
) -> Events<usize> {
    watch.mark_changed();
    stream::unfold((watch, count, None), |(mut watch, count, last)| async move {
        loop {
            watch.changed().await.ok()?;
            let now = count(&watch.borrow_and_update());
            if last != Some(now) {
                return Some((now, (watch, count, Some(now))));
            }
        }
    })
    .boxed()
}

impl Streams for Network {
    fn me(&self) -> PublicKey {
        self.shared.me
    }

    fn share_subnet(&self, one: &PublicKey, other: &PublicKey) -> bool {
        let subnets = self.subnets_of(one);
        self.subnets_of(other).iter().any(|subnet| subnets.contains(subnet))
    }

    fn location_of(&self, node: &PublicKey) -> Option<PublicKey> {
        lock(&self.shared.locations).get(node).copied()
    }

    fn open(
        &self,
        peer: PublicKey,
        protocol: Protocol,
    ) -> Answer<'static, Result<Stream, StreamError>> {
        let network = self.clone();
        let name = self.shared.names.protocol(protocol);
        async move {
            let is_allowed = || network.shared.gate.allows(&peer, &name);
            for _ in 0..ATTEMPTS {
                if !is_allowed() {
                    return Err(StreamError::NotAMember(peer));
                }
                return match network.try_open(peer, Some(name.clone())).await? {
                    Ok(stream) if is_allowed() => Ok(stream),
                    // The peer was removed while it was dialled.
                    Ok(_) => Err(StreamError::NotAMember(peer)),
                    Err(OpenError::Refused) => Err(StreamError::NotAMember(network.me())),
                    Err(OpenError::Lost) => continue,
                    Err(OpenError::Unreachable) => Err(StreamError::Unreachable(peer)),
                    Err(OpenError::Unsupported) => Err(StreamError::Unsupported(peer, protocol)),
                    Err(OpenError::Busy) => Err(StreamError::Busy(peer)),
                    Err(OpenError::Timeout) => Err(StreamError::Timeout(peer)),
                };
            }
            Err(StreamError::Unreachable(peer))
        }
        .boxed()
    }

    fn accept(&self, protocol: Protocol) -> Result<Events<Incoming>, StreamError> {
        let accepted = self.shared.acceptors.accept(self.shared.names.protocol(protocol));
        let queue = accepted.map_err(|error| match error {
            AcceptError::Taken => StreamError::Taken(protocol),
            AcceptError::Closed => StreamError::Closed,
        })?;
        let next =
            |mut queue: mpsc::Receiver<Incoming>| async { Some((queue.recv().await?, queue)) };
        Ok(stream::unfold(queue, next).boxed())
    }

    fn peers(&self) -> Vec<PublicKey> {
        self.sessions.borrow().keys().copied().collect()
    }

    fn neighbours(&self) -> Vec<PublicKey> {
        let sessions = self.sessions.borrow();
        lock(&self.shared.neighbours)
            .iter()
            .filter(|peer| sessions.contains_key(peer))
            .copied()
            .collect()
    }

    fn presence(&self, peer: &PublicKey) -> Presence {
        if self.sessions.borrow().contains_key(peer) {
            Presence::Online
        } else if lock(&self.shared.outages).includes(peer, Instant::now()) {
            Presence::Offline
        } else {
            Presence::Unknown
        }
    }

    fn connect(&self, peer: PublicKey) -> Answer<'static, bool> {
        let network = self.clone();
        async move {
            match network.presence(&peer) {
                Presence::Unknown => {
                    network.try_open(peer, None).await.is_ok()
                        && network.presence(&peer) == Presence::Online
                }
                known => known == Presence::Online,
            }
        }
        .boxed()
    }

    fn hold(&self, peer: PublicKey) -> Hold {
        *lock(&self.shared.held).entry(peer).or_default() += 1;
        if self.presence(&peer) != Presence::Online {
            self.shared.changed.notify_one();
        }
        Hold::new(Release { shared: self.shared.clone(), peer })
    }

    fn events(&self) -> Events<PeerEvent> {
        sessions::events(self.sessions.clone())
    }

    fn know(&self, peer: PublicKey, addresses: Vec<String>) {
        let parsed = addresses.iter().filter_map(|text| match text.parse::<Multiaddr>() {
            Ok(address) => Some(without_peer(address)),
            Err(error) => {
                tracing::warn!(peer = %peer.short(), address = %text, %error, "skipped an invalid address");
                None
            }
        });
        lock(&self.shared.outages).end(&peer);
        let parsed = parsed.collect();
        if !lock(&self.shared.book).know(peer, parsed, Instant::now()) {
            tracing::warn!(
                peer = %peer.short(),
                "too many known peers; raise network.max_known_peers in config.toml"
            );
        }
        self.shared.note_new_addresses();
    }

    fn penalise(&self, peer: PublicKey, offence: Offence) {
        self.shared.penalise(peer, offence);
    }
}

impl Providers for Network {
    fn provide(&self, cid: Cid) -> Answer<'static, Result<(), ProvideError>> {
        let provider_requests = self.provider_requests.clone();
        async move {
            let (reply, answer) = oneshot::channel();
            let closed = |_| ProvideError::Closed;
            provider_requests.send(ProviderRequest::Provide(cid, reply)).await.map_err(closed)?;
            answer.await.unwrap_or(Err(ProvideError::Closed))
        }
        .boxed()
    }

    fn withdraw(&self, cid: Cid) {
        if self.provider_requests.try_send(ProviderRequest::Withdraw(cid)).is_err() {
            tracing::debug!(%cid, "the object stays announced until the network restarts");
        }
    }

    fn find(&self, cid: Cid) -> Answer<'static, Vec<PublicKey>> {
        let provider_requests = self.provider_requests.clone();
        async move {
            let (reply, answer) = oneshot::channel();
            // A closed or overloaded network finds no provider.
            match provider_requests.send(ProviderRequest::Find(cid, reply)).await {
                Ok(()) => answer.await.unwrap_or_default(),
                Err(_) => Vec::new(),
            }
        }
        .boxed()
    }
}

impl Gossip for Network {
    fn publish(&self, topic: Topic, bytes: Bytes) -> Result<(), GossipError> {
        let (size_bytes, limit_bytes) = (bytes.len(), self.shared.config.gossip_max_bytes);
        if size_bytes > limit_bytes {
            return Err(GossipError::TooLarge { size_bytes, limit_bytes });
        }
        if self.outbox.is_closed() {
            return Err(GossipError::Closed);
        }
        let topic = self.shared.names.topic(topic);
        if !self.listeners.borrow().contains_key(&topic) {
            return Err(GossipError::NoPeers);
        }
        self.outbox.try_send((topic, bytes.to_vec())).map_err(|error| match error {
            TrySendError::Full(_) => GossipError::Full,
            TrySendError::Closed(_) => GossipError::Closed,
        })
    }

    fn subscribe(&self, topic: Topic) -> Events<Message> {
        let messages = self.shared.topics.subscribe(self.shared.names.topic(topic));
        self.shared.changed.notify_one();
        messages
    }
}

impl std::fmt::Debug for Network {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Network({})", peer_id(&self.shared.me))
    }
}
