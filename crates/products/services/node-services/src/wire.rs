//! Carries requests to hosts, and the bytes of connections.

use crate::{Services, propagate_panic};
use anyhow::{Context, bail};
use concurrency::{StreamLimits, lock};
use identity::{PublicKey, canonical};
use protocol::{
    port::{Incoming, Protocol, Stream, StreamError, read_frame, write_frame},
    printable,
    service::message::{HostReply, HostRequest, MESSAGE_BYTES},
};
use socket2::{SockRef, TcpKeepalive};
use std::{
    collections::BTreeMap,
    io,
    pin::{Pin, pin},
    sync::{Arc, Mutex, Weak},
    task::{self, Poll},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
    sync::{OwnedSemaphorePermit, Semaphore},
    task::JoinSet,
};
use tokio_util::compat::{FuturesAsyncReadCompatExt, TokioAsyncReadCompatExt};

/// Connections have a protocol of their own, so that they keep no poll from renewing a lease.
pub(crate) const CONTROL: Protocol = Protocol("/polity/service/1");
pub(crate) const CONNECTION: Protocol = Protocol("/polity/service-connection/1");
/// For [`HostRequest::ConnectPublished`]. An older host declines this protocol, which shows that it needs
/// a plain `Connect`.
pub(crate) const PUBLISHED: Protocol = Protocol("/polity/service-published/1");
/// Callers decide how many streams a node opens, so one peer may use all of them. The network has a
/// limit for each peer.
pub(crate) const STREAM_LIMITS: StreamLimits =
    StreamLimits { streams: 4_096, strangers: 0, per_peer: usize::MAX };
/// Connections to services leave half of the streams with a peer to the rest of the node.
pub(crate) const CONNECTIONS_PER_PEER: usize = 256;
/// Requests for logs and copies to one peer. Further ones wait.
const REQUESTS_PER_PEER: usize = 32;
/// After this silence the kernel begins to ask whether a caller is still there.
const KEEPALIVE: Duration = Duration::from_secs(60);
/// How long one direction of a connection stays open after the server has ended, or a write to it has failed.
pub(crate) const LINGER: Duration = Duration::from_secs(5);
const COPY_BYTES: usize = 32 << 10;
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// Open connections at one address. Further ones wait.
pub(crate) const CONNECTIONS: usize = 200;

/// A reply, with the connection if it is [`HostReply::Connected`].
pub(crate) type Answer = (HostReply, Option<Stream>);

/// The permits for streams to each peer, by their number.
#[derive(Default)]
pub(crate) struct OutgoingStreams(Mutex<BTreeMap<(PublicKey, usize), Weak<Semaphore>>>);

/// A connection that holds a permit, or the task behind it, until it is dropped.
struct Counted {
    stream: Stream,
    _guard: Box<dyn Send>,
}

pub(crate) fn counted(stream: Stream, guard: impl Send + 'static) -> Stream {
    Box::new(Counted { stream, _guard: Box::new(guard) })
}

impl OutgoingStreams {
    pub(crate) async fn permit(
        &self,
        peer: PublicKey,
        limit: usize,
    ) -> anyhow::Result<OwnedSemaphorePermit> {
        let permits = {
            let mut all = lock(&self.0);
            all.retain(|_, permits| permits.strong_count() > 0);
            let known = all.get(&(peer, limit)).and_then(Weak::upgrade);
            let permits = known.unwrap_or_else(|| Arc::new(Semaphore::new(limit)));
            all.insert((peer, limit), Arc::downgrade(&permits));
            permits
        };
        Ok(permits.acquire_owned().await?)
    }
}

