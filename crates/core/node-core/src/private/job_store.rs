//! The blocks of one private job on this node, and who may get them.

use super::{Parts, wire::Request};
use bytes::Bytes;
use concurrency::lock;
use identity::{PublicKey, Signed};
use objects::Cid;
use protocol::{
    Job, JobId, TaskTable,
    port::{Answer, BlobError, Blobs, Incoming, StreamError},
};
use std::{
    collections::{BTreeSet, HashSet},
    io,
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Instant,
};
use storage::{
    BlockFile,
    exchange::{self, Fetcher, OpenExchange, Serve},
};

pub struct PrivateStore {
    pub(crate) job: JobId,
    pub(crate) order: Signed<Job>,
    pub(crate) blocks: BlockFile,
    /// Fetches into `blocks`. It tells no CID to a node outside the job, whichever nodes its caller
    /// names.
    pub(crate) fetcher: Fetcher,
    /// The public files, once a worker has read the task table.
    pub(crate) public: OnceLock<BTreeSet<Cid>>,
    pub(crate) stage: Mutex<Stage>,
    pub(super) reads_for_peers: AtomicU64,
    /// Outputs written here. Other replicas cannot fetch them, so they cannot confirm a guessed
    /// result.
    outputs: Mutex<HashSet<Cid>>,
    parts: Arc<Parts>,
}

/// What this node's own cluster last said about the job.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Nothing so far. The order may still be on its way into the log.
    New(Instant),
    /// Nothing since this process found the store on the disk.
    Loaded,
    Running,
    Finished,
}

impl PrivateStore {
    pub(super) fn new(parts: Arc<Parts>, order: Signed<Job>, stage: Stage) -> Arc<Self> {
        let job = order.payload.id();
        let blocks =
            BlockFile::at(parts.path(&job, "blocks"), &parts.storage, parts.used_bytes.clone());
        let (chain, streams, signed) = (parts.chain.clone(), parts.streams.clone(), order.clone());
        let open: OpenExchange = Box::new(move |peer| {
            let is_open = Job::is_open_to(&signed, chain.ledger().roster(), &peer);
            let streams = streams.clone();
            Box::pin(async move {
                match is_open {
                    true => Request::Blocks(job).send(&*streams, peer).await,
                    false => Err(StreamError::Unreachable(peer)),
                }
            })
        });
        let (streams, clock, config) =
            (parts.streams.clone(), parts.clock.clone(), parts.exchange.clone());
        let fetcher = Fetcher::through(open, Arc::new(blocks.clone()), streams, clock, config);
        let (public, outputs) = Default::default();
        Arc::new(Self {
            job,
            order,
            blocks,
            fetcher,
            public,
            stage: Mutex::new(stage),
            reads_for_peers: AtomicU64::new(0),
            outputs,
            parts,
        })
    }

    /// The job's files in the ordinary store. Empty if this node lacks the table.
    ///
    /// # Errors
    /// If the disk fails.
    pub async fn public_files(&self) -> Result<BTreeSet<Cid>, BlobError> {
        let Some(bytes) = self.blocks.get(self.order.payload.table).await? else {
            return Ok(BTreeSet::new());
        };
        let table = TaskTable::decode(&bytes).map_err(|error| BlobError::Io(error.to_string()))?;
        Ok(table.private().map(|terms| terms.public.clone()).unwrap_or_default())
    }

    pub(crate) fn stage(&self) -> Stage {
        *lock(&self.stage)
    }

    /// Whether this node belongs to the submitter.
    pub(crate) fn is_own(&self) -> bool {
        let ledger = self.parts.chain.ledger();
        ledger.roster().owner_of(&self.parts.streams.me()) == Some(Job::submitter(&self.order))
    }

    pub(crate) fn is_submitter_blocked(&self) -> bool {
        self.parts.restrictions.of(&Job::submitter(&self.order)).is_blocked
    }

    /// False for a temporary node, which gets only what the node of a named owner gets.
    pub(crate) fn is_of_submitter(&self, node: &PublicKey) -> bool {
        let ledger = self.parts.chain.ledger();
        ledger.roster().represented_owner(node) == Some(Job::submitter(&self.order))
    }

    pub(crate) async fn put_outputs(&self, blobs: Vec<(Cid, Bytes)>) -> Result<(), BlobError> {
        // An output that equals an input must stay available to the other replicas.
        let stored = self.blocks.has(blobs.iter().map(|(cid, _)| *cid).collect()).await?;
        let new =
            blobs.iter().zip(stored).filter_map(|((cid, _), stored)| (!stored).then_some(*cid));
        lock(&self.outputs).extend(new);
        self.blocks.put(blobs).await
    }

    /// Answers requests for blocks, as far as [`Serve`] allows.
    pub(crate) async fn serve(self: Arc<Self>, request: Incoming) -> io::Result<()> {
        let Parts { streams, clock, exchange: config, .. } = &*self.parts;
        let blobs = Arc::new(self.blocks.clone());
        exchange::answer_stream(
            request,
            blobs,
            streams.clone(),
            clock.clone(),
            self.clone(),
            config.clone(),
        )
        .await
    }
}

/// The submitter's nodes get everything. The named owners get the inputs from them while the job
/// runs.
impl Serve for PrivateStore {
    fn may_serve(&self, peer: PublicKey, cid: &Cid) -> bool {
        self.reads_for_peers.fetch_add(1, Relaxed);
        self.is_of_submitter(&peer)
            || (self.is_own()
                && Job::is_open_to(&self.order, self.parts.chain.ledger().roster(), &peer)
                && !self.parts.restrictions.of(&peer).is_excluded
                && self.stage() != Stage::Finished
                && !lock(&self.outputs).contains(cid))
    }

    fn ready(&self, peer: PublicKey) -> Answer<'_, ()> {
        Box::pin(async move {
            if !self.is_of_submitter(&peer) {
                self.parts.restrictions.known().await;
            }
        })
    }
}
