//! The settings of the network, with their defaults and ranges.

use crate::{Address, Error, GuestConfig, RelayConfig, providers::ProviderConfig};
use libp2p::Multiaddr;
use protocol::port::Protocol;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Settings of the network. Every field has a default; unknown fields are refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Addresses to listen on, as multiaddr texts. Port 0 takes any free port. An empty list means
    /// that this node only dials. Default: QUIC and TCP on port 4870 of every interface.
    pub listen: Vec<String>,
    /// Further addresses under which other nodes reach this one (behind NAT), as multiaddr texts.
    /// Default: none.
    pub announce: Vec<String>,
    /// Whether this node asks a router in front of it to forward the ports of `listen` (UPnP). Default:
    /// true.
    pub map_ports: bool,
    /// Whether this node looks for known peers on the local network (mDNS), if its own address has
    /// changed and it misses them. Default: true.
    pub search_locally: bool,
    /// Peers to dial at the start. They report all other peers. Default: none.
    pub bootstrap: Vec<Address>,
    /// Bytes that this node sends to all peers in a second, at most. Default: 0, for no limit.
    pub max_upload_bytes_per_second: u64,
    /// The same for the bytes that it receives. Default: 0.
    pub max_download_bytes_per_second: u64,

    /// Minimum number of members to stay connected to. The maximum is 1.5 times this. Default: 8.
    pub neighbours: usize,
    /// How often this node measures the round trips to its peers, dials one unmeasured member, and
    /// looks for a neighbour that one of its groups lacks, in milliseconds. Default: 60000.
    pub measure_interval_ms: u64,
    /// Any other connection closes after this time without a stream, in milliseconds. Default: 60000.
    pub idle_connection_ms: u64,
    /// Maximum number of connections to all peers together. Default: 4096.
    pub max_connections: u32,
    /// Maximum number of connections to one peer. There are two for a moment when both sides dial.
    /// Default: 4.
    pub max_connections_per_peer: u32,
    /// Maximum number of handshakes at the same time, for each direction. Default: 256.
    pub max_pending_connections: u32,
    /// Maximum number of open streams with one peer, for each direction. Default: 512.
    pub max_streams_per_peer: u32,
    /// Maximum number of streams of one protocol that wait to be accepted. Default: 64.
    pub accept_queue: usize,
    /// Maximum number of peers whose addresses are remembered. Default: 16384.
    pub max_known_peers: usize,

    /// Timeout for opening a stream, and for a new connection to identify its network, in
    /// milliseconds. Default: 5000.
    pub open_timeout_ms: u64,
    /// Timeout for the handshake of a connection, in milliseconds. Default: 2000.
    pub dial_timeout_ms: u64,
    /// Time between two checks for missing peers, and the first pause after a failed dial, in
    /// milliseconds. Default: 250.
    pub dial_interval_ms: u64,
    /// Longest pause between two dials of one peer, in milliseconds. The pause doubles up to this.
    /// Default: 5000.
    pub dial_backoff_max_ms: u64,
    /// A peer that is not a member is forgotten after this time without a connection, in
    /// milliseconds. Default: 600000.
    pub forget_ms: u64,

    /// Pause between two pings to a guest or an older node, in milliseconds. Default: 2000.
    pub ping_interval_ms: u64,
    /// Timeout of a ping, in milliseconds. Two failures close the connection. Default: 5000.
    pub ping_timeout_ms: u64,
    /// A connection ends after this much silence, in milliseconds. This time and the next grow for
    /// peers that are not held, and for distant ones (decision 57). Default: 3000.
    pub quic_idle_ms: u32,
    /// A peer gets a ping after this much silence, in milliseconds. Default: 1000.
    pub quic_keep_alive_ms: u64,
    /// Maximum number of unread bytes of one QUIC stream. Default: 4194304.
    pub quic_stream_window_bytes: u32,
    /// Maximum number of unread bytes of one QUIC connection. This should be several stream
    /// windows, or unread streams block the others. Default: 67108864.
    pub quic_connection_window_bytes: u32,
    /// Maximum number of streams of one TCP connection, for both directions together and including
    /// the network's own; at most 4096. Each stream fewer lets the windows grow by 256 KiB in
    /// total, so members get at most 3072. Default: 4093.
    pub yamux_max_streams: usize,

    /// Largest gossip payload, in bytes. All nodes must have the same value. Default: 65536.
    pub gossip_max_bytes: usize,
    /// Maximum number of messages that wait to be published. Default: 256.
    pub gossip_queue: usize,
    /// Messages that are published per second, on average. Default: 100.
    pub gossip_rate_per_s: u32,
    /// Maximum number of messages that are published at once after a quiet time. Default: 64.
    pub gossip_burst: u32,
    /// Maximum number of messages of one topic that wait for a slow listener. Default: 256.
    pub gossip_listener_queue: usize,
    /// The same bytes from the same source on the same topic count as one message for this long, in
    /// milliseconds. Default: 60000.
    pub gossip_duplicate_ms: u64,

    /// Number of offences that bans a peer. Default: 10.
    pub offence_limit: u32,
    /// One offence is forgiven after this time, in milliseconds. Default: 30000.
    pub offence_decay_ms: u64,
    /// Duration of a ban, in milliseconds. Default: 600000.
    pub ban_ms: u64,

    /// The protocols that peers may use without being members ([`crate::Network::set_members`]), set
    /// by the program. Default: `None`, for a program without a roster, which serves every peer.
    #[serde(skip)]
    pub for_strangers: Option<Vec<Protocol>>,
    /// Settings for peers that belong to no polity.
    pub guests: GuestConfig,
    /// Settings for provider records, which name the nodes that have an object.
    pub providers: ProviderConfig,
    /// Settings for relays, which connect nodes behind routers.
    pub relay: RelayConfig,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            listen: vec!["/ip4/0.0.0.0/udp/4870/quic-v1".into(), "/ip4/0.0.0.0/tcp/4870".into()],
            announce: Vec::new(),
            map_ports: true,
            search_locally: true,
            bootstrap: Vec::new(),
            max_upload_bytes_per_second: 0,
            max_download_bytes_per_second: 0,
            neighbours: 8,
            measure_interval_ms: 60_000,
            idle_connection_ms: 60_000,
            max_connections: 4_096,
            max_connections_per_peer: 4,
            max_pending_connections: 256,
            max_streams_per_peer: 512,
            accept_queue: 64,
            max_known_peers: 16_384,
            open_timeout_ms: 5_000,
            dial_timeout_ms: 2_000,
            dial_interval_ms: 250,
            dial_backoff_max_ms: 5_000,
            forget_ms: 600_000,
            ping_interval_ms: 2_000,
            ping_timeout_ms: 5_000,
            quic_idle_ms: 3_000,
            quic_keep_alive_ms: 1_000,
            quic_stream_window_bytes: 4 * 1024 * 1024,
            quic_connection_window_bytes: 64 * 1024 * 1024,
            yamux_max_streams: 4_093,
            gossip_max_bytes: 64 * 1024,
            gossip_queue: 256,
            gossip_rate_per_s: 100,
            gossip_burst: 64,
            gossip_listener_queue: 256,
            gossip_duplicate_ms: 60_000,
            offence_limit: 10,
            offence_decay_ms: 30_000,
            ban_ms: 600_000,
            for_strangers: None,
            guests: GuestConfig::default(),
            providers: ProviderConfig::default(),
            relay: RelayConfig::default(),
        }
    }
}

