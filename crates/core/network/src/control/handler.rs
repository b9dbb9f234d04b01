//! Reads and writes the control messages of one connection.

use super::{Message, Received, message::MAX_FRAME_BYTES};
use crate::rate_limiter::RateLimiter;
use futures::{
    FutureExt, StreamExt,
    future::BoxFuture,
    stream::{self, BoxStream},
};
use identity::canonical;
use libp2p::{
    Stream, StreamProtocol,
    core::upgrade::{ReadyUpgrade, SelectUpgrade},
    swarm::{
        ConnectionHandler, ConnectionHandlerEvent, SubstreamProtocol, handler::ConnectionEvent,
    },
};
use protocol::port::{Offence, read_frame, write_frame};
use std::{
    convert::Infallible,
    io,
    pin::pin,
    task::{Context, Poll, ready},
    time::{Duration, Instant},
};
use tokio::{sync::mpsc, time::timeout};

/// Messages that this node reads from one connection: each second, and at once.
const MESSAGES_PER_S: u32 = 100;
const MESSAGE_BURST: u32 = 256;
/// Only a fallback: the driver ends a connection whose greeting is late.
const OPEN_TIMEOUT: Duration = Duration::from_secs(60);
/// Unread streams can fill the window of a QUIC connection, which blocks pings too. An empty stream
/// needs no window, so this node opens one at this interval while a message is blocked.
const EMPTY_STREAM_PAUSE: Duration = Duration::from_millis(400);
/// The negotiation of that stream is blocked as well. The peer sees the stream when this time ends it.
const EMPTY_STREAM_TIMEOUT: Duration = Duration::from_millis(200);
/// Enough for 30 seconds. A connection that stays blocked is of no use, and should end.
const MAX_EMPTY_STREAMS: u32 = 75;

type Upgrade = ReadyUpgrade<StreamProtocol>;
type Inbound = SelectUpgrade<Upgrade, Upgrade>;
/// The first message, and the queue of all further ones.
type Outgoing = (Message, mpsc::Receiver<Message>);

/// A failed stream is not replaced: the peer falls silent, which ends the connection.
pub(crate) struct Handler {
    /// It accepts both, and opens the first.
    protocols: [StreamProtocol; 2],
    /// `Some` until the first message, which this node sends when the peer has identified itself.
    /// The handler reads nothing before.
    queued: Option<mpsc::Receiver<Message>>,
    writer: Option<BoxFuture<'static, io::Result<()>>>,
    /// The writer's requests for empty streams.
    blocked: Option<mpsc::Receiver<()>>,
    reader: Option<BoxStream<'static, Received>>,
}

impl Handler {
    pub(super) fn new(protocols: [StreamProtocol; 2], queued: mpsc::Receiver<Message>) -> Self {
        Self { protocols, queued: Some(queued), writer: None, blocked: None, reader: None }
    }

    fn outbound<T>(&self, info: T) -> SubstreamProtocol<Upgrade, T> {
        SubstreamProtocol::new(ReadyUpgrade::new(self.protocols[0].clone()), info)
    }
}

impl ConnectionHandler for Handler {
    type FromBehaviour = Infallible;
    type ToBehaviour = Received;
    type InboundProtocol = Inbound;
    type OutboundProtocol = Upgrade;
    type InboundOpenInfo = ();
    /// `None` for an empty stream.
    type OutboundOpenInfo = Option<Outgoing>;

    fn listen_protocol(&self) -> SubstreamProtocol<Inbound> {
        let [first, second] = self.protocols.clone().map(ReadyUpgrade::new);
        SubstreamProtocol::new(SelectUpgrade::new(first, second), ()).with_timeout(OPEN_TIMEOUT)
    }

    fn poll(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<ConnectionHandlerEvent<Upgrade, Option<Outgoing>, Received>> {
        if let Some(queued) = &mut self.queued
            && let Some(outgoing) = ready!(queued.poll_recv(cx)).zip(self.queued.take())
        {
            let protocol = self.outbound(Some(outgoing)).with_timeout(OPEN_TIMEOUT);
            return Poll::Ready(ConnectionHandlerEvent::OutboundSubstreamRequest { protocol });
        }
        if let Some(writer) = &mut self.writer
            && let Poll::Ready(end) = writer.poll_unpin(cx)
        {
            tracing::debug!(?end, "a control stream ended");
            self.writer = None;
        }
        if let Some(blocked) = &mut self.blocked
            && blocked.poll_recv(cx) == Poll::Ready(Some(()))
        {
            let protocol = self.outbound(None).with_timeout(EMPTY_STREAM_TIMEOUT);
            return Poll::Ready(ConnectionHandlerEvent::OutboundSubstreamRequest { protocol });
        }
        match self.reader.as_mut().map(|reader| reader.poll_next_unpin(cx)) {
            Some(Poll::Ready(Some(it))) => Poll::Ready(ConnectionHandlerEvent::NotifyBehaviour(it)),
            _ => Poll::Pending,
        }
    }

    fn on_behaviour_event(&mut self, event: Infallible) {
        match event {}
    }

    fn on_connection_event(
        &mut self,
        event: ConnectionEvent<'_, Inbound, Upgrade, (), Option<Outgoing>>,
    ) {
        match event {
            ConnectionEvent::FullyNegotiatedInbound(opened) if self.reader.is_none() => {
                self.reader = Some(read(opened.protocol.into_inner()));
            }
            ConnectionEvent::FullyNegotiatedOutbound(opened) => {
                let Some(outgoing) = opened.info else { return };
                let (sender, receiver) = mpsc::channel(1);
                self.blocked = Some(receiver);
                self.writer = Some(write(opened.protocol, outgoing, sender).boxed());
            }
            ConnectionEvent::DialUpgradeError(failed) if failed.info.is_some() => {
                tracing::debug!(error = ?failed.error, "a control stream did not open");
            }
            _ => {}
        }
    }
}

async fn write(
    mut stream: Stream,
    (first, mut queued): Outgoing,
    blocked: mpsc::Sender<()>,
) -> io::Result<()> {
    write_one(&mut stream, &first, &blocked).await?;
    while let Some(message) = queued.recv().await {
        write_one(&mut stream, &message, &blocked).await?;
    }
    Ok(())
}

async fn write_one(
    stream: &mut Stream,
    message: &Message,
    blocked: &mpsc::Sender<()>,
) -> io::Result<()> {
    let frame = canonical::encode(message);
    let mut writing = pin!(write_frame(stream, &frame));
    for _ in 0..MAX_EMPTY_STREAMS {
        if let Ok(written) = timeout(EMPTY_STREAM_PAUSE, &mut writing).await {
            return written;
        }
        blocked.send(()).await.map_err(io::Error::other)?;
    }
    writing.await
}

fn read(stream: Stream) -> BoxStream<'static, Received> {
    let rate = RateLimiter::new(MESSAGES_PER_S, MESSAGE_BURST, Instant::now());
    let messages = stream::unfold((stream, rate), |(mut stream, mut rate)| async move {
        if rate.ready() > Instant::now() {
            tokio::time::sleep_until(rate.ready().into()).await;
        }
        let received = match read_frame(&mut stream, MAX_FRAME_BYTES).await {
            Ok(frame) => canonical::decode(&frame?, MAX_FRAME_BYTES).or(Err(Offence::Malformed)),
            Err(error) if error.kind() == io::ErrorKind::InvalidData => Err(Offence::Oversized),
            Err(error) => {
                tracing::debug!(%error, "the control stream of a peer broke");
                return None;
            }
        };
        rate.take(Instant::now());
        Some((received, (stream, rate)))
    });
    messages.fuse().boxed()
}
