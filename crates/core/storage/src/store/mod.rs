//! Stores blobs on the disk of this machine: in append-only packs, with an index that can be
//! rebuilt from the packs.
//!
//! A single thread writes. It appends puts that arrive together to the pack, syncs once, adds them
//! to the index, and only then acknowledges them. The index becomes durable at checkpoints; after a
//! crash the store reads the missing part from the end of the packs. Pins are records in the packs,
//! too. One more thread collects garbage and rewrites packs, and another one scrubs.

mod age;
mod api;
mod checked_digests;
mod cold;
mod compact;
mod gc;
mod image;
mod index;
mod maintenance;
mod pack;
mod pack_reader;
mod pin;
mod prepared_blob;
mod reader;
mod recent_blobs;
mod record;
mod recover;
mod scrub;
mod shared;
mod short_packs;
mod shortage;
mod status;
mod transient;
mod writer;

pub use cold::{
    Access, BlockState, BundleKey, BundleRecord, ColdCopy, Recalled, RecallingGate, Tiering, Walk,
};
pub use compact::{CompactOptions, CompactReport};
pub use gc::{GcOptions, GcReport};
pub use image::{PackImage, PackRecord};
pub use pin::{Label, Pin, PinKey, PinMode};
pub use scrub::{ScrubOptions, ScrubProgress, ScrubReport};
pub use shortage::{Cleanup, Shortage};
pub use transient::{Hold, Round};

use crate::{Config, Error, data_dir::DataDir, read_only::ReadOnlyDisk, worker_pool::WorkerPool};
use bytes::Bytes;
use disk::{Disk, RealDisk};
use futures::future::try_join_all;
use index::Index;
use maintenance::MaintenanceRequest;
use objects::{Checked, Cid};
use pack::{IntegrityCheck, Packs};
use prepared_blob::PreparedBlob;
use protocol::port::{Answer, BlobError, Blobs};
use reader::{GetSome, ReadRequest};
use recent_blobs::RecentBlobs;
use shared::{Clock, StopOnDrop, StopSignal, StoreState};
use std::{
    path::Path,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{SystemTime, UNIX_EPOCH},
};
use tokio::sync::oneshot;
use writer::{Job, Put, Writer, WriterClient};

/// The format version of the directory.
const FORMAT: u32 = 2;
/// Up to this size blobs are checked on the thread of the caller. Larger puts go to other threads.
const CHECK_BYTES: usize = 64 << 10;
/// Bytes of blobs for each further checking thread.
const CHECK_SHARE_BYTES: usize = 512 << 10;
/// How much faster the checksum of a record is than the check against the CID, at least.
const CHECKSUM_SPEEDUP: usize = 8;
/// Collections, compactions or scrubs that may wait.
const MAINTENANCE_QUEUE: usize = 4;

/// Stores blobs by their CID. Clones share the store, and it closes when the last of them is
/// dropped, which waits for the disk.
#[derive(Clone, Debug)]
pub struct Store(Arc<Inner>, Access);

/// Rust drops the fields in this order: first long-running work is told to stop, then the threads
/// end, and then the lock of the directory is released.
#[derive(Debug)]
struct Inner {
    _stop: StopOnDrop,
    maintenance: WorkerPool<MaintenanceRequest>,
    scrub: WorkerPool<MaintenanceRequest>,
    checks: WorkerPool<Check>,
    writer: WorkerPool<Job>,
    readers: WorkerPool<ReadRequest>,
    shared: Arc<StoreState>,
    _data_dir: DataDir,
}

/// Checks a share of the blobs of a put, and sends the result.
type Check = Box<dyn FnOnce() + Send>;

/// Opens the store in `dir`, or creates it. Repairs the effects of a crash: cuts off a torn end,
/// and completes the index from the packs if it is missing, damaged or behind. The blobs that a
/// short pack has lost are listed as damaged. Blocks in the meantime.
///
/// # Errors
/// See [`Error`].
pub fn open(dir: impl AsRef<Path>, config: Config) -> Result<Store, Error> {
    let clock = || {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        now.map_or(0, |now| now.as_millis() as u64)
    };
    open_on(Arc::new(RealDisk), dir.as_ref(), config, Box::new(clock))
}

/// Checks that `dir` is missing or holds a store that this version knows. Changes nothing.
///
/// # Errors
/// See [`Error`].
pub fn check_format(dir: &Path) -> Result<(), Error> {
    DataDir::open(&ReadOnlyDisk, dir, "store", FORMAT).map(drop)
}

