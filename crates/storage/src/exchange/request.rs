//! Requests blobs from one peer, over one stream.

use super::{
    MAX_WANTS, Refusal, compression,
    fetcher::Inner,
    wire::{ANSWER_HEADER_BYTES, decode_any_answer, encode_request},
    within,
};
use bytes::Bytes;
use futures::AsyncRead;
use identity::PublicKey;
use objects::{Checked, Cid};
use protocol::port::{Offence, Stream, read_frame, write_frame};
use std::{
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
};
use tokio::sync::OwnedSemaphorePermit;

/// The result of a request.
pub(super) struct Reply {
    pub(super) peer: PublicKey,
    /// The blobs that the peer sent, also before a failure.
    pub(super) blocks: Vec<Checked>,
    /// The stream, if the peer has answered for every blob.
    pub(super) end: Result<OpenStream, Refusal>,
}

/// An open stream and its permit. Both return to the fetcher when this is dropped.
pub(super) struct OpenStream {
    inner: Arc<Inner>,
    peer: PublicKey,
    /// `None` once the stream has failed.
    stream: Option<(Stream, OwnedSemaphorePermit)>,
    /// Whether an earlier session used the stream. The peer may have closed it in the meantime.
    is_reused: bool,
    /// Whether all requested answers were read.
    is_clean: bool,
    /// Whether answers have come so slowly that further requests allow compression.
    is_slow: bool,
}

/// Requests blobs over the given stream, one that an earlier session left, or a new one. Sets
/// `has_received` whenever bytes arrive.
pub(super) async fn request(
    inner: &Arc<Inner>,
    peer: PublicKey,
    mut open: Option<OpenStream>,
    wants: Vec<Cid>,
    has_received: &AtomicBool,
) -> Reply {
    let mut blocks = Vec::new();
    let exchange = async {
        let mut is_first_try = true;
        loop {
            let mut open = match open.take() {
                Some(open) => open,
                None => OpenStream::open(inner, peer).await?,
            };
            let Err(refusal) = open.exchange(&wants, &mut blocks, has_received).await else {
                return Ok(open);
            };
            open.stream = None;
            let is_stale = open.is_reused && matches!(refusal, Refusal::Broken(_));
            if !(is_first_try && is_stale && blocks.is_empty()) {
                return Err(refusal);
            }
            is_first_try = false;
        }
    };
    let end = exchange.await;
    Reply { peer, blocks, end }
}

impl OpenStream {
    async fn open(inner: &Arc<Inner>, peer: PublicKey) -> Result<Self, Refusal> {
        let permit = inner.permit(peer).await;
        let idle = inner.take_idle(peer);
        let is_reused = idle.is_some();
        let stream = match idle {
            Some(stream) => stream,
            None => (inner.open)(peer).await?,
        };
        let stream = Some((stream, permit));
        Ok(Self { inner: inner.clone(), peer, stream, is_reused, is_clean: true, is_slow: false })
    }

    pub(super) fn peer(&self) -> PublicKey {
        self.peer
    }

    /// Requests blobs and adds the ones that the peer sends to `blocks`.
    async fn exchange(
        &mut self,
        wants: &[Cid],
        blocks: &mut Vec<Checked>,
        has_received: &AtomicBool,
    ) -> Result<(), Refusal> {
        let (inner, peer) = (&*self.inner, self.peer);
        let (stream, _) = self.stream.as_mut().expect("a failed stream is not used again");
        self.is_clean = false;
        for wants in wants.chunks(inner.config.fetch_window) {
            let (start, mut received_bytes) = (inner.clock.now(), 0);
            let marker = (self.is_slow && wants.len() < MAX_WANTS).then(compression::marker);
            let request = encode_request(&[marker.as_slice(), wants].concat());
            let sent = write_frame(stream, &request);
            within(&*inner.clock, inner.config.fetch_answer_ms, sent).await.map_err(broken)?;
            let mut reader = WatchedReader { stream, has_received };
            if marker.is_some() {
                read_answer(inner, peer, &mut reader).await?;
            }
            for cid in wants {
                if let Some(bytes) = read_answer(inner, peer, &mut reader).await? {
                    received_bytes += bytes.len() as u64;
                    let Ok(block) = Checked::check(*cid, bytes) else {
                        inner.streams.penalise(peer, Offence::BadContent);
                        return Err(Refusal::BadContent);
                    };
                    blocks.push(block);
                }
            }
            let elapsed_ms = inner.clock.now().0.saturating_sub(start.0);
            self.is_slow |= compression::is_slow(received_bytes, elapsed_ms);
        }
        self.is_clean = true;
        Ok(())
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        match self.stream.take() {
            Some((stream, _permit)) if self.is_clean => self.inner.store_idle(self.peer, stream),
            Some((stream, permit)) => self.inner.abandon(stream, permit),
            None => {}
        }
    }
}

/// Notes that bytes arrive, so that a large answer on a slow link does not count as silence.
struct WatchedReader<'a> {
    stream: &'a mut Stream,
    has_received: &'a AtomicBool,
}

impl AsyncRead for WatchedReader<'_> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let read = Pin::new(&mut *self.stream).poll_read(cx, buffer);
        if matches!(read, Poll::Ready(Ok(1..))) {
            self.has_received.store(true, Ordering::Relaxed);
        }
        read
    }
}

async fn read_answer(
    inner: &Inner,
    peer: PublicKey,
    reader: &mut WatchedReader<'_>,
) -> Result<Option<Bytes>, Refusal> {
    let limit_bytes = ANSWER_HEADER_BYTES + inner.config.fetch_blob_bytes;
    let answer = read_frame(reader, limit_bytes);
    let frame = match within(&*inner.clock, inner.config.fetch_answer_ms, answer).await {
        Ok(Some(frame)) => frame,
        Ok(None) => return Err(Refusal::Broken("it closed the stream".into())),
        Err(error) => {
            if error.kind() == io::ErrorKind::InvalidData {
                inner.streams.penalise(peer, Offence::Oversized);
            }
            return Err(broken(error));
        }
    };
    decode_any_answer(frame, inner.config.fetch_blob_bytes).map_err(|()| {
        inner.streams.penalise(peer, Offence::Malformed);
        Refusal::Broken("it sent a malformed answer".into())
    })
}

fn broken(error: io::Error) -> Refusal {
    Refusal::Broken(error.to_string())
}
