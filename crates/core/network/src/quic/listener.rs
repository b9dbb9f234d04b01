//! Accepts QUIC connections on one socket, and reports the addresses that it has.

use super::{Event, muxer};
use futures::{
    FutureExt, StreamExt,
    stream::{self, BoxStream},
};
use if_watch::{IfEvent, tokio::IfWatcher};
use libp2p::{Multiaddr, core::transport::ListenerId, multiaddr::Protocol};
use quinn::{Endpoint, Incoming, VarInt};
use std::{
    io,
    net::{IpAddr, SocketAddr},
    task::{Context, Poll, ready},
    time::Duration,
};

pub(super) struct Listener {
    pub(super) id: ListenerId,
    at: SocketAddr,
    endpoint: Endpoint,
    addresses: BoxStream<'static, io::Result<IfEvent>>,
    incoming: BoxStream<'static, Incoming>,
}

impl Listener {
    pub(super) fn new(id: ListenerId, endpoint: Endpoint) -> io::Result<Self> {
        let at = endpoint.local_addr()?;
        let addresses = match at.ip().is_unspecified() {
            true => IfWatcher::new()?.boxed(),
            false => stream::iter([Ok(IfEvent::Up(at.ip().into()))]).boxed(),
        };
        let accept = |endpoint: Endpoint| async { Some((endpoint.accept().await?, endpoint)) };
        let incoming = stream::unfold(endpoint.clone(), accept).boxed();
        Ok(Self { id, at, endpoint, addresses, incoming })
    }

    /// `None` if packets from this socket cannot reach `peer`.
    pub(super) fn endpoint_towards(&self, peer: IpAddr) -> Option<&Endpoint> {
        let own = self.at.ip();
        let reaches = own.is_unspecified() || own.is_loopback() == peer.is_loopback();
        (own.is_ipv4() == peer.is_ipv4() && reaches).then_some(&self.endpoint)
    }

    /// Also ends the connections on this socket.
    pub(super) fn close(self) {
        self.endpoint.close(VarInt::from_u32(0), b"");
    }

    pub(super) fn poll(&mut self, cx: &mut Context<'_>, timeout: Duration) -> Poll<Event> {
        let listener_id = self.id;
        while let Poll::Ready(Some(change)) = self.addresses.poll_next_unpin(cx) {
            let ip = match change {
                Ok(IfEvent::Up(network) | IfEvent::Down(network)) => network.addr(),
                Err(error) => return Poll::Ready(Event::ListenerError { listener_id, error }),
            };
            if ip.is_ipv4() == self.at.is_ipv4() {
                let listen_addr = multiaddr((ip, self.at.port()).into());
                return Poll::Ready(match change {
                    Ok(IfEvent::Up(_)) => Event::NewAddress { listener_id, listen_addr },
                    _ => Event::AddressExpired { listener_id, listen_addr },
                });
            }
        }
        let Some(incoming) = ready!(self.incoming.poll_next_unpin(cx)) else {
            let reason = Err(io::Error::other("the socket has failed"));
            return Poll::Ready(Event::ListenerClosed { listener_id, reason });
        };
        Poll::Ready(Event::Incoming {
            listener_id,
            local_addr: multiaddr(self.at),
            send_back_addr: multiaddr(incoming.remote_address()),
            // A connection that the swarm refuses costs no handshake.
            upgrade: async move { muxer::handshake(incoming.accept()?, timeout).await }.boxed(),
        })
    }
}

fn multiaddr(socket: SocketAddr) -> Multiaddr {
    [socket.ip().into(), Protocol::Udp(socket.port()), Protocol::QuicV1].into_iter().collect()
}