/// Opens a store on the given disk, with the given clock.
fn open_on(disk: Arc<dyn Disk>, dir: &Path, config: Config, clock: Clock) -> Result<Store, Error> {
    config.check()?;
    let data_dir = DataDir::open(&*disk, dir, "store", FORMAT)?;
    let packs = Packs::open(disk.clone(), &dir.join("packs"), config.max_blob_bytes)?;
    let cold = cold::ColdIndex::open(disk.clone(), dir.join("cold.redb"))?;
    let index = Index::open(disk, &dir.join("index.redb"), config.index_cache_bytes)?;
    let tail = recover::sync_index(&packs, &index)?;
    let (queue, readers, checkers) = (config.queue, config.readers, config.checkers);
    let (recent, stop) = (RecentBlobs::default(), StopSignal::default());
    let transient = transient::TransientUse::default();
    let tiering = tokio::sync::watch::Sender::new(None);
    let shared = Arc::new(StoreState {
        packs,
        index,
        cold,
        tiering,
        shortages: Default::default(),
        recent,
        transient,
        reads_for_peers: 0.into(),
        config,
        stop,
        clock,
    });

    let start = Error::io(dir);
    let reading = reader::Reader { shared: shared.clone() };
    let readers = WorkerPool::pool("store-read", readers, queue, move |read| reading.answer(read));
    let readers = readers.map_err(&start)?;
    let checks = WorkerPool::pool("store-check", checkers, queue, |check: Check| check());
    let checks = checks.map_err(&start)?;
    let writing = Writer::new(shared.clone(), tail);
    let writer =
        WorkerPool::single("store-write", queue, |jobs| writing.run(jobs)).map_err(&start)?;
    let maintenance = |name| {
        let (shared, writer) = (shared.clone(), WriterClient(writer.sender()));
        WorkerPool::pool(name, 1, MAINTENANCE_QUEUE, move |request| {
            maintenance::serve(&shared, &writer, request)
        })
    };
    let (maintenance, scrub) =
        (maintenance("store-care").map_err(&start)?, maintenance("store-scrub").map_err(&start)?);
    let _stop = StopOnDrop(shared.clone());
    let inner =
        Inner { _stop, maintenance, scrub, checks, writer, readers, shared, _data_dir: data_dir };
    Ok(Store(Arc::new(inner), Access::Owner))
}

impl Store {
    /// Grows as long as peers fetch blobs.
    pub fn reads_for_peers(&self) -> u64 {
        self.0.shared.reads_for_peers.load(Relaxed)
    }
}

impl Blobs for Store {
    fn put(&self, blobs: Vec<(Cid, Bytes)>) -> Answer<'static, Result<(), BlobError>> {
        let store = self.clone();
        Box::pin(async move {
            let inner = &store.0;
            inner.check_sizes(blobs.iter().map(|(_, bytes)| bytes))?;
            blobs.iter().for_each(|(_, bytes)| inner.shared.transient.note_put(bytes));
            let small = recent_blobs::copy_small(blobs.iter().map(|(cid, bytes)| (cid, bytes)));
            let check =
                |(cid, bytes)| Checked::check(cid, bytes).map_err(|_| BlobError::Mismatch(cid));
            let blobs = inner.prepare(blobs, |(_, bytes)| bytes.len(), check).await?;
            store.write(Put { blobs, small }).await
        })
    }

    fn put_checked(&self, blobs: Vec<Checked>) -> Answer<'static, Result<(), BlobError>> {
        let store = self.clone();
        Box::pin(async move {
            let inner = &store.0;
            let blocks = || blobs.iter().map(Checked::block);
            inner.check_sizes(blocks().map(|block| &block.bytes))?;
            blocks().for_each(|block| inner.shared.transient.note_put(&block.bytes));
            let small = recent_blobs::copy_small(blocks().map(|block| (&block.cid, &block.bytes)));
            let cost_bytes = |blob: &Checked| blob.block().bytes.len() / CHECKSUM_SPEEDUP;
            let blobs = inner.prepare(blobs, cost_bytes, Ok).await?;
            store.write(Put { blobs, small }).await
        })
    }

    fn get(&self, cid: Cid) -> Answer<'static, Result<Option<Bytes>, BlobError>> {
        let store = self.clone();
        Box::pin(async move {
            let inner = &store.0;
            let mut found = inner.shared.recent.get(&cid);
            if found.is_none() {
                let read = inner.readers.ask(|reply| ReadRequest::Get(cid, reply));
                found = match read.await.unwrap_or_else(thread_died) {
                    hot @ (Ok(None) | Err(BlobError::Corrupt(_))) if store.sees_cold() => {
                        let cold = store.read_cold(&[cid], vec![None], 0).await?.pop().flatten();
                        if cold.is_some() { cold } else { hot? }
                    }
                    hot => hot?,
                };
            }
            if found.is_some() {
                store.note_uses(&[cid], false).await;
            }
            Ok(found.inspect(|bytes| inner.shared.transient.note_read(cid, bytes)))
        })
    }

    fn get_some(
        &self,
        cids: Vec<Cid>,
        limit_bytes: usize,
    ) -> Answer<'static, Result<Vec<Option<Bytes>>, BlobError>> {
        let some = GetSome { cids, limit_bytes, check: IntegrityCheck::Cid };
        Box::pin(self.clone().read_some(some))
    }

    fn get_some_to_send(
        &self,
        cids: Vec<Cid>,
        limit_bytes: usize,
    ) -> Answer<'static, Result<Vec<Option<Bytes>>, BlobError>> {
        self.0.shared.reads_for_peers.fetch_add(1, Relaxed);
        let some = GetSome { cids, limit_bytes, check: IntegrityCheck::Checksum };
        Box::pin(self.clone().read_some(some))
    }

    fn check_room(&self, new_bytes: u64) -> Answer<'static, Result<(), BlobError>> {
        let store = self.clone();
        Box::pin(async move { store.await_room(new_bytes).await })
    }

    fn sizes(&self, cids: Vec<Cid>) -> Answer<'static, Result<Vec<Option<u64>>, BlobError>> {
        let store = self.clone();
        Box::pin(async move {
            let recent = |cid| Some(Some(store.0.shared.recent.get(cid)?.len() as u64));
            if let Some(sizes) = cids.iter().map(recent).collect() {
                return Ok(sizes);
            }
            Self::sizes(&store, cids).await.map_err(|error| match error {
                Error::Blob(error) => error,
                other => BlobError::Io(other.to_string()),
            })
        })
    }

    fn has(&self, cids: Vec<Cid>) -> Answer<'static, Result<Vec<bool>, BlobError>> {
        let store = self.clone();
        Box::pin(async move {
            let inner = &store.0;
            if cids.iter().all(|cid| inner.shared.recent.has(cid)) {
                return Ok(vec![true; cids.len()]);
            }
            if store.sees_cold() {
                return Ok(store.states(cids).await?.iter().map(BlockState::is_present).collect());
            }
            inner
                .readers
                .ask(|reply| ReadRequest::Has(cids, reply))
                .await
                .unwrap_or_else(thread_died)
        })
    }
}

