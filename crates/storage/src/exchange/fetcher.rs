//! Fetches blobs from other nodes into the store.

use super::{Config, PROTOCOL, session::Session, wire::MAX_WANTS, within};
use bytes::Bytes;
use concurrency::lock;
use futures::{
    AsyncReadExt,
    future::{BoxFuture, FutureExt, Shared, WeakShared},
};
use identity::PublicKey;
use objects::Cid;
use protocol::{
    Time,
    port::{Answer, BlobError, Blobs, Clock, Stream, StreamError, Streams},
};
use std::{
    collections::HashMap,
    fmt,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    runtime::Handle,
    sync::{OwnedSemaphorePermit, Semaphore},
    task::JoinSet,
};

/// Unused stream counters are removed once this many peers have one.
const MAX_COUNTED_PEERS: usize = 1024;
/// Maximum number of streams that stay open while no fetch uses them.
const MAX_IDLE_STREAMS: usize = 256;
/// How long such a stream stays open.
const IDLE_STREAM_LIFETIME: Duration = Duration::from_secs(2);

/// Why a peer did not give a blob.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The peer does not have the blob, or may not give it to this node.
    #[error("does not have it")]
    Missing,
    /// The peer sent bytes that do not match the CID.
    #[error("sent bytes that do not match")]
    BadContent,
    /// No stream to the peer could be opened.
    #[error("{0}")]
    Unreachable(#[from] StreamError),
    /// The stream failed or was too slow.
    #[error("{0}")]
    Broken(String),
}

impl Refusal {
    /// Whether this fetch should not ask the peer for anything else.
    pub(super) fn is_final(&self) -> bool {
        *self != Self::Missing
    }
}

/// How much data may be below one root.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DagLimits {
    /// Distinct blocks.
    pub blocks: usize,
    pub bytes: u64,
}

/// A blob or a file could not be fetched.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FetchError {
    /// No peer gave the blob.
    #[error("{cid} is not available: {}", Tried(tried))]
    NotFound {
        cid: Cid,
        /// The peers that were asked, each with its refusal.
        tried: Vec<(PublicKey, Refusal)>,
    },
    /// The store of this node failed.
    #[error(transparent)]
    Store(#[from] BlobError),
    /// The content is malformed.
    #[error(transparent)]
    Content(#[from] objects::Error),
    /// The root has more blocks or bytes below it than the caller allows.
    #[error("{root} has more than {limit_blocks} blocks or {limit_bytes} bytes below it")]
    TooLarge { root: Cid, limit_blocks: usize, limit_bytes: u64 },
}

struct Tried<'a>(&'a [(PublicKey, Refusal)]);

impl fmt::Display for Tried<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("no other node is known to have it");
        }
        for (at, (peer, refusal)) in self.0.iter().enumerate() {
            let comma = if at == 0 { "" } else { ", " };
            write!(f, "{comma}{} {refusal}", peer.short())?;
        }
        Ok(())
    }
}

/// A stream that no session uses. A timer closes it, because it keeps its connection open.
struct IdleStream {
    stream: Stream,
    _timer: JoinSet<()>,
}

/// Opens a stream on which a peer answers requests for blobs.
pub type OpenExchange =
    Box<dyn Fn(PublicKey) -> Answer<'static, Result<Stream, StreamError>> + Send + Sync>;

type Transfer = BoxFuture<'static, Result<Bytes, FetchError>>;

/// Fetches blobs from peers into the store. Clones share their limits.
///
/// Work happens only while a returned future is polled; dropping it ends the fetch.
#[derive(Clone)]
pub struct Fetcher {
    pub(super) inner: Arc<Inner>,
}

pub(super) struct Inner {
    pub(super) blobs: Arc<dyn Blobs>,
    pub(super) streams: Arc<dyn Streams>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) config: Config,
    pub(super) open: OpenExchange,
    /// Counts the open streams to each peer.
    permits: Arc<Mutex<HashMap<PublicKey, Arc<Semaphore>>>>,
    /// Streams that no session uses now. At most one for each peer, so that the limit of its server
    /// is not reached.
    idle: Arc<Mutex<HashMap<PublicKey, IdleStream>>>,
    /// Blobs that are being fetched now.
    transfers: Mutex<HashMap<Cid, WeakShared<Transfer>>>,
    /// Peers that were asked first and answered later than another, each with the time until which
    /// it is asked last.
    overtaken: Mutex<HashMap<PublicKey, Time>>,
    /// One task for each stream whose answers no session needs. The permits limit their number.
    abandoned: Mutex<JoinSet<()>>,
}