impl Config {
    /// The node dials peers by itself until it has this many connections. A quarter stays free for
    /// peers that it requests and for incoming ones.
    pub(crate) fn dialed_connections(&self) -> usize {
        self.max_connections as usize * 3 / 4
    }

    /// Refuses settings with which the network could not work.
    ///
    /// # Errors
    /// [`Error::Config`] or [`Error::Address`].
    pub fn check(&self) -> Result<(), Error> {
        self.check_positive()?;
        self.check_sizes()?;
        let fault = |field, reason: String| Err(Error::Config { field, reason });
        if self.max_connections_per_peer < 2 {
            // With a limit of one, two nodes that dial each other at the same time would both
            // refuse.
            return fault("max_connections_per_peer", "must be 2 or more".into());
        }
        if self.quic_keep_alive_ms >= u64::from(self.quic_idle_ms) {
            return fault("quic_keep_alive_ms", "must be less than quic_idle_ms".into());
        }
        if self.quic_connection_window_bytes < self.quic_stream_window_bytes {
            let min = self.quic_stream_window_bytes;
            return fault("quic_connection_window_bytes", format!("must be {min} or more"));
        }
        let max = (YAMUX_STREAMS - OWN_STREAMS as usize) / 2;
        if self.max_streams_per_peer as usize > max {
            return fault("max_streams_per_peer", format!("must be {max} or less"));
        }
        let min = self.min_yamux_streams();
        if !(min..=YAMUX_STREAMS).contains(&self.yamux_max_streams) {
            return fault("yamux_max_streams", format!("must be {min} to {YAMUX_STREAMS}"));
        }
        for (field, cap) in [
            ("max_upload_bytes_per_second", self.max_upload_bytes_per_second),
            ("max_download_bytes_per_second", self.max_download_bytes_per_second),
        ] {
            if (1..MIN_CAP_BYTES_PER_S).contains(&cap) {
                let reason = format!("must be {MIN_CAP_BYTES_PER_S} or more, or 0 for no limit");
                return fault(field, reason);
            }
        }
        if self.dial_backoff_max_ms < self.dial_interval_ms {
            return fault("dial_backoff_max_ms", "must be dial_interval_ms or more".into());
        }
        if self.providers.again_ms < MIN_AGAIN_MS {
            return fault("providers.again_ms", format!("must be {MIN_AGAIN_MS} or more"));
        }
        if self.bootstrap.len() > self.max_known_peers {
            let min = self.bootstrap.len();
            return fault("max_known_peers", format!("must be {min} or more"));
        }
        for text in self.listen.iter().chain(&self.announce) {
            multiaddr(text)?;
        }
        Ok(())
    }

