//! Requests blobs from one peer, over one stream.

use super::{
    FetchError, MAX_WANTS, Refusal,
    arrivals::Arrivals,
    compression,
    fetcher::Inner,
    peer::{Peer, Slot, Speed},
    referrals,
    wire::{ANSWER_HEADER_BYTES, Answer, decode_answer, encode_request},
};
use concurrency::StallGuard;
use futures::AsyncRead;
use identity::PublicKey;
use objects::{CHUNK_BYTES, Checked, Cid};
use protocol::port::{Offence, Stream, read_frame, write_frame};
use std::{
    collections::BTreeMap,
    io, mem,
    pin::Pin,
    sync::atomic::Ordering::Relaxed,
    task::{Context, Poll},
    time::Duration,
};
use tokio::{sync::OwnedSemaphorePermit, time::Instant};

/// A request also has up to two markers.
pub(super) const MAX_REQUEST_BLOBS: usize = MAX_WANTS - 2;
/// A long request stores its blobs this often, so that they are kept, and other nodes can get them.
const STORE_INTERVAL: Duration = Duration::from_millis(500);

/// The result of a request.
#[derive(Default)]
pub(super) struct Reply {
    /// The blobs that are not stored yet. A peer that fails may have sent some.
    pub(super) blobs: Vec<Checked>,
    /// The peers to ask for the other blobs.
    pub(super) referrals: BTreeMap<PublicKey, Vec<Cid>>,
    /// `None` if the peer has answered for every blob.
    pub(super) failure: Option<Refusal>,
}

#[derive(Debug, thiserror::Error)]
enum RequestError {
    #[error(transparent)]
    Peer(#[from] Refusal),
    #[error(transparent)]
    Own(#[from] FetchError),
}

/// A stream with a request on it. If it is dropped with its stream, the request was abandoned.
struct InUse<'a> {
    inner: &'a Inner,
    stream: Option<(Stream, OwnedSemaphorePermit)>,
}

/// Requests blobs over a stream that an earlier request left, or over a new one.
pub(super) async fn request(
    Slot { peer, mut permit, _bulk }: Slot<'_>,
    wants: &[Cid],
    accepts_referrals: bool,
    arrivals: &Arrivals<'_>,
) -> Result<Reply, FetchError> {
    let inner = &*arrivals.fetcher.inner;
    let mut reply = Reply::default();
    let mut idle = peer.take_idle();
    loop {
        let is_reused = idle.is_some();
        let stream = match idle.take() {
            Some(stream) => stream,
            None => match (inner.open)(peer.key).await {
                Ok(stream) => stream,
                Err(error) => return Ok(Reply { failure: Some(error.into()), ..reply }),
            },
        };
        let mut in_use = InUse { inner, stream: None };
        let (stream, _) = in_use.stream.insert((stream, permit));
        let wants = arrivals.missing(wants);
        let ended = exchange(stream, peer, &wants, accepts_referrals, arrivals, &mut reply).await;
        let stream;
        (stream, permit) = in_use.stream.take().expect("it was just inserted");
        match ended {
            Ok(()) => peer.keep_idle(stream),
            // The peer may have closed the stream while it was idle.
            Err(RequestError::Peer(Refusal::Broken(_)))
                if is_reused && reply.blobs.is_empty() && reply.referrals.is_empty() =>
            {
                continue;
            }
            Err(RequestError::Peer(refusal)) => reply.failure = Some(refusal),
            Err(RequestError::Own(error)) => return Err(error),
        }
        return Ok(reply);
    }
}

async fn exchange(
    stream: &mut Stream,
    peer: &Peer,
    wants: &[Cid],
    accepts_referrals: bool,
    arrivals: &Arrivals<'_>,
    reply: &mut Reply,
) -> Result<(), RequestError> {
    if wants.is_empty() {
        return Ok(());
    }
    let inner = &*arrivals.fetcher.inner;
    let accepts_referrals = accepts_referrals && peer.speed() != Speed::Fast;
    let mut markers = Vec::new();
    markers.extend((peer.speed() == Speed::Slow).then(compression::marker));
    markers.extend(accepts_referrals.then(referrals::marker));
    let start = inner.clock.now();
    let mut stream = StallGuard::new(stream, Duration::from_millis(inner.config.fetch_answer_ms));
    let request = encode_request(&[&markers, wants].concat());
    write_frame(&mut stream, &request).await.map_err(broken)?;
    let mut reader = WatchedReader { stream, peer, arrivals };
    for _ in markers {
        read_answer(inner, &mut reader).await?;
    }
    let mut received_bytes = 0;
    let mut stored_bytes = 0;
    let mut stored_at = Instant::now();
    for &cid in wants {
        let is_full = received_bytes - stored_bytes >= inner.config.fetch_window * CHUNK_BYTES;
        if is_full || stored_at.elapsed() >= STORE_INTERVAL {
            arrivals.keep(mem::take(&mut reply.blobs)).await?;
            stored_bytes = received_bytes;
            stored_at = Instant::now();
        }
        match read_answer(inner, &mut reader).await? {
            Answer::Blob(bytes) => {
                received_bytes += bytes.len();
                let Ok(blob) = Checked::check(cid, bytes) else {
                    inner.streams.penalise(peer.key, Offence::BadContent);
                    return Err(Refusal::BadContent.into());
                };
                reply.blobs.push(blob);
            }
            Answer::Referral(other) if accepts_referrals => {
                reply.referrals.entry(other).or_default().push(cid);
            }
            Answer::Referral(_) | Answer::Missing => {}
        }
    }
    peer.measure(received_bytes as u64, inner.clock.now().since_ms(start));
    Ok(())
}

impl Drop for InUse<'_> {
    fn drop(&mut self) {
        if let Some((stream, permit)) = self.stream.take() {
            self.inner.abandon(stream, permit);
        }
    }
}

/// Notes that bytes arrive, so that a large answer on a slow link does not count as silence.
struct WatchedReader<'a> {
    stream: StallGuard<&'a mut Stream>,
    peer: &'a Peer,
    arrivals: &'a Arrivals<'a>,
}

impl AsyncRead for WatchedReader<'_> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let read = Pin::new(&mut self.stream).poll_read(cx, buffer);
        if let Poll::Ready(Ok(bytes)) = read {
            self.arrivals.count_partial(bytes as u64);
            self.peer.received_bytes.fetch_add(bytes as u64, Relaxed);
        }
        read
    }
}

async fn read_answer(inner: &Inner, reader: &mut WatchedReader<'_>) -> Result<Answer, Refusal> {
    let peer = reader.peer.key;
    let limit_bytes = inner.config.fetch_blob_bytes;
    let frame = match read_frame(reader, ANSWER_HEADER_BYTES + limit_bytes).await {
        Ok(Some(frame)) => frame,
        Ok(None) => return Err(Refusal::Broken("it closed the stream".into())),
        Err(error) => {
            if error.kind() == io::ErrorKind::InvalidData {
                inner.penalise_unless_own_limit(peer, Offence::Oversized);
            }
            return Err(broken(error));
        }
    };
    decode_answer(frame, limit_bytes).ok_or_else(|| {
        inner.penalise_unless_own_limit(peer, Offence::Malformed);
        Refusal::Broken("it sent a malformed answer".into())
    })
}

fn broken(error: io::Error) -> Refusal {
    Refusal::Broken(error.to_string())
}