impl Fetcher {
    /// Creates a fetcher that stores in `blobs` what it receives over `streams`.
    pub fn new(
        blobs: Arc<dyn Blobs>,
        streams: Arc<dyn Streams>,
        clock: Arc<dyn Clock>,
        config: Config,
    ) -> Self {
        let peers = streams.clone();
        Self::through(
            Box::new(move |peer| peers.open(peer, PROTOCOL)),
            blobs,
            streams,
            clock,
            config,
        )
    }

    /// As [`Self::new`], for another protocol, whose server calls [`super::answer_stream`].
    pub fn through(
        open: OpenExchange,
        blobs: Arc<dyn Blobs>,
        streams: Arc<dyn Streams>,
        clock: Arc<dyn Clock>,
        mut config: Config,
    ) -> Self {
        config.fetch_window = config.fetch_window.clamp(1, MAX_WANTS);
        config.fetch_streams_per_peer = config.fetch_streams_per_peer.max(1);
        let (permits, idle, transfers) = (Arc::default(), Arc::default(), Mutex::default());
        let (overtaken, abandoned) = (Mutex::default(), Mutex::default());
        let inner = Inner {
            blobs,
            streams,
            clock,
            config,
            open,
            permits,
            idle,
            transfers,
            overtaken,
            abandoned,
        };
        Self { inner: Arc::new(inner) }
    }

    /// A fetcher into other blobs, which shares the streams and limits of this one.
    pub fn with_blobs(&self, blobs: Arc<dyn Blobs>) -> Self {
        let (this, original) = (&self.inner, self.inner.clone());
        let inner = Inner {
            blobs,
            streams: this.streams.clone(),
            clock: this.clock.clone(),
            config: this.config.clone(),
            open: Box::new(move |peer| (original.open)(peer)),
            permits: this.permits.clone(),
            idle: this.idle.clone(),
            transfers: Mutex::default(),
            overtaken: Mutex::default(),
            abandoned: Mutex::default(),
        };
        Self { inner: Arc::new(inner) }
    }

    /// The bytes of a blob, from the store or from the first peer in `from` that has it. Concurrent
    /// calls for the same blob share one transfer.
    ///
    /// # Errors
    /// [`FetchError::NotFound`] with the refusal of every peer, or [`FetchError::Store`].
    pub async fn fetch(&self, cid: Cid, from: &[PublicKey]) -> Result<Bytes, FetchError> {
        if let Some(bytes) = self.inner.read_local(cid).await? {
            return Ok(bytes);
        }
        let (transfer, is_own) = self.transfer(cid, from);
        match transfer.await {
            // The call that started the transfer asked other peers.
            Err(FetchError::NotFound { .. }) if !is_own => {
                fetch_one(Session::new(self.inner.clone(), from), cid).await
            }
            result => result,
        }
    }

    /// Makes sure that all of these blobs are in the store.
    ///
    /// # Errors
    /// As [`Self::fetch`]. Blobs that were fetched before the failure stay in the store.
    pub async fn fetch_all(&self, cids: &[Cid], from: &[PublicKey]) -> Result<(), FetchError> {
        let here = self.inner.blobs.has(cids.to_vec()).await?;
        let mut wants: Vec<_> =
            cids.iter().zip(here).filter(|(_, is_here)| !is_here).map(|(cid, _)| *cid).collect();
        wants.sort_unstable();
        wants.dedup();
        let mut session = Session::new(self.inner.clone(), from);
        for wants in wants.chunks(self.inner.config.fetch_window) {
            session.load(wants).await?;
        }
        Ok(())
    }

    /// The running transfer of a blob, or a new one, and whether it is new.
    fn transfer(&self, cid: Cid, from: &[PublicKey]) -> (Shared<Transfer>, bool) {
        let mut transfers = lock(&self.inner.transfers);
        if let Some(transfer) = transfers.get(&cid).and_then(WeakShared::upgrade)
            && transfer.peek().is_none()
        {
            return (transfer, false);
        }
        let session = Session::new(self.inner.clone(), from);
        let transfer = fetch_one(session, cid).boxed().shared();
        transfers.retain(|_, transfer| transfer.upgrade().is_some());
        transfers.insert(cid, transfer.downgrade().expect("the transfer was not polled yet"));
        (transfer, true)
    }
}