impl futures::AsyncRead for Counted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut task::Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl futures::AsyncWrite for Counted {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut task::Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(
        mut self: Pin<&mut Self>,
        context: &mut task::Context<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_close(
        mut self: Pin<&mut Self>,
        context: &mut task::Context<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_close(context)
    }
}

impl Services {
    /// # Errors
    /// Also if the host refuses.
    pub(crate) async fn ask(
        &self,
        node: PublicKey,
        request: HostRequest,
    ) -> anyhow::Result<Answer> {
        if node == self.me() {
            return self.answer(node, request).await;
        }
        let permit = |limit| self.outgoing.permit(node, limit);
        let (protocol, held) = match request {
            HostRequest::Poll(_) | HostRequest::Hold(_) => (CONTROL, None),
            HostRequest::Connect { .. } => (CONNECTION, Some(permit(CONNECTIONS_PER_PEER).await?)),
            HostRequest::ConnectPublished { .. } => {
                (PUBLISHED, Some(permit(CONNECTIONS_PER_PEER).await?))
            }
            HostRequest::Log { .. } | HostRequest::Keep(_) => {
                (CONTROL, Some(permit(REQUESTS_PER_PEER).await?))
            }
        };
        let mut stream = self.home().streams.open(node, protocol).await?;
        write_frame(&mut stream, &canonical::encode(&request)).await?;
        let reply =
            read_frame(&mut stream, MESSAGE_BYTES).await?.context("the node closed the stream")?;
        match canonical::parse(&reply, MESSAGE_BYTES)? {
            HostReply::Refused(reason) => bail!("{}", printable(&reason, 300)),
            HostReply::Connected => Ok((HostReply::Connected, Some(counted(stream, held)))),
            reply => Ok((reply, None)),
        }
    }

    /// Sends a request for a connection, and returns that.
    pub(crate) async fn open(
        &self,
        node: PublicKey,
        request: HostRequest,
    ) -> anyhow::Result<Stream> {
        let answer = tokio::time::timeout(REQUEST_TIMEOUT, self.ask(node, request)).await;
        answer.context("the node did not answer in time")??.1.context("the node broke the protocol")
    }

    pub(crate) fn serve(
        self,
        protocol: Protocol,
    ) -> Result<impl Future<Output = anyhow::Result<()>>, StreamError> {
        let (chain, streams) = (self.home().chain.clone(), self.home().streams.clone());
        chain.serve_peers(streams, protocol, STREAM_LIMITS, move |Incoming { peer, stream }| {
            let services = self.clone();
            async move { services.serve_stream(peer, stream).await }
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

pub(crate) fn as_stream(io: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> Stream {
    Box::new(io.compat())
}

/// Copies bytes both ways until the server has ended, and the caller has, or has had its time for that.
pub(crate) async fn carry(caller: Stream, server: Stream) -> anyhow::Result<()> {
    let (from_caller, to_caller) = tokio::io::split(caller.compat());
    let (from_server, to_server) = tokio::io::split(server.compat());
    let mut request = pin!(copy_and_close(from_caller, to_server));
    let mut response = pin!(copy_and_close(from_server, to_caller));
    tokio::select! {
        // A server can answer although it does not read the whole request.
        sent = &mut request => match sent {
            Ok(()) => response.await?,
            Err(error) => tokio::time::timeout(LINGER, response).await.unwrap_or(Err(error))?,
        },
        answered = &mut response => {
            answered?;
            tokio::time::timeout(LINGER, request).await??;
        }
    }
    Ok(())
}

async fn copy_and_close(
    from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    tokio::io::copy_buf(&mut BufReader::with_capacity(COPY_BYTES, from), &mut to).await?;
    to.shutdown().await
}

/// Serves each connection in a task of its own, until this is dropped.
pub(crate) async fn accept_all<F>(listener: TcpListener, serve: impl Fn(TcpStream) -> F)
where
    F: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    let mut open = JoinSet::new();
    loop {
        tokio::select! {
            accepted = accept(&listener), if open.len() < CONNECTIONS => match accepted {
                Ok(stream) => drop(open.spawn(serve(stream))),
                Err(error) => {
                    tracing::debug!(%error, "a connection to a service was not accepted");
                    // The process may have run out of file descriptors.
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
            },
            Some(ended) = open.join_next() => if let Some(Err(error)) = propagate_panic(ended) {
                tracing::debug!(%error, "a connection of a service ended early");
            },
        }
    }
}

async fn accept(listener: &TcpListener) -> io::Result<TcpStream> {
    let (stream, _) = listener.accept().await?;
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE / 6);
    SockRef::from(&stream).set_tcp_keepalive(&keepalive)?;
    stream.set_nodelay(true).map(|()| stream)
}
