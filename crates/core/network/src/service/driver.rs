//! The main loop of the network's thread.

use super::{
    bindings::Bindings, contacts::Contact, dial::Dials, discovery::PortRequest, exposure::Exposure,
    locations::Locations, neighbours::Neighbours, relays::Relays, round_trips::RoundTrips,
};
use crate::{
    Error,
    address::{peer_id, public_key},
    behaviour::Behaviour,
    config::multiaddr,
    directory::Directory,
    gossip::{Listeners, Publication},
    handle::{Listening, NetworkState, OpenRequest},
    links::{Link, Links},
    liveness::Activity,
    names::Names,
    providers::{ForeignKeys, ProviderRequest, Searches},
    rate_limiter::RateLimiter,
    sessions::Sessions,
    streams::{OpenError, Request},
    traffic::Traffic,
    transport::transport,
};
use concurrency::lock;
use futures::StreamExt;
use identity::PublicKey;
use libp2p::{
    PeerId, StreamProtocol, Swarm,
    gossipsub::{IdentTopic, PublishError, TopicHash},
    identity::Keypair,
    kad::RecordKey,
    relay,
    swarm::{self, FromSwarm, NetworkBehaviour, behaviour::ConnectionEstablished},
};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant, SystemTime},
};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::{MissedTickBehavior, interval, sleep, sleep_until, timeout},
};

/// The longest pause between two ticks while there are peers.
const MAX_TICK: Duration = Duration::from_millis(250);
/// How long a shutdown waits for connections to close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long streams may stay on a relay after there is a direct connection. Most transfers end
/// before, and long-lived streams then move.
const RELAY_GRACE: Duration = Duration::from_secs(600);
/// How long the last packets may take to leave after that.
const LINGER: Duration = Duration::from_millis(50);

/// The thread's ends of the handle's channels.
pub(super) struct DriverChannels {
    pub(super) open_requests: mpsc::Receiver<OpenRequest>,
    pub(super) outbox: mpsc::Receiver<Publication>,
    pub(super) provider_requests: mpsc::Receiver<ProviderRequest>,
    pub(super) sessions: watch::Sender<Sessions>,
    pub(super) listening: watch::Sender<Listening>,
    pub(super) listeners: watch::Sender<Listeners>,
    pub(super) version: watch::Sender<u64>,
    pub(super) connections: watch::Sender<usize>,
}

/// A request that waits for a connection.
pub(super) struct PendingOpen {
    pub(super) open: OpenRequest,
    pub(super) until: Instant,
}

/// The state of the thread.
pub(super) struct Driver {
    pub(super) swarm: Swarm<Behaviour>,
    pub(super) shared: Arc<NetworkState>,
    pub(super) channels: DriverChannels,
    pub(super) links: Links,
    pub(super) traffic: Traffic,
    pub(super) contacts: BTreeMap<PublicKey, Contact>,
    pub(super) activity: Activity,
    /// Until then, each tick looks for connections from a former address.
    pub(super) moving_until: Instant,
    /// The last tick by the system clock, which goes on while the machine sleeps.
    pub(super) watched_at: SystemTime,
    pub(super) neighbours: Neighbours,
    pub(super) round_trips: RoundTrips,
    pub(super) locations: Locations,
    /// The other locations in which this node keeps a neighbour, as of the last review of groups.
    pub(super) linked_locations: Vec<PublicKey>,
    pub(super) groups_reviewed_at: Instant,
    pub(super) directory: Directory,
    /// When to compare the directory with a neighbour's, and whose turn it was last.
    pub(super) compare_at: Instant,
    pub(super) compared: Option<PublicKey>,
    pub(super) dials: Dials,
    pub(super) exposure: Exposure,
    /// Requests that wait for a connection. Each peer has the same limit as for streams, and is
    /// connected or being dialled.
    pub(super) waiting: HashMap<PeerId, Vec<PendingOpen>>,
    /// The number of sessions so far, which numbers them.
    pub(super) session: u64,
    pub(super) searches: Searches,
    /// The objects that this node announces.
    pub(super) provided: HashSet<RecordKey>,
    pub(super) foreign_keys: ForeignKeys,
    pub(super) bindings: Bindings,
    pub(super) relays: Relays,
    pub(super) port_request: Option<PortRequest>,
    /// Whether an earlier address of this node is gone.
    pub(super) has_moved: bool,
    subscribed: BTreeSet<String>,
    rate_limiter: RateLimiter,
}

