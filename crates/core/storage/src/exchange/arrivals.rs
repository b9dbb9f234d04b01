//! Collects the blobs of one fetch: those that the store has, and those that peers send.

use super::{FetchError, Fetcher, read_all};
use bytes::Bytes;
use concurrency::lock;
use objects::{Checked, Cid};
use protocol::port::BlobError;
use std::{
    collections::HashMap,
    sync::{
        Mutex, OnceLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

/// What a caller wants of its blobs.
#[derive(Clone, Copy)]
pub(super) enum Goal<'a> {
    /// Their bytes.
    Read,
    /// Only that the store has them. The counter has the bytes that may still arrive.
    Store(&'a AtomicU64),
}

pub(super) struct Arrivals<'a> {
    pub(super) fetcher: &'a Fetcher,
    goal: Goal<'a>,
    /// The bytes are empty unless the goal is to read them.
    pub(super) found: Mutex<HashMap<Cid, Bytes>>,
    /// Peers may have what a tier does not deliver. If not, the tier is the cause.
    pub(super) tier_error: OnceLock<BlobError>,
    /// Received since blobs were last stored.
    partial_bytes: AtomicU64,
}

impl<'a> Arrivals<'a> {
    pub(super) fn new(fetcher: &'a Fetcher, goal: Goal<'a>) -> Self {
        Self {
            fetcher,
            goal,
            found: Mutex::default(),
            tier_error: OnceLock::new(),
            partial_bytes: 0.into(),
        }
    }

    pub(super) fn has(&self, cid: &Cid) -> bool {
        lock(&self.found).contains_key(cid)
    }

    pub(super) fn missing(&self, cids: &[Cid]) -> Vec<Cid> {
        cids.iter().filter(|cid| !self.has(cid)).copied().collect()
    }

    pub(super) async fn look_in_store(&self, cids: &[Cid]) -> Result<(), BlobError> {
        let blobs = &*self.fetcher.blobs;
        let stored = match self.goal {
            Goal::Read => match read_all(blobs, cids).await {
                Err(error @ BlobError::Tier(_)) => {
                    self.tier_error.get_or_init(|| error);
                    return Ok(());
                }
                stored => stored?,
            },
            Goal::Store(_) => {
                let here = blobs.has(cids.to_vec()).await?;
                here.into_iter().map(|is_here| is_here.then(Bytes::new)).collect()
            }
        };
        for (cid, bytes) in cids.iter().zip(stored) {
            if let Some(bytes) = bytes {
                self.add(*cid, bytes, None);
            }
        }
        Ok(())
    }

    /// Stores blobs that a peer has sent.
    pub(super) async fn keep(&self, mut blobs: Vec<Checked>) -> Result<(), FetchError> {
        blobs.retain(|blob| !self.has(&blob.block().cid));
        let blocks: Vec<_> = blobs.iter().map(|blob| blob.block().clone()).collect();
        let Some(first) = blocks.first() else {
            self.forget_partial();
            return Ok(());
        };
        if let Goal::Store(room_bytes) = self.goal {
            let size_bytes = blocks.iter().map(|block| block.bytes.len() as u64).sum();
            let too_large = |limit_bytes| objects::Error::FileTooLarge {
                cid: first.cid,
                size_bytes,
                limit_bytes,
            };
            let take = |room_bytes: u64| room_bytes.checked_sub(size_bytes);
            room_bytes.fetch_update(Relaxed, Relaxed, take).map_err(too_large)?;
        }
        match self.fetcher.blobs.put_checked(blobs).await {
            Err(error) if !self.fetcher.must_store && matches!(self.goal, Goal::Read) => {
                tracing::debug!(%error, "a fetched blob was read, but not stored");
            }
            stored => stored?,
        }
        self.forget_partial();
        for block in blocks {
            let size_bytes = block.bytes.len() as u64;
            let bytes = if matches!(self.goal, Goal::Read) { block.bytes } else { Bytes::new() };
            self.add(block.cid, bytes, Some(size_bytes));
        }
        Ok(())
    }

    pub(super) fn count_partial(&self, bytes: u64) {
        if let Some(progress) = &self.fetcher.progress {
            progress.add_partial(bytes);
            self.partial_bytes.fetch_add(bytes, Relaxed);
        }
    }

    fn forget_partial(&self) {
        if let Some(progress) = &self.fetcher.progress {
            progress.remove_partial(self.partial_bytes.swap(0, Relaxed));
        }
    }

    fn add(&self, cid: Cid, bytes: Bytes, received_bytes: Option<u64>) {
        lock(&self.found).insert(cid, bytes);
        if let Some(progress) = &self.fetcher.progress {
            progress.complete(&cid, received_bytes);
        }
    }
}

impl Drop for Arrivals<'_> {
    fn drop(&mut self) {
        self.forget_partial();
    }
}