    fn check_positive(&self) -> Result<(), Error> {
        let fields = [
            ("neighbours", self.neighbours as u64),
            ("measure_interval_ms", self.measure_interval_ms),
            ("idle_connection_ms", self.idle_connection_ms),
            ("max_connections", u64::from(self.max_connections)),
            ("max_pending_connections", u64::from(self.max_pending_connections)),
            ("max_streams_per_peer", u64::from(self.max_streams_per_peer)),
            ("accept_queue", self.accept_queue as u64),
            ("max_known_peers", self.max_known_peers as u64),
            ("open_timeout_ms", self.open_timeout_ms),
            ("dial_timeout_ms", self.dial_timeout_ms),
            ("dial_interval_ms", self.dial_interval_ms),
            ("ping_interval_ms", self.ping_interval_ms),
            ("ping_timeout_ms", self.ping_timeout_ms),
            ("quic_keep_alive_ms", self.quic_keep_alive_ms),
            ("quic_stream_window_bytes", u64::from(self.quic_stream_window_bytes)),
            ("gossip_max_bytes", self.gossip_max_bytes as u64),
            ("gossip_queue", self.gossip_queue as u64),
            ("gossip_rate_per_s", u64::from(self.gossip_rate_per_s)),
            ("gossip_burst", u64::from(self.gossip_burst)),
            ("gossip_listener_queue", self.gossip_listener_queue as u64),
            ("offence_limit", u64::from(self.offence_limit)),
            ("offence_decay_ms", self.offence_decay_ms),
            ("guests.max", u64::from(self.guests.max)),
            ("guests.max_streams_per_guest", u64::from(self.guests.max_streams_per_guest)),
            ("guests.idle_ms", self.guests.idle_ms),
            ("relay.direct_again_ms", self.relay.direct_again_ms),
        ];
        match fields.into_iter().find(|(_, value)| *value == 0) {
            Some((field, _)) => Err(Error::Config { field, reason: "must not be 0".into() }),
            None => Ok(()),
        }
    }

