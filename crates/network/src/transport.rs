//! The transports: QUIC, and TCP with noise and yamux.

use crate::{
    Config, Error, address, config::OWN_STREAMS, relayed_transport::RelayedTransport,
    traffic::Traffic,
};
use libp2p::{
    Multiaddr, PeerId, Transport,
    core::{
        muxing::StreamMuxerBox,
        transport::{Boxed, timeout::TransportTimeoutError},
        upgrade::Version,
    },
    dns,
    futures::future::Either,
    identity::Keypair,
    noise, quic, relay, tcp, yamux,
};
use std::{
    io,
    net::{TcpListener, UdpSocket},
    time::Duration,
};

/// QUIC has the same timers for all connections, so they are only a fallback for
/// [`crate::liveness`]. An older node negotiates its shorter timeout, and sends the keep-alives.
const QUIC_TIMER_FACTOR: u32 = 10;

type Muxed = (PeerId, StreamMuxerBox);

/// QUIC and TCP, with DNS names.
pub(crate) fn transport(config: &Config, key: &Keypair) -> Result<Boxed<Muxed>, Error> {
    match dns::tokio::Transport::system(by_ip(config, key)?) {
        Ok(transport) => Ok(transport.boxed()),
        Err(error) => {
            tracing::warn!(%error, "this machine has no DNS resolver; only IP addresses work");
            // No fallback to a public resolver, which would learn the names of the peers.
            let servers = dns::ResolverConfig::from_name_servers(Vec::new());
            let options = dns::ResolverOpts::default();
            let inner = by_ip(config, key)?;
            Ok(dns::tokio::Transport::custom(inner, servers, options).boxed())
        }
    }
}

/// Adds connections over relays to the direct ones.
pub(crate) fn with_relays(
    direct: Boxed<Muxed>,
    relays: relay::client::Transport,
    traffic: Traffic,
    config: &Config,
    key: &Keypair,
) -> Result<Boxed<Muxed>, Error> {
    let relayed = relays
        .upgrade(Version::V1Lazy)
        .authenticate(authentication(key)?)
        .multiplex(muxing(config))
        .timeout(config.open_timeout())
        .map(|(peer, muxer), _| (peer, StreamMuxerBox::new(muxer)))
        .boxed();
    let relayed = RelayedTransport::new(relayed, config.max_pending_connections);
    let either = relayed.or_transport(direct).map(move |muxed, endpoint| {
        let (peer, muxer) = muxed.into_inner();
        (peer, traffic.meter((peer, endpoint.is_relayed()), muxer))
    });
    Ok(either.map_err(|error| error.into_inner()).boxed())
}

fn authentication(key: &Keypair) -> Result<noise::Config, Error> {
    noise::Config::new(key).map_err(|e| Error::Start(e.to_string()))
}

fn muxing(config: &Config) -> yamux::Config {
    let mut muxing = yamux::Config::default();
    // The default lets a window grow to 1 MiB. Js-libp2p cannot read larger ones.
    muxing.set_max_num_streams(config.yamux_max_streams);
    muxing
}

fn by_ip(config: &Config, key: &Keypair) -> Result<Boxed<Muxed>, Error> {
    let mut settings = quic::Config::new(key);
    settings.handshake_timeout = config.dial_timeout();
    settings.max_idle_timeout = config.quic_idle_ms.saturating_mul(QUIC_TIMER_FACTOR);
    settings.keep_alive_interval =
        Duration::from_millis(config.quic_keep_alive_ms) * QUIC_TIMER_FACTOR;
    settings.max_concurrent_stream_limit =
        config.max_streams_per_peer + OWN_STREAMS + config.relay.max_connections_per_member;
    settings.max_stream_data = config.quic_stream_window_bytes;
    settings.max_connection_data = config.quic_connection_window_bytes;
    // System errors stay visible inside the errors of the transport, because the kind of the error
    // shows whether a listener has failed.
    let quic = quic::tokio::Transport::new(settings)
        .map(|(peer, muxer), _| (peer, StreamMuxerBox::new(muxer)))
        .map_err(|error| match error {
            quic::Error::Io(error) => error,
            other => io::Error::other(other),
        });

    let tcp = tcp::tokio::Transport::new(tcp::Config::new())
        .upgrade(Version::V1Lazy)
        .authenticate(authentication(key)?)
        .multiplex(muxing(config))
        .timeout(config.dial_timeout())
        .map(|(peer, muxer), _| (peer, StreamMuxerBox::new(muxer)))
        .map_err(|error| match error {
            TransportTimeoutError::Other(error) => {
                error.either(|error| error.either(|io| io, io::Error::other), io::Error::other)
            }
            other => io::Error::other(other),
        });

    let either = quic.or_transport(tcp).map(|muxed, _| match muxed {
        Either::Left(muxed) | Either::Right(muxed) => muxed,
    });
    Ok(either.map_err(|error| error.into_inner()).boxed())
}

/// Checks that a port is free. libp2p listens on TCP with `SO_REUSEPORT`, so a second node on the
/// same port would start without an error and get some of the first one's connections.
pub(crate) fn probe(address: &Multiaddr) -> Result<(), Error> {
    let Some((ip, port, udp)) = address::socket(address) else { return Ok(()) };
    if port == 0 {
        return Ok(());
    }
    let bound = if udp {
        UdpSocket::bind((ip, port)).map(drop)
    } else {
        TcpListener::bind((ip, port)).map(drop)
    };
    bound.map_err(|error| match error.kind() {
        io::ErrorKind::AddrInUse => Error::PortTaken { port, address: address.to_string() },
        _ => Error::Listen { address: address.to_string(), reason: error.to_string() },
    })
}
