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
    core::upgrade::ReadyUpgrade,
    swarm::{
        ConnectionHandler, ConnectionHandlerEvent, SubstreamProtocol, handler::ConnectionEvent,
    },
};
use protocol::port::{Offence, read_frame, write_frame};
use std::{
    convert::Infallible,
    io,
    task::{Context, Poll, ready},
    time::Instant,
};
use tokio::sync::mpsc;

/// Messages that this node reads from one connection: each second, and at once.
const MESSAGES_PER_S: u32 = 100;
const MESSAGE_BURST: u32 = 256;

type Upgrade = ReadyUpgrade<StreamProtocol>;
/// The first message, and the queue of all further ones.
type Outgoing = (Message, mpsc::Receiver<Message>);

/// A failed stream is not replaced: the peer falls silent, which ends the connection.
pub(crate) struct Handler {
    protocol: StreamProtocol,
    /// `Some` until the first message, which this node sends when the peer has identified itself.
    /// The handler reads nothing before.
    queued: Option<mpsc::Receiver<Message>>,
    writer: Option<BoxFuture<'static, io::Result<()>>>,
    reader: Option<BoxStream<'static, Received>>,
}

impl Handler {
    pub(super) fn new(protocol: StreamProtocol, queued: mpsc::Receiver<Message>) -> Self {
        Self { protocol, queued: Some(queued), writer: None, reader: None }
    }
}

impl ConnectionHandler for Handler {
    type FromBehaviour = Infallible;
    type ToBehaviour = Received;
    type InboundProtocol = Upgrade;
    type OutboundProtocol = Upgrade;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = Outgoing;

    fn listen_protocol(&self) -> SubstreamProtocol<Upgrade> {
        SubstreamProtocol::new(ReadyUpgrade::new(self.protocol.clone()), ())
    }

    fn poll(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<ConnectionHandlerEvent<Upgrade, Outgoing, Received>> {
        if let Some(queued) = &mut self.queued
            && let Some(outgoing) = ready!(queued.poll_recv(cx)).zip(self.queued.take())
        {
            let protocol = self.listen_protocol().map_info(|()| outgoing);
            return Poll::Ready(ConnectionHandlerEvent::OutboundSubstreamRequest { protocol });
        }
        if let Some(writer) = &mut self.writer
            && let Poll::Ready(end) = writer.poll_unpin(cx)
        {
            tracing::debug!(?end, "a control stream ended");
            self.writer = None;
        }
        match self.reader.as_mut().map(|reader| reader.poll_next_unpin(cx)) {
            Some(Poll::Ready(Some(it))) => Poll::Ready(ConnectionHandlerEvent::NotifyBehaviour(it)),
            _ => Poll::Pending,
        }
    }

    fn on_behaviour_event(&mut self, event: Infallible) {
        match event {}
    }

    fn on_connection_event(&mut self, event: ConnectionEvent<'_, Upgrade, Upgrade, (), Outgoing>) {
        match event {
            ConnectionEvent::FullyNegotiatedInbound(opened) if self.reader.is_none() => {
                self.reader = Some(read(opened.protocol));
            }
            ConnectionEvent::FullyNegotiatedOutbound(opened) => {
                self.writer = Some(write(opened.protocol, opened.info).boxed());
            }
            ConnectionEvent::DialUpgradeError(failed) => {
                tracing::debug!(error = ?failed.error, "a control stream did not open");
            }
            _ => {}
        }
    }
}

async fn write(mut stream: Stream, (first, mut queued): Outgoing) -> io::Result<()> {
    write_frame(&mut stream, &canonical::encode(&first)).await?;
    while let Some(message) = queued.recv().await {
        write_frame(&mut stream, &canonical::encode(&message)).await?;
    }
    Ok(())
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