    /// Refuses sizes at which libraries overflow, or allocate all memory in advance.
    fn check_sizes(&self) -> Result<(), Error> {
        let per_member = self.relay.max_connections_per_member as usize;
        let fields = [
            ("accept_queue", self.accept_queue, MAX_QUEUE),
            ("gossip_queue", self.gossip_queue, MAX_QUEUE),
            ("gossip_listener_queue", self.gossip_listener_queue, MAX_QUEUE),
            ("gossip_max_bytes", self.gossip_max_bytes, MAX_GOSSIP_BYTES),
            ("relay.max_connections_per_member", per_member, MAX_RELAYED_PER_MEMBER),
        ];
        match fields.into_iter().find(|(_, value, max)| value > max) {
            Some((field, _, max)) => {
                Err(Error::Config { field, reason: format!("must be {max} or less") })
            }
            None => Ok(()),
        }
    }

    pub(crate) fn min_yamux_streams(&self) -> usize {
        2 * self.max_streams_per_peer as usize + OWN_STREAMS as usize
    }

    pub(crate) fn measure_interval(&self) -> Duration {
        Duration::from_millis(self.measure_interval_ms)
    }

    pub(crate) fn idle_connection(&self) -> Duration {
        Duration::from_millis(self.idle_connection_ms)
    }

    pub(crate) fn open_timeout(&self) -> Duration {
        Duration::from_millis(self.open_timeout_ms)
    }

    pub(crate) fn dial_timeout(&self) -> Duration {
        Duration::from_millis(self.dial_timeout_ms)
    }

    pub(crate) fn dial_interval(&self) -> Duration {
        Duration::from_millis(self.dial_interval_ms)
    }
}

/// Streams for identify, ping and gossip on each connection, with some to spare.
pub(crate) const OWN_STREAMS: u32 = 32;
/// The maximum number of streams of a TCP connection for which yamux can guarantee the minimum
/// window.
const YAMUX_STREAMS: usize = 4_096;
/// With less, two dozen transfers at once would count as stalled.
const MIN_CAP_BYTES_PER_S: u64 = 100_000;
const MAX_QUEUE: usize = 1 << 20;
const MAX_GOSSIP_BYTES: usize = 1 << 30;
/// Each relayed connection is a stream, and QUIC allocates an entry for every allowed stream.
const MAX_RELAYED_PER_MEMBER: usize = 1 << 16;
/// Libp2p-kad panics if the pause between announcements is over before it first reads the timer.
const MIN_AGAIN_MS: u64 = 1_000;

/// Parses a multiaddr.
pub(crate) fn multiaddr(text: &str) -> Result<Multiaddr, Error> {
    text.parse().map_err(|e: libp2p::multiaddr::Error| Error::Address {
        address: text.to_string(),
        reason: e.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_valid_and_parsed_back_from_their_text() {
        let config = Config::default();
        assert_eq!(config.check(), Ok(()));
        let text = serde_json::to_string(&config).expect("settings have a text");
        assert_eq!(serde_json::from_str::<Config>(&text).expect("the same settings"), config);
    }

    #[test]
    fn an_unknown_field_is_refused() {
        assert!(serde_json::from_str::<Config>(r#"{"lissen": []}"#).is_err());
    }

    #[test]
    fn a_setting_out_of_range_is_named() {
        let wrong = Config { quic_keep_alive_ms: 3_000, ..Config::default() };
        assert!(matches!(wrong.check(), Err(Error::Config { field: "quic_keep_alive_ms", .. })));
        let wrong = Config { accept_queue: 0, ..Config::default() };
        assert!(matches!(wrong.check(), Err(Error::Config { field: "accept_queue", .. })));
        let wrong = Config { listen: vec!["0.0.0.0:80".into()], ..Config::default() };
        assert!(matches!(wrong.check(), Err(Error::Address { .. })));
        // Yamux would panic.
        let wrong = Config { yamux_max_streams: 4_097, ..Config::default() };
        assert!(matches!(wrong.check(), Err(Error::Config { field: "yamux_max_streams", .. })));
        let wrong = Config { max_streams_per_peer: 2_033, ..Config::default() };
        assert!(matches!(wrong.check(), Err(Error::Config { field: "max_streams_per_peer", .. })));
        let max =
            Config { max_streams_per_peer: 2_032, yamux_max_streams: 4_096, ..Config::default() };
        assert_eq!(max.check(), Ok(()));
    }
}
