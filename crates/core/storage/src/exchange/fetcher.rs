//! Fetches blobs from other nodes into the store.

use super::{
    Config, FetchProgress, PROTOCOL, arrivals::Goal, claims::Claims, peer::Peer,
    request::MAX_REQUEST_BLOBS, session::Session, within,
};
use bytes::Bytes;
use concurrency::lock;
use futures::AsyncReadExt;
use identity::PublicKey;
use objects::Cid;
use protocol::{
    limits,
    port::{Answer, BlobError, Blobs, Clock, Offence, Stream, StreamError, Streams},
};
use std::{
    collections::HashMap,
    fmt,
    sync::{Arc, Mutex, atomic::AtomicU64},
    time::Duration,
};
use tokio::{runtime::Handle, sync::OwnedSemaphorePermit, task::JoinSet};

/// Beyond this many peers, those that no fetch uses are forgotten.
const MAX_KNOWN_PEERS: usize = 1024;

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

/// Opens a stream on which a peer answers requests for blobs.
pub type OpenExchange =
    Box<dyn Fn(PublicKey) -> Answer<'static, Result<Stream, StreamError>> + Send + Sync>;

/// Fetches blobs from peers into the store. Clones share their limits, and no two of them ask for
/// the same blob.
///
/// A fetch goes on as long as bytes arrive, so callers need no timeout. Work happens only while a
/// returned future is polled; dropping it ends the fetch.
#[derive(Clone)]
pub struct Fetcher {
    pub(super) inner: Arc<Inner>,
    pub(super) blobs: Arc<dyn Blobs>,
    pub(super) progress: Option<Arc<FetchProgress>>,
    pub(super) passes_on: bool,
    pub(super) patience: Duration,
    pub(super) must_store: bool,
}

pub(super) struct Inner {
    pub(super) streams: Arc<dyn Streams>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) config: Config,
    pub(super) open: OpenExchange,
    pub(super) claims: Claims,
    peers: Mutex<HashMap<PublicKey, Arc<Peer>>>,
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
        config.fetch_window = config.fetch_window.clamp(1, MAX_REQUEST_BLOBS);
        config.fetch_streams_per_peer = config.fetch_streams_per_peer.max(1);
        let inner = Arc::new(Inner {
            streams,
            clock,
            config,
            open,
            claims: Claims::default(),
            peers: Mutex::default(),
            abandoned: Mutex::default(),
        });
        let patience = Duration::ZERO;
        Self { inner, blobs, progress: None, passes_on: false, patience, must_store: true }
    }

    /// A clone that uses another handle of the same store.
    pub fn with_blobs(&self, blobs: Arc<dyn Blobs>) -> Self {
        Self { blobs, ..self.clone() }
    }

    /// A clone whose fetches add to `progress`.
    pub fn reporting_to(&self, progress: Arc<FetchProgress>) -> Self {
        Self { progress: Some(progress), ..self.clone() }
    }

    /// A clone for content that other nodes need too. The source may refer them to this node, and
    /// this node to them.
    pub fn passing_on(&self) -> Self {
        Self { passes_on: true, ..self.clone() }
    }

    /// A clone that keeps trying for this long while a source is unreachable.
    pub fn with_patience(&self, patience: Duration) -> Self {
        Self { patience, ..self.clone() }
    }

    /// A clone whose [`Self::fetch`] also returns a blob that the store does not take.
    pub fn ignoring_store_errors(&self) -> Self {
        Self { must_store: false, ..self.clone() }
    }

    /// The bytes of a blob, from the store or from the first peer in `from` that has it.
    ///
    /// # Errors
    /// [`FetchError::NotFound`] with the refusal of every peer, or [`FetchError::Store`].
    pub async fn fetch(&self, cid: Cid, from: &[PublicKey]) -> Result<Bytes, FetchError> {
        match self.blobs.get(cid).await {
            Ok(Some(bytes)) => return Ok(bytes),
            Ok(None) | Err(BlobError::Corrupt(_) | BlobError::Tier(_)) => {}
            Err(error) => return Err(error.into()),
        }
        let mut found = Session::new(self, from).get(&[cid], Goal::Read).await?;
        Ok(found.remove(&cid).expect("a session returns every requested blob or fails"))
    }

    /// Makes sure that all of these blobs are in the store.
    ///
    /// # Errors
    /// As [`Self::fetch`]. Blobs that were fetched before the failure stay in the store.
    pub async fn fetch_all(&self, cids: &[Cid], from: &[PublicKey]) -> Result<(), FetchError> {
        let mut wants = cids.to_vec();
        wants.sort_unstable();
        wants.dedup();
        let mut session = Session::new(self, from);
        for wants in wants.chunks(MAX_REQUEST_BLOBS) {
            session.get(wants, Goal::Store(&AtomicU64::new(u64::MAX))).await?;
        }
        Ok(())
    }
}

impl Inner {
    pub(super) fn peer(&self, key: PublicKey) -> Arc<Peer> {
        let mut peers = lock(&self.peers);
        if peers.len() >= MAX_KNOWN_PEERS {
            peers.retain(|_, peer| Arc::strong_count(peer) > 1);
        }
        let new = || Arc::new(Peer::new(key, self.config.fetch_streams_per_peer));
        peers.entry(key).or_insert_with(new).clone()
    }

    /// An honest peer cannot know that this node accepts only small blobs.
    pub(super) fn penalise_unless_own_limit(&self, peer: PublicKey, offence: Offence) {
        if self.config.fetch_blob_bytes >= limits::BLOB_BYTES {
            self.streams.penalise(peer, offence);
        }
    }

    /// Closes a stream as soon as the peer answers on it. Until then the stream keeps its permit: a
    /// server that waits for its disk still counts the stream, and refuses too many.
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
