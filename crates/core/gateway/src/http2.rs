//! Recognises an HTTP/2 connection by its preface, and serves gRPC on it.

use crate::{access::PeerAddr, grpc::Grpc, server::ConnectionLimits};
use axum::{
    BoxError,
    body::{Body, Bytes, HttpBody},
};
use futures::{FutureExt, stream};
use http_body_util::{BodyExt, StreamBody};
use hyper::{
    Request, body::Incoming, rt::Executor, server::conn::http2::Builder, service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use std::{
    convert::Infallible,
    io,
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf},
    sync::watch,
    time::timeout,
};

/// The first bytes that a client sends (RFC 9113, section 3.4).
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// Calls on one connection; clients queue further ones. RFC 9113 recommends at least 100.
const MAX_STREAMS: u32 = 100;
/// Twice the window of one stream, so that a stalled upload does not stop the other calls.
const CONNECTION_WINDOW_BYTES: u32 = 2 << 20;
/// What waits for the socket, for each call.
const SEND_BUFFER_BYTES: usize = 64 << 10;
/// A quiet stream sends nothing, so only a ping shows that its client's machine is gone. It also
/// keeps the connection in the tables of routers and firewalls.
const PING_INTERVAL: Duration = Duration::from_secs(30);

/// A connection whose first bytes have been read, and are read once more.
pub(crate) struct Peeked<S> {
    start: Vec<u8>,
    stream: S,
}

impl<S: AsyncRead + Unpin> Peeked<S> {
    /// Reads until the bytes are the preface, or differ from it.
    pub(crate) async fn read(mut stream: S) -> io::Result<Self> {
        let (mut start, mut length) = ([0; PREFACE.len()], 0);
        while length < PREFACE.len() && PREFACE.starts_with(&start[..length]) {
            match stream.read(&mut start[length..]).await? {
                0 => break,
                read => length += read,
            }
        }
        Ok(Self { start: start[..length].into(), stream })
    }

    pub(crate) fn is_http2(&self) -> bool {
        self.start == PREFACE
    }
}

/// Answers calls until the client leaves, or has had none with a token under way for a while. Other
/// calls do not count, because anybody can watch the health forever.
pub(crate) async fn serve<S>(stream: S, grpc: Arc<Grpc>, peer: PeerAddr, limits: ConnectionLimits)
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let (count, mut calls) = watch::channel(0);
    let tasks = CallTasks(count.clone());
    let service = service_fn(move |request: Request<Incoming>| {
        let (grpc, count, request) = (grpc.clone(), count.clone(), request.map(complete_body));
        async move { Ok::<_, Infallible>(grpc.answer(request, peer, count).await) }.boxed()
    });
    let connection = Builder::new(tasks)
        .timer(TokioTimer::new())
        .keep_alive_interval(PING_INTERVAL.min(limits.write_timeout))
        .keep_alive_timeout(limits.write_timeout)
        .max_concurrent_streams(MAX_STREAMS)
        // By default, a client that cancels over 20 new calls at once loses its other calls too.
        .max_pending_accept_reset_streams(MAX_STREAMS as usize)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_send_buf_size(SEND_BUFFER_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = pin!(connection);
    // As with HTTP/1.1, an idle connection is closed. The client opens another one for its next
    // call. It first gets the time to read the rest of its answers, and to finish a call that just
    // began.
    for limit in [limits.head_timeout, limits.write_timeout] {
        tokio::select! {
            ended = &mut connection => {
                if let Err(error) = ended {
                    tracing::debug!(%error, "a connection ended early");
                }
                return;
            }
            () = idle_for(&mut calls, limit) => connection.as_mut().graceful_shutdown(),
        }
    }
}

/// A body that fails unless the client has ended it. hyper takes a reset with `NO_ERROR` for the
/// end, which would store the first part of an upload as a whole file.
fn complete_body<B>(body: B) -> Body
where
    B: HttpBody<Data = Bytes> + Send + Unpin + 'static,
    B::Error: Into<BoxError>,
{
    let frames = stream::try_unfold(body, |mut body| async move {
        let next = body.frame().await;
        match next {
            Some(Ok(frame)) => Ok(Some((frame, body))),
            Some(Err(error)) => Err(axum::Error::new(error)),
            None if body.is_end_stream() => Ok(None),
            None => Err(axum::Error::new("the client has reset the call")),
        }
    });
    Body::new(StreamBody::new(frames))
}

async fn idle_for(calls: &mut watch::Receiver<usize>, limit: Duration) {
    while calls.wait_for(|count| *count == 0).await.is_ok()
        && timeout(limit, calls.changed()).await.is_ok()
    {}
}

/// Runs the calls of a connection. They end when the connection is dropped.
#[derive(Clone)]
struct CallTasks(watch::Sender<usize>);

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for CallTasks {
    fn execute(&self, call: F) {
        let calls = self.0.clone();
        tokio::spawn(async move {
            tokio::select! {
                () = call => {}
                () = calls.closed() => {}
            }
        });
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Peeked<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.start.is_empty() {
            return Pin::new(&mut self.stream).poll_read(context, buffer);
        }
        let length = self.start.len().min(buffer.remaining());
        buffer.put_slice(self.start.drain(..length).as_slice());
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Peeked<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, buffers)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::Full;
    use hyper::body::Frame;
    use tokio::io::{AsyncWriteExt, duplex};

    #[tokio::test]
    async fn a_body_that_stops_without_its_end_is_an_error() {
        let data = Bytes::from_static(b"part");
        let whole = complete_body(Full::new(data.clone())).collect().await.unwrap();
        assert_eq!(whole.to_bytes(), data);
        let reset = StreamBody::new(stream::iter([Ok::<_, Infallible>(Frame::data(data))]));
        assert!(complete_body(reset).collect().await.is_err());
    }

    #[tokio::test]
    async fn the_preface_is_recognised_byte_by_byte_and_no_byte_is_lost() {
        let http2 = [PREFACE, &b"frames"[..]].concat();
        let cases: [(&[u8], bool); 4] =
            [(&http2, true), (b"PUT / HTTP/1.1\r\n\r\n", false), (b"PRI *", false), (b"", false)];
        for (bytes, is_http2) in cases {
            let (mut client, server) = duplex(1);
            let send = async move { client.write_all(bytes).await.unwrap() };
            let receive = async {
                let (mut peeked, mut read) = (Peeked::read(server).await.unwrap(), Vec::new());
                assert_eq!(peeked.is_http2(), is_http2);
                peeked.read_to_end(&mut read).await.unwrap();
                assert_eq!(read, bytes);
            };
            tokio::join!(send, receive);
        }
    }
}
