//! Relays: members that carry the connections of nodes which others cannot reach, because a router
//! or a firewall is in between.
//!
//! Source: libp2p specification "Circuit Relay v2". The ends of a relayed connection authenticate
//! each other and encrypt everything, so a relay can only drop or delay what it carries.

use crate::gate::Gate;
use libp2p::{Multiaddr, PeerId, relay};
use protocol::DAY_MS;
use serde::{Deserialize, Serialize};
use std::{num::NonZeroU32, sync::Arc, time::Duration};

/// The longest time that the specification can express, in milliseconds.
const MAX_CIRCUIT_MS: u64 = u32::MAX as u64 * 1_000;
/// How long a relay waits for connections to a node before the node has to ask again. It is
/// effectively unlimited, because libp2p-relay panics if a reservation ends while it is renewed. It
/// ends with its connection in any case.
const RESERVATION: Duration = Duration::from_secs(365 * 86_400);
/// Connections that one member may ask for at once, and the pause after which it may ask for one
/// more. This is above what a member needs that looks for hundreds of unreachable peers.
const REQUESTS: NonZeroU32 = NonZeroU32::new(512).unwrap();
const REQUEST_PAUSE: Duration = Duration::from_millis(100);

/// Settings for relays. Every field has a default; unknown fields are refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RelayConfig {
    /// Whether this node is a relay for other members. Default: true.
    pub serve: bool,
    /// Maximum number of relays at which this node can be reached while a router or a firewall
    /// keeps others out; 0: none. Default: 2.
    pub max_relays: usize,
    /// How often this node tries again to replace a relayed connection by a direct one, in
    /// milliseconds. Default: 300000.
    pub direct_again_ms: u64,
    /// Maximum number of members that can be reached through this node. Default: 256.
    pub max_members: usize,
    /// Maximum number of connections that this node carries at the same time. Default: 16384.
    pub max_connections: usize,
    /// Maximum number of connections of one member that this node carries at the same time.
    /// Default: 1024.
    pub max_connections_per_member: u32,
    /// Maximum number of bytes that this node carries for one connection, in both directions
    /// together; 0: any number. Default: 274877906944.
    pub max_connection_bytes: u64,
    /// Longest time for which this node carries one connection, in milliseconds. Default: 86400000.
    pub max_connection_ms: u64,
}

impl Default for RelayConfig {
    fn default() -> Self {
        Self {
            serve: true,
            max_relays: 2,
            direct_again_ms: 300_000,
            max_members: 256,
            max_connections: 16_384,
            max_connections_per_member: 1_024,
            max_connection_bytes: 256 << 30,
            max_connection_ms: DAY_MS,
        }
    }
}

/// The behaviour of a relay; `None` if this node does not relay.
pub(crate) fn server(
    config: &RelayConfig,
    me: PeerId,
    gate: &Arc<Gate>,
) -> Option<relay::Behaviour> {
    let members_only = || -> Box<dyn relay::RateLimiter> {
        let gate = gate.clone();
        Box::new(move |peer: PeerId, _: &Multiaddr, _| gate.relays_for(&peer))
    };
    // Libp2p-relay allows a peer one connection more than its setting says.
    let per_member = (config.max_connections_per_member as usize).checked_sub(1);
    let settings = relay::Config {
        max_reservations: config.max_members,
        // A member has one connection to this node, and a second one for a moment.
        max_reservations_per_peer: 2,
        reservation_duration: RESERVATION,
        reservation_rate_limiters: vec![members_only()],
        max_circuits: if per_member.is_some() { config.max_connections } else { 0 },
        max_circuits_per_peer: per_member.unwrap_or(0),
        max_circuit_duration: Duration::from_millis(config.max_connection_ms.min(MAX_CIRCUIT_MS)),
        max_circuit_bytes: config.max_connection_bytes,
        circuit_src_rate_limiters: vec![members_only()],
    };
    let mut server =
        relay::Behaviour::new(me, settings.circuit_src_per_peer(REQUESTS, REQUEST_PAUSE));
    server.set_status(Some(relay::Status::Enable));
    config.serve.then_some(server)
}
