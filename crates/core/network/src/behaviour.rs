//! The libp2p behaviours of a connection, combined into one.

use crate::{
    Config, Error,
    control::{self, MESH},
    gate::Gate,
    gated_gossip::GatedGossip,
    gossip,
    names::Names,
    pings, providers, relay,
    streams::{self, Acceptors},
};
use libp2p::{
    allow_block_list::{self, BlockedPeers},
    connection_limits::{self, ConnectionLimits},
    dcutr, identify,
    identity::Keypair,
    mdns, ping,
    swarm::{NetworkBehaviour, behaviour::toggle::Toggle},
    upnp,
};
use std::{
    hash::{BuildHasher, RandomState},
    sync::Arc,
    time::Duration,
};

/// An answer has kilobytes, and peers push their changes anyway.
const IDENTIFY_INTERVAL: Duration = Duration::from_secs(900);

/// The behaviours, in the order in which libp2p asks them about a new connection. Those that may
/// refuse it come first. `streams` and `control` come last, because they keep state for each
/// connection that they accepted.
#[derive(NetworkBehaviour)]
pub(crate) struct Behaviour {
    pub(crate) limits: connection_limits::Behaviour,
    pub(crate) banned: allow_block_list::Behaviour<BlockedPeers>,
    pub(crate) ping: pings::Behaviour,
    pub(crate) identify: identify::Behaviour,
    pub(crate) gossip: GatedGossip,
    pub(crate) providers: Toggle<providers::Behaviour>,
    /// Carries connections of other members.
    pub(crate) relay: Toggle<libp2p::relay::Behaviour>,
    /// Lets relays carry the connections of this node.
    pub(crate) relay_client: libp2p::relay::client::Behaviour,
    /// Replaces relayed connections by direct ones.
    pub(crate) holes: dcutr::Behaviour,
    /// Finds known peers on the local network. Off until this node needs it.
    pub(crate) mdns: Toggle<mdns::tokio::Behaviour>,
    /// Asks the router to forward ports. Off until this node needs it.
    pub(crate) ports: Toggle<upnp::tokio::Behaviour>,
    pub(crate) streams: streams::Behaviour,
    pub(crate) control: control::Behaviour,
}

impl Behaviour {
    pub(crate) fn new(
        config: &Config,
        names: &Names,
        key: &Keypair,
        acceptors: Arc<Acceptors>,
        relay_client: libp2p::relay::client::Behaviour,
        gate: &Arc<Gate>,
    ) -> Result<Self, Error> {
        let guests = if config.guests.allowed { config.guests.max } else { 0 };
        let limits = ConnectionLimits::default()
            .with_max_established(Some(config.max_connections.saturating_add(guests)))
            .with_max_established_per_peer(Some(config.max_connections_per_peer))
            .with_max_pending_incoming(Some(config.max_pending_connections))
            .with_max_pending_outgoing(Some(config.max_pending_connections));
        let identify = identify::Config::new(names.version(), key.public())
            .with_agent_version(agent())
            .with_push_listen_addr_updates(true)
            .with_interval(IDENTIFY_INTERVAL)
            .with_cache_size(0);
        let ping = ping::Config::new()
            .with_interval(Duration::from_millis(config.ping_interval_ms))
            .with_timeout(Duration::from_millis(config.ping_timeout_ms));
        let gossip = GatedGossip::new(gossip::behaviour(config, names, key)?, gate.clone());
        let timeout = config.open_timeout();
        let me = key.public().to_peer_id();
        let providers = providers::behaviour(&config.providers, names, me).into();
        Ok(Self {
            limits: connection_limits::Behaviour::new(limits),
            banned: allow_block_list::Behaviour::default(),
            ping: pings::Behaviour::new(ping, names.protocol(MESH)),
            control: control::Behaviour::new(names),
            identify: identify::Behaviour::new(identify),
            gossip,
            providers,
            relay: relay::server(&config.relay, me, gate).into(),
            relay_client,
            holes: dcutr::Behaviour::new(me),
            mdns: None.into(),
            ports: None.into(),
            streams: streams::Behaviour::new(
                acceptors,
                gate.clone(),
                config.max_streams_per_peer,
                timeout,
            ),
        })
    }
}

/// The program version that this node reports, with a number that differs after every start.
fn agent() -> String {
    // A random number from the system. Nothing secret depends on it.
    let process = RandomState::new().hash_one(std::process::id());
    format!("polity/{} {process:016x}", env!("CARGO_PKG_VERSION"))
}