impl Driver {
    /// Creates the swarm and binds its addresses. Must run inside a runtime.
    pub(super) fn new(
        shared: Arc<NetworkState>,
        channels: DriverChannels,
        keypair: &Keypair,
        directory: Directory,
    ) -> Result<Self, Error> {
        let config = &shared.config;
        let me = keypair.public().to_peer_id();
        let (relays, relay_client) = relay::client::new(me);
        let acceptors = shared.acceptors.clone();
        let behaviour =
            Behaviour::new(config, &shared.names, keypair, acceptors, relay_client, &shared.gate)?;
        let traffic = shared.traffic.clone();
        let transport = transport(relays, traffic.clone(), &shared.gate, config, keypair)?;
        let settings = swarm::Config::with_tokio_executor()
            .with_max_negotiating_inbound_streams(config.max_streams_per_peer as usize);
        let mut swarm = Swarm::new(transport, behaviour, me, settings);
        let bindings = Bindings::new(&mut swarm, config)?;
        let now = Instant::now();
        for peer in &config.bootstrap {
            lock(&shared.book).know(peer.peer, vec![multiaddr(&peer.at)?], now);
        }
        let rate_limiter = RateLimiter::new(config.gossip_rate_per_s, config.gossip_burst, now);
        let mut driver = Self {
            links: Links::new(me, config.dial_timeout()),
            traffic,
            contacts: BTreeMap::new(),
            activity: Activity::BUSY,
            moving_until: now,
            watched_at: SystemTime::now(),
            neighbours: Neighbours::new(shared.me, config.neighbours, now),
            round_trips: RoundTrips::default(),
            locations: Locations::new(shared.me),
            linked_locations: Vec::new(),
            groups_reviewed_at: now,
            directory,
            compare_at: now,
            compared: None,
            dials: Dials::default(),
            exposure: Exposure::default(),
            swarm,
            channels,
            bindings,
            relays: Relays::default(),
            port_request: None,
            has_moved: false,
            waiting: HashMap::new(),
            session: 0,
            searches: Searches::default(),
            provided: HashSet::new(),
            foreign_keys: ForeignKeys::default(),
            subscribed: BTreeSet::new(),
            rate_limiter,
            shared,
        };
        driver.update_dht_mode();
        driver.announce_addresses();
        Ok(driver)
    }

