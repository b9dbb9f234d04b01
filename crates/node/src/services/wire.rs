//! Carries requests to hosts, and the bytes of connections.

use super::Services;
use crate::stream_permits::{StreamLimits, StreamPermits};
use anyhow::{Context, bail};
use identity::{PublicKey, canonical};
use protocol::{
    port::{Incoming, Protocol, Stream, StreamError, read_frame, write_frame},
    printable,
    service::message::{HostReply, HostRequest, MESSAGE_BYTES},
};
use std::time::Duration;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
    task::JoinSet,
};
use tokio_util::compat::{FuturesAsyncReadCompatExt, TokioAsyncReadCompatExt};

const SERVICE: Protocol = Protocol("/polity/service/1");
/// Connections to services leave half of the streams with a peer to the rest of the node.
const STREAM_LIMITS: StreamLimits = StreamLimits { streams: 4_096, strangers: 0, per_peer: 256 };
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// Open connections at one address. Further ones wait.
pub(super) const CONNECTIONS: usize = 200;

/// A reply, with the connection if it is [`HostReply::Connected`].
pub(super) type Answer = (HostReply, Option<Stream>);

impl Services {
    /// # Errors
    /// Also if the host refuses.
    pub(super) async fn ask(
        &self,
        node: PublicKey,
        request: HostRequest,
    ) -> anyhow::Result<Answer> {
        if node == self.me() {
            return self.answer(node, request).await;
        }
        let mut stream = self.home().streams.open(node, SERVICE).await?;
        write_frame(&mut stream, &canonical::encode(&request)).await?;
        let reply =
            read_frame(&mut stream, MESSAGE_BYTES).await?.context("the node closed the stream")?;
        match canonical::parse(&reply, MESSAGE_BYTES)? {
            HostReply::Refused(reason) => bail!("{}", printable(&reason, 300)),
            HostReply::Connected => Ok((HostReply::Connected, Some(stream))),
            reply => Ok((reply, None)),
        }
    }

    /// Sends a request for a connection, and returns that.
    pub(super) async fn open(
        &self,
        node: PublicKey,
        request: HostRequest,
    ) -> anyhow::Result<Stream> {
        let answer = tokio::time::timeout(REQUEST_TIMEOUT, self.ask(node, request)).await;
        answer.context("the node did not answer in time")??.1.context("the node broke the protocol")
    }

    pub(super) fn serve(self) -> Result<impl Future<Output = anyhow::Result<()>>, StreamError> {
        let (streams, is_admitted) = (self.home().streams.clone(), self.home().chain.is_admitted());
        let (incoming, permits) =
            (streams.accept(SERVICE)?, StreamPermits::new(streams, is_admitted, STREAM_LIMITS));
        let handle = move |Incoming { peer, stream }, permit| {
            let services = self.clone();
            async move {
                if let Err(error) = services.serve_stream(peer, stream).await {
                    tracing::debug!(?peer, %error, "a request about a service ended early");
                }
                drop(permit);
            }
        };
        Ok(async move {
            permits.serve(incoming, |next| next.peer, handle).await;
            Ok(())
        })
    }

    async fn serve_stream(&self, peer: PublicKey, mut stream: Stream) -> anyhow::Result<()> {
        let request =
            tokio::time::timeout(REQUEST_TIMEOUT, read_frame(&mut stream, MESSAGE_BYTES)).await??;
        let request = canonical::parse(&request.context("it sent nothing")?, MESSAGE_BYTES)?;
        let answer = self.answer(peer, request).await;
        let (reply, connection) =
            answer.unwrap_or_else(|error| (HostReply::Refused(format!("{error:#}")), None));
        write_frame(&mut stream, &canonical::encode(&reply)).await?;
        match connection {
            Some(connection) => carry(stream, connection).await,
            None => Ok(futures::AsyncWriteExt::close(&mut stream).await?),
        }
    }
}

pub(super) fn as_stream(io: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> Stream {
    Box::new(io.compat())
}

/// Copies bytes both ways until both sides have ended.
pub(super) async fn carry(one: Stream, other: Stream) -> anyhow::Result<()> {
    tokio::io::copy_bidirectional(&mut one.compat(), &mut other.compat()).await?;
    Ok(())
}

/// Serves each connection in a task of its own, until this is dropped.
pub(super) async fn accept_all<F>(listener: TcpListener, serve: impl Fn(TcpStream) -> F)
where
    F: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    let mut open = JoinSet::new();
    loop {
        let ended = tokio::select! {
            accepted = listener.accept(), if open.len() < CONNECTIONS => {
                accepted.and_then(|(stream, _)| stream.set_nodelay(true).map(|()| drop(open.spawn(serve(stream))))).map_err(|error| (error.into(), true))
            }
            Some(ended) = open.join_next() => super::joined(ended).unwrap_or(Ok(())).map_err(|error| (error, false)),
        };
        if let Err((error, must_pause)) = ended {
            tracing::debug!(%error, "a connection of a service ended early");
            // The process may have run out of file descriptors.
            if must_pause {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
    }
}
