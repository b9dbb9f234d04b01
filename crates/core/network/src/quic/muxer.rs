//! Presents a QUIC connection and its streams to libp2p.

use crate::transport::Muxed;
use futures::{
    StreamExt,
    io::{AsyncRead, AsyncWrite},
    stream::{self, BoxStream},
};
use libp2p::{
    PeerId,
    core::muxing::{StreamMuxer, StreamMuxerBox, StreamMuxerEvent},
};
use quinn::{
    Connecting, Connection, ConnectionError, RecvStream, SendStream, VarInt,
    rustls::pki_types::CertificateDer,
};
use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

type NewStreams = BoxStream<'static, Result<(SendStream, RecvStream), ConnectionError>>;

struct Muxer {
    connection: Connection,
    inbound: NewStreams,
    outbound: NewStreams,
}

struct Duplex(SendStream, RecvStream);

pub(super) async fn handshake(connecting: Connecting, timeout: Duration) -> io::Result<Muxed> {
    let timed_out = |_| io::Error::new(io::ErrorKind::TimedOut, "the handshake timed out");
    let connection = tokio::time::timeout(timeout, connecting).await.map_err(timed_out)??;
    let peer = peer_of(&connection).ok_or_else(|| io::Error::other("the peer sent no key"))?;
    let handles = stream::repeat(connection.clone());
    let inbound = handles.clone().then(|handle| async move { handle.accept_bi().await }).boxed();
    let outbound = handles.then(|handle| async move { handle.open_bi().await }).boxed();
    Ok((peer, StreamMuxerBox::new(Muxer { connection, inbound, outbound })))
}

/// TLS has checked that the peer owns its certificate. The swarm compares the key with the one
/// that it dialled.
fn peer_of(connection: &Connection) -> Option<PeerId> {
    let chain = connection.peer_identity()?.downcast::<Vec<CertificateDer<'static>>>().ok()?;
    Some(libp2p_tls::certificate::parse(chain.first()?).ok()?.peer_id())
}

fn poll_stream(streams: &mut NewStreams, cx: &mut Context<'_>) -> Poll<io::Result<Duplex>> {
    let (sender, receiver) = ready!(streams.poll_next_unpin(cx)).expect("it repeats forever")?;
    Poll::Ready(Ok(Duplex(sender, receiver)))
}

impl StreamMuxer for Muxer {
    type Substream = Duplex;
    type Error = io::Error;

    fn poll_inbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<Duplex>> {
        poll_stream(&mut self.inbound, cx)
    }

    fn poll_outbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<Duplex>> {
        poll_stream(&mut self.outbound, cx)
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.connection.close(VarInt::from_u32(0), b"");
        Poll::Ready(Ok(()))
    }

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<StreamMuxerEvent>> {
        Poll::Pending
    }
}

impl AsyncRead for Duplex {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        AsyncRead::poll_read(Pin::new(&mut self.1), cx, buffer)
    }
}

impl AsyncWrite for Duplex {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        AsyncWrite::poll_write(Pin::new(&mut self.0), cx, buffer)
    }

    /// Quinn sends without being asked.
    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.0.finish() {
            // Libp2p may close a stream twice.
            Ok(()) | Err(quinn::ClosedStream { .. }) => Poll::Ready(Ok(())),
        }
    }
}
