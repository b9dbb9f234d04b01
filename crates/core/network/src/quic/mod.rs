//! Libp2p's QUIC, directly on quinn. The transport that comes with libp2p offers no choice of
//! congestion control, send window or socket buffers (decision 80).

mod congestion;
mod listener;
mod muxer;

use crate::{Config, address, config::OWN_STREAMS, transport::Muxed};
use futures::{FutureExt, future::BoxFuture};
use libp2p::{
    Multiaddr, Transport,
    core::transport::{DialOpts, ListenerId, PortUse, TransportError, TransportEvent},
    identity::Keypair,
    multiaddr::Protocol,
};
use listener::Listener;
use quinn::{
    ClientConfig, Endpoint, EndpointConfig, ServerConfig, TransportConfig, VarInt,
    crypto::rustls::{QuicClientConfig, QuicServerConfig},
};
use socket2::{Domain, Socket, Type};
use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};

/// QUIC has the same timers for all connections, so they are only a fallback for
/// [`crate::liveness`]. An older node negotiates its shorter timeout, and sends the keep-alives.
const IDLE_FACTOR: u32 = 10;
/// Until the round trip is measured, a lost packet is repeated after three times this.
const INITIAL_ROUND_TRIP: Duration = Duration::from_millis(100);
/// The system may grant less. Its usual 200 KiB last two milliseconds on a gigabit link.
const SOCKET_BUFFER_BYTES: usize = 4 << 20;

type Handshake = BoxFuture<'static, io::Result<Muxed>>;
type Event = TransportEvent<Handshake, io::Error>;

pub(crate) struct Quic {
    client: ClientConfig,
    server: ServerConfig,
    dial_timeout: Duration,
    accept_timeout: Duration,
    listeners: Vec<Listener>,
    /// For IPv4 and for IPv6, if no listener fits.
    dialers: [Option<Endpoint>; 2],
    /// Removed listeners that the swarm has not heard of yet.
    closed: Vec<ListenerId>,
    waker: Waker,
}

impl Quic {
    pub(crate) fn new(config: &Config, key: &Keypair) -> Result<Self, Box<dyn std::error::Error>> {
        let settings = Arc::new(connection_settings(config));
        let tls = QuicClientConfig::try_from(libp2p_tls::make_client_config(key, None)?)?;
        let mut client = ClientConfig::new(Arc::new(tls));
        client.transport_config(settings.clone());
        let tls = QuicServerConfig::try_from(libp2p_tls::make_server_config(key)?)?;
        let mut server = ServerConfig::with_crypto(Arc::new(tls));
        // Libp2p expects a connection to keep its address.
        server.transport_config(settings).migration(false);
        // Clients file such tokens by IP address, and quinn warns when they return out of order.
        server.validation_token.sent(0);
        Ok(Self {
            client,
            server,
            dial_timeout: config.dial_timeout(),
            accept_timeout: config.open_timeout().max(config.dial_timeout()),
            listeners: Vec::new(),
            dialers: [None, None],
            closed: Vec::new(),
            waker: Waker::noop().clone(),
        })
    }

    fn bind(&self, at: SocketAddr, server: Option<ServerConfig>) -> io::Result<Endpoint> {
        let socket = Socket::new(Domain::for_address(at), Type::DGRAM, None)?;
        if at.is_ipv6() {
            socket.set_only_v6(true)?;
        }
        let enlarged = socket.set_recv_buffer_size(SOCKET_BUFFER_BYTES);
        if let Err(error) = enlarged.and(socket.set_send_buffer_size(SOCKET_BUFFER_BYTES)) {
            tracing::debug!(%error, "a UDP socket keeps its small buffers");
        }
        socket.bind(&at.into())?;
        let mut config = EndpointConfig::default();
        config.supported_versions(vec![1]);
        Endpoint::new(config, server, socket.into(), Arc::new(quinn::TokioRuntime))
    }

    /// A dial from a listener's port opens that port in the routers on the way.
    fn endpoint_towards(&mut self, peer: IpAddr, port_use: PortUse) -> io::Result<Endpoint> {
        let any_port = match peer {
            IpAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
            IpAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
        };
        if port_use == PortUse::New {
            return self.bind(any_port, None);
        }
        let family = usize::from(peer.is_ipv6());
        let listening = self.listeners.iter().find_map(|listener| listener.endpoint_towards(peer));
        if let Some(endpoint) = listening.or(self.dialers[family].as_ref()) {
            return Ok(endpoint.clone());
        }
        let endpoint = self.bind(any_port, None)?;
        Ok(self.dialers[family].insert(endpoint).clone())
    }
}