async fn fetch_one(mut session: Session, cid: Cid) -> Result<Bytes, FetchError> {
    let mut found = session.load(&[cid]).await?;
    Ok(found.remove(&cid).expect("load returns every requested blob or fails"))
}

impl Inner {
    /// Reads a blob from this node's store. A damaged blob counts as missing, so that it is fetched
    /// again.
    pub(super) async fn read_local(&self, cid: Cid) -> Result<Option<Bytes>, FetchError> {
        match self.blobs.get(cid).await {
            Err(BlobError::Corrupt(_) | BlobError::Tier(_)) => Ok(None),
            result => Ok(result?),
        }
    }

    /// Takes the unused stream to a peer, if there is one.
    pub(super) fn take_idle(&self, peer: PublicKey) -> Option<Stream> {
        lock(&self.idle).remove(&peer).map(|idle| idle.stream)
    }

    /// Keeps a stream for the next session, unless there is one already.
    pub(super) fn store_idle(self: &Arc<Self>, peer: PublicKey, stream: Stream) {
        let Ok(runtime) = Handle::try_current() else { return };
        let mut idle = lock(&self.idle);
        if idle.len() < MAX_IDLE_STREAMS {
            idle.entry(peer).or_insert_with(|| {
                let (fetcher, mut timer) = (Arc::downgrade(self), JoinSet::new());
                let close = async move {
                    tokio::time::sleep(IDLE_STREAM_LIFETIME).await;
                    drop(fetcher.upgrade().and_then(|fetcher| fetcher.take_idle(peer)));
                };
                timer.spawn_on(close, &runtime);
                IdleStream { stream, _timer: timer }
            });
        }
    }

    /// Closes a stream as soon as the peer answers on it. Until then the stream keeps its permit: a
    /// server that waits for its disk still counts the stream, and too many streams are an offence.
    pub(super) fn abandon(&self, mut stream: Stream, permit: OwnedSemaphorePermit) {
        let Ok(runtime) = Handle::try_current() else { return };
        let (clock, limit_ms) = (self.clock.clone(), self.config.fetch_answer_ms);
        let close = async move {
            // An answer, an error and the timeout all end the stream alike.
            let _ended = within(&*clock, limit_ms, stream.read(&mut [0])).await;
            drop((stream, permit));
        };
        let mut abandoned = lock(&self.abandoned);
        while abandoned.try_join_next().is_some() {}
        abandoned.spawn_on(close, &runtime);
    }

    /// Records that `winner` has answered before the peers that were asked earlier.
    pub(super) fn record_overtaking<'a>(
        &self,
        winner: PublicKey,
        slow: impl Iterator<Item = &'a PublicKey>,
    ) {
        let now = self.clock.now();
        let mut overtaken = lock(&self.overtaken);
        overtaken.retain(|peer, until| *peer != winner && now < *until);
        overtaken.extend(slow.map(|peer| (*peer, now.after_ms(self.config.fetch_answer_ms))));
    }

    /// Moves the peers that were overtaken lately to the end, so that only the first of many fetches
    /// waits for a dead peer.
    pub(super) fn move_overtaken_last(&self, peers: &mut [PublicKey]) {
        let (now, overtaken) = (self.clock.now(), lock(&self.overtaken));
        peers.sort_by_key(|peer| overtaken.get(peer).copied().filter(|until| now < *until));
    }

    /// Waits until one more stream to the peer may be opened.
    pub(super) async fn permit(&self, peer: PublicKey) -> OwnedSemaphorePermit {
        let semaphore = {
            let mut permits = lock(&self.permits);
            if permits.len() >= MAX_COUNTED_PEERS {
                permits.retain(|_, semaphore| Arc::strong_count(semaphore) > 1);
            }
            let limit = self.config.fetch_streams_per_peer;
            permits.entry(peer).or_insert_with(|| Arc::new(Semaphore::new(limit))).clone()
        };
        semaphore.acquire_owned().await.expect("the semaphore is never closed")
    }
}

/// Reads blobs in the order of `cids`; `None` for blobs that are missing or damaged.
pub(crate) async fn read_all(
    blobs: &dyn Blobs,
    cids: &[Cid],
) -> Result<Vec<Option<Bytes>>, BlobError> {
    let mut found = Vec::with_capacity(cids.len());
    while found.len() < cids.len() {
        let some = blobs.get_some(cids[found.len()..].to_vec(), usize::MAX).await?;
        // Asking again for the same blobs could continue forever.
        if some.is_empty() {
            break;
        }
        found.extend(some);
    }
    found.resize(cids.len(), None);
    Ok(found)
}