impl Inner {
    /// Prepares blobs for writing, large puts on several threads. Each thread gets its whole share
    /// at a time, because waking a thread can take longer than checking a megabyte.
    async fn prepare<B: Send + 'static>(
        &self,
        blobs: Vec<B>,
        cost_bytes: fn(&B) -> usize,
        check: fn(B) -> Result<Checked, BlobError>,
    ) -> Result<Vec<PreparedBlob>, BlobError> {
        let make_all =
            move |packs: &Packs, blobs: Vec<B>| -> Result<Vec<PreparedBlob>, BlobError> {
                let make = |blob: Checked| {
                    packs.checked.remember(&blob);
                    PreparedBlob::of(blob)
                };
                blobs.into_iter().map(|blob| check(blob).map(make)).collect()
            };
        let all_bytes: usize = blobs.iter().map(cost_bytes).sum();
        if all_bytes <= CHECK_BYTES {
            return make_all(&self.shared.packs, blobs);
        }
        let checkers = (all_bytes / CHECK_SHARE_BYTES).clamp(1, self.shared.config.checkers);
        let shares = shares(blobs, all_bytes.div_ceil(checkers), cost_bytes);
        let checks = shares.into_iter().map(|share| async {
            let shared = self.shared.clone();
            // The caller may be gone.
            let check = |reply: oneshot::Sender<_>| -> Check {
                Box::new(move || drop(reply.send(make_all(&shared.packs, share))))
            };
            self.checks.ask(check).await.unwrap_or_else(thread_died)
        });
        Ok(try_join_all(checks).await?.into_iter().flatten().collect::<Vec<PreparedBlob>>())
    }

    /// Refuses blobs above the size limit.
    fn check_sizes<'a>(&self, mut blobs: impl Iterator<Item = &'a Bytes>) -> Result<(), BlobError> {
        let limit_bytes = self.shared.config.max_blob_bytes;
        match blobs.find(|bytes| bytes.len() > limit_bytes) {
            Some(bytes) => Err(BlobError::TooLarge { size_bytes: bytes.len(), limit_bytes }),
            None => Ok(()),
        }
    }

    async fn write(&self, put: Put) -> Result<(), BlobError> {
        self.writer.ask(|reply| Job::Put(put, reply)).await.unwrap_or_else(thread_died)
    }

    async fn read_some(&self, some: GetSome) -> Result<Vec<Option<Bytes>>, BlobError> {
        if let Some(found) = self.shared.recent.get_some(&some.cids, some.limit_bytes) {
            return Ok(found.into_iter().map(Some).collect());
        }
        self.readers
            .ask(|reply| ReadRequest::GetSome(some, reply))
            .await
            .unwrap_or_else(thread_died)
    }
}

/// Splits blobs, in order, into shares that cost at least `min_bytes` each, except for the last
/// one.
fn shares<B>(blobs: Vec<B>, min_bytes: usize, cost_bytes: fn(&B) -> usize) -> Vec<Vec<B>> {
    let mut shares = Vec::new();
    let mut share_bytes = min_bytes;
    for blob in blobs {
        if share_bytes >= min_bytes {
            shares.push(Vec::new());
            share_bytes = 0;
        }
        share_bytes += cost_bytes(&blob);
        shares.last_mut().expect("the first one opens a share").push(blob);
    }
    shares
}

fn thread_died<T>() -> Result<T, BlobError> {
    Err(BlobError::Io("a thread of the store died; restart the node".into()))
}

#[cfg(test)]
mod tests;