impl Transport for Quic {
    type Output = Muxed;
    type Error = io::Error;
    type ListenerUpgrade = Handshake;
    type Dial = Handshake;

    fn listen_on(
        &mut self,
        id: ListenerId,
        at: Multiaddr,
    ) -> Result<(), TransportError<io::Error>> {
        let endpoint = self.bind(socket_address(at)?, Some(self.server.clone()));
        let listener = endpoint.and_then(|endpoint| Listener::new(id, endpoint));
        self.listeners.push(listener.map_err(TransportError::Other)?);
        self.waker.wake_by_ref();
        Ok(())
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        let Some(index) = self.listeners.iter().position(|listener| listener.id == id) else {
            return false;
        };
        self.listeners.remove(index).close();
        self.closed.push(id);
        self.waker.wake_by_ref();
        true
    }

    /// To punch a hole both sides dial, so the role in `options` does not matter.
    fn dial(
        &mut self,
        to: Multiaddr,
        options: DialOpts,
    ) -> Result<Handshake, TransportError<io::Error>> {
        let to = socket_address(to)?;
        let endpoint = self.endpoint_towards(to.ip(), options.port_use);
        let client = self.client.clone();
        let timeout = self.dial_timeout;
        let connect = async move {
            // A certificate names a key, not a host. With an IP address TLS sends no server name.
            let connecting = endpoint?.connect_with(client, to, &to.ip().to_string());
            muxer::handshake(connecting.map_err(io::Error::other)?, timeout).await
        };
        Ok(connect.boxed())
    }

    fn poll(mut self: std::pin::Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Event> {
        if let Some(listener_id) = self.closed.pop() {
            return Poll::Ready(Event::ListenerClosed { listener_id, reason: Ok(()) });
        }
        self.waker.clone_from(cx.waker());
        let timeout = self.accept_timeout;
        for index in 0..self.listeners.len() {
            if let Poll::Ready(event) = self.listeners[index].poll(cx, timeout) {
                if matches!(event, Event::ListenerClosed { .. }) {
                    self.listeners.remove(index);
                }
                return Poll::Ready(event);
            }
        }
        Poll::Pending
    }
}

fn connection_settings(config: &Config) -> TransportConfig {
    let streams =
        config.max_streams_per_peer + OWN_STREAMS + config.relay.max_connections_per_member;
    // A peer sends a whole window at once, however slowly this node reads it.
    let stream_window_bytes = match u32::try_from(config.max_download_bytes_per_second / 2) {
        Ok(half_second_bytes @ 1..) => config.quic_stream_window_bytes.min(half_second_bytes),
        _ => config.quic_stream_window_bytes,
    };
    let idle_ms = config.quic_idle_ms.saturating_mul(IDLE_FACTOR);
    let mut settings = TransportConfig::default();
    settings
        .congestion_controller_factory(Arc::new(congestion::Factory))
        .max_idle_timeout(Some(VarInt::from(idle_ms).into()))
        .keep_alive_interval(Some(Duration::from_millis(idle_ms.into()) * 2 / 3))
        .initial_rtt(INITIAL_ROUND_TRIP)
        .max_concurrent_bidi_streams(streams.into())
        .stream_receive_window(stream_window_bytes.into())
        .receive_window(config.quic_connection_window_bytes.into())
        // Streams take turns packet by packet, unless large transfers have filled this window.
        .send_window(u64::from(config.quic_connection_window_bytes / 2).max(1))
        // Libp2p uses none of these.
        .max_concurrent_uni_streams(VarInt::from_u32(0))
        .datagram_receive_buffer_size(None)
        .allow_spin(false);
    settings
}

fn socket_address(address: Multiaddr) -> Result<SocketAddr, TransportError<io::Error>> {
    let mut rest = address.iter().skip(2);
    let is_quic =
        rest.next() == Some(Protocol::QuicV1) && rest.all(|part| matches!(part, Protocol::P2p(_)));
    match address::socket(&address) {
        Some((ip, port, true)) if is_quic => Ok((ip, port).into()),
        _ => Err(TransportError::MultiaddrNotSupported(address)),
    }
}