    /// Runs until `stopped` resolves, then closes all connections.
    pub(super) async fn run(mut self, mut stopped: oneshot::Receiver<()>) {
        let dial_interval = self.shared.config.dial_interval();
        let [mut tick, mut tick_alone] = [dial_interval.min(MAX_TICK), dial_interval].map(interval);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        tick_alone.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let is_alone = self.links.is_empty() && self.waiting.is_empty();
            let tick = if is_alone { &mut tick_alone } else { &mut tick };
            let ready = self.rate_limiter.ready();
            tokio::select! {
                _ = &mut stopped => break,
                event = self.swarm.select_next_some() => self.on_event(event),
                Some(open) = self.channels.open_requests.recv() => self.open(open),
                Some(ask) = self.channels.provider_requests.recv() => self.on_provider_request(ask),
                Some(publication) = next_publication(&mut self.channels.outbox, ready) => {
                    self.publish(publication);
                }
                () = self.shared.changed.notified() => self.apply_changes(),
                _ = tick.tick() => self.on_tick(tick.period()),
            }
        }
        self.close().await;
    }

    /// Opens a stream, now or as soon as there is a connection.
    fn open(&mut self, open: OpenRequest) {
        let peer = peer_id(&open.peer);
        let banned = lock(&self.shared.offences).is_banned(&open.peer);
        if open.peer == self.shared.me || banned {
            lock(&self.shared.outages).begin(open.peer, Instant::now());
            return reject(open, OpenError::Unreachable);
        }
        let is_guest = || self.links.preferred_or_guest(&peer).is_some();
        if self.contacts.get(&open.peer).map_or_else(is_guest, Contact::is_ready) {
            return self.open_over(peer, open);
        }
        let key = open.peer;
        let waiting = self.waiting.entry(peer).or_default();
        if waiting.len() >= self.shared.config.max_streams_per_peer as usize {
            return reject(open, OpenError::Busy);
        }
        let until = Instant::now() + self.shared.config.open_timeout();
        waiting.push(PendingOpen { open, until });
        if waiting.len() == 1 {
            self.dial_on_demand(key);
        }
    }

    /// Serves the requests that have waited for a connection.
    pub(super) fn open_waiting(&mut self, peer: PeerId) {
        for waiting in self.waiting.remove(&peer).into_iter().flatten() {
            self.open_over(peer, waiting.open);
        }
    }

    /// Opens a stream over the preferred connection.
    fn open_over(&mut self, peer: PeerId, mut open: OpenRequest) {
        self.note_use(&peer);
        let Some(protocol) = open.protocol.take() else { return };
        let Some(connection) = self.link_for(&peer, &protocol).map(|link| link.id) else {
            // A guest cannot use the polity's protocols.
            let known = self.links.preferred_or_guest(&peer).is_some();
            return reject(open, if known { OpenError::Unsupported } else { OpenError::Lost });
        };
        let streams = &mut self.swarm.behaviour_mut().streams;
        match streams.permit(&peer) {
            Some(permit) => {
                streams.open(peer, connection, Request { protocol, permit, reply: open.reply });
            }
            None => reject(open, OpenError::Busy),
        }
    }

    /// The connection for streams of this protocol.
    fn link_for(&self, peer: &PeerId, protocol: &StreamProtocol) -> Option<&Link> {
        if Names::is_foreign(protocol) {
            self.links.preferred_or_guest(peer)
        } else {
            self.links.preferred(peer)
        }
    }

    /// Counts `peer` as offline, and fails all requests that wait for a connection to it.
    pub(super) fn fail_pending(&mut self, peer: &PeerId) {
        if let Some(peer) = public_key(peer) {
            lock(&self.shared.outages).begin(peer, Instant::now());
        }
        for waiting in self.waiting.remove(peer).into_iter().flatten() {
            reject(waiting.open, OpenError::Unreachable);
        }
    }

    fn publish(&mut self, (topic, bytes): Publication) {
        self.rate_limiter.take(Instant::now());
        let name = TopicHash::from_raw(topic.clone());
        match self.swarm.behaviour_mut().gossip.inner.publish(name, bytes) {
            Ok(_) => {}
            Err(error @ (PublishError::NoPeersSubscribedToTopic | PublishError::Duplicate)) => {
                tracing::debug!(topic, %error, "a message was not published");
            }
            Err(error) => tracing::warn!(topic, %error, "a message was not published"),
        }
    }

    /// Applies changes from the handle: bans, members, topics, and peers to dial.
    fn apply_changes(&mut self) {
        self.has_moved |= self.shared.has_moved.load(Ordering::Relaxed);
        self.apply_bans();
        if self.shared.members_changed.swap(false, Ordering::Acquire) {
            self.disconnect_removed();
            for record in self.directory.set_members(|peer| self.shared.gate.admits(peer)) {
                self.apply_record(&record, Instant::now());
            }
            self.neighbours.review_soon();
        }
        if self.shared.book_changed.swap(false, Ordering::Acquire) {
            self.neighbours.review_soon();
        }
        self.apply_topics();
        self.dial_held();
        self.review_neighbours();
    }

    fn apply_bans(&mut self) {
        let wanted: HashSet<PeerId> = {
            let mut offences = lock(&self.shared.offences);
            offences.lift_expired_bans(Instant::now());
            offences.banned().map(|peer| peer_id(&peer)).collect()
        };
        let banned = &mut self.swarm.behaviour_mut().banned;
        let expired: Vec<_> = banned.blocked_peers().difference(&wanted).copied().collect();
        for peer in expired {
            banned.unblock_peer(peer);
            self.neighbours.review_soon();
        }
        for peer in wanted {
            banned.block_peer(peer);
        }
    }

    /// Ends all streams, gossip and relayed connections of former members. They may connect again as
    /// strangers.
    fn disconnect_removed(&mut self) {
        for peer in self.shared.gate.take_removed() {
            if self.swarm.disconnect_peer_id(peer_id(&peer)).is_ok() {
                tracing::info!(%peer, "disconnected a node that was removed from the network");
            }
        }
    }

    fn apply_topics(&mut self) {
        let wanted = self.shared.topics.wanted();
        if wanted == self.subscribed {
            return;
        }
        let gossip = &mut self.swarm.behaviour_mut().gossip.inner;
        for topic in wanted.difference(&self.subscribed) {
            if let Err(error) = gossip.subscribe(&IdentTopic::new(topic.clone())) {
                tracing::error!(topic, %error, "a topic cannot be subscribed to");
            }
        }
        for topic in self.subscribed.difference(&wanted) {
            gossip.unsubscribe(&IdentTopic::new(topic.clone()));
        }
        self.subscribed = wanted;
    }

    /// Sends this node's subscriptions to a peer again. Gossipsub sends them once, over any
    /// connection. They are lost if that connection was a surplus one, or if the peer was
    /// restarted. A repetition does no harm.
    pub(super) fn repeat_topics(&mut self, peer: &PeerId) {
        // For a stranger they still wait in gossipsub's queue, which has no bound.
        if !public_key(peer).is_some_and(|peer| self.shared.gate.admits(&peer)) {
            return;
        }
        let Some(link) = self.links.any_link(peer) else { return };
        let hello = ConnectionEstablished {
            peer_id: *peer,
            connection_id: link.id,
            endpoint: &link.endpoint,
            failed_addresses: &[],
            other_established: 0,
        };
        let gossip = &mut self.swarm.behaviour_mut().gossip;
        gossip.on_swarm_event(FromSwarm::ConnectionEstablished(hello));
    }

    /// Does everything that depends on time.
    pub(super) fn on_tick(&mut self, tick: Duration) {
        let now = Instant::now();
        let config = &self.shared.config;
        let foreign_grace = config.dial_interval();
        for connection in self.links.unwelcome(now, config.open_timeout(), foreign_grace) {
            self.swarm.close_connection(connection);
        }
        for connection in self.links.surplus(now, foreign_grace * 4) {
            if self.swarm.behaviour().streams.is_idle(connection) {
                self.swarm.close_connection(connection);
            }
        }
        for connection in self.links.outlived(now, RELAY_GRACE) {
            self.swarm.close_connection(connection);
        }
        self.watch_contacts(now, tick);
        self.measure_round_trips();
        self.review_groups(now);
        self.spread_records(now);
        self.continue_dials(now, tick);
        self.check_exposure(now);
        self.close_idle_guests(now);
        self.try_holes_again(now);
        self.keep_relays(now);
        self.probe_relay(now);
        self.end_searches(now);
        self.look_around(now);
        if now < self.moving_until {
            self.close_moved_connections();
        }
        self.map_ports(now);
        self.listen_again();
        self.waiting.retain(|_, waiting| {
            for late in waiting.extract_if(.., |waiting| waiting.until <= now) {
                reject(late.open, OpenError::Timeout);
            }
            !waiting.is_empty()
        });
        self.apply_changes();
    }

    /// Closes all connections, so that peers do not have to wait for a timeout.
    async fn close(&mut self) {
        self.channels.open_requests.close();
        self.channels.outbox.close();
        self.channels.provider_requests.close();
        self.waiting.clear();
        // The listeners go first, or peers would reconnect before the last one is disconnected.
        for listener in self.bindings.take() {
            self.swarm.remove_listener(listener);
        }
        let closed = async {
            while !self.links.is_empty() {
                self.close_all_connections();
                let event = self.swarm.select_next_some().await;
                self.on_event(event);
            }
        };
        if timeout(CLOSE_TIMEOUT, closed).await.is_err() {
            tracing::debug!("some connections did not close in time");
        }
        // A QUIC connection counts as closed before its last packet is sent. The swarm is not
        // polled meanwhile, so it accepts no connection.
        sleep(LINGER).await;
    }
}

/// Fails a request, unless the caller has stopped waiting.
fn reject(open: OpenRequest, failure: OpenError) {
    if open.reply.send(Err(failure)).is_err() {
        tracing::trace!(peer = ?open.peer, "the caller has stopped waiting for a stream");
    }
}

/// The next message to publish, not before `ready`.
async fn next_publication(
    outbox: &mut mpsc::Receiver<Publication>,
    ready: Instant,
) -> Option<Publication> {
    sleep_until(ready.into()).await;
    outbox.recv().await
}
