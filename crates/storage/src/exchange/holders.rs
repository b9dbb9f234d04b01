//! Fetches the blocks of a large file from several holders at once.
//!
//! One session goes through the file from its start, as any fetch does. Further peers work from the
//! end, and the session skips what they have delivered. So the fetch never waits for one of them.

use super::{FetchError, Fetcher, session::Session};
use futures::{StreamExt, future, stream};
use identity::PublicKey;
use objects::Cid;
use std::{
    collections::HashSet,
    hash::{BuildHasher, RandomState},
    pin::pin,
    sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed},
};

/// A file with fewer requests is not worth asking further peers.
const MIN_BATCHES: usize = 3;
/// Further peers that send at the same time. Each costs the memory of one request.
const MAX_FURTHER_HOLDERS: usize = 3;
/// Further peers that are asked for one file. A peer that lacks a block is not asked again.
const MAX_CANDIDATES: usize = 16;

struct Transfer<'a> {
    batches: Vec<Batch<'a>>,
    /// The batch that the main session is at.
    front: AtomicUsize,
    loaded_bytes: AtomicU64,
    limit_bytes: u64,
}

struct Batch<'a> {
    cids: &'a [Cid],
    /// By a further peer.
    is_taken: AtomicBool,
    is_done: AtomicBool,
}

impl Fetcher {
    /// Returns whether all blocks are in the store now. They are not if they are too few for several
    /// holders, or have more than `limit_bytes`.
    pub(super) async fn fetch_from_holders(
        &self,
        mut cids: Vec<Cid>,
        from: &[PublicKey],
        limit_bytes: u64,
    ) -> Result<bool, FetchError> {
        let mut seen = HashSet::new();
        cids.retain(|cid| seen.insert(*cid));
        let batch = |cids| Batch { cids, is_taken: false.into(), is_done: false.into() };
        let batches: Vec<_> = cids.chunks(self.inner.config.fetch_window).map(batch).collect();
        if batches.len() < MIN_BATCHES {
            return Ok(cids.is_empty());
        }
        let transfer = &Transfer { batches, front: 0.into(), loaded_bytes: 0.into(), limit_bytes };
        let session = |peers: &[PublicKey]| Session::new(self.inner.clone(), peers);
        let sessions: Vec<_> = self.candidates(from).iter().map(|peer| session(&[*peer])).collect();
        let main = pin!(transfer.load_from_start(session(from)));
        let further = stream::iter(sessions)
            .for_each_concurrent(MAX_FURTHER_HOLDERS, |session| transfer.load_from_end(session));
        match future::select(main, pin!(further)).await {
            future::Either::Left((result, _)) => result,
            future::Either::Right(((), main)) => main.await,
        }
    }

    /// The caller's other sources, then the connected peers in random order, so that the nodes of a
    /// job ask different ones and no peer comes first by its key.
    fn candidates(&self, from: &[PublicKey]) -> Vec<PublicKey> {
        let (order, mut others) = (RandomState::new(), self.inner.streams.peers());
        others.retain(|peer| !from.contains(peer));
        others.sort_by_key(|peer| order.hash_one(peer));
        from.iter().skip(1).copied().chain(others).take(MAX_CANDIDATES).collect()
    }
}

impl Transfer<'_> {
    async fn load_from_start(&self, mut session: Session) -> Result<bool, FetchError> {
        for (index, batch) in self.batches.iter().enumerate() {
            self.front.store(index, Relaxed);
            if self.is_within_limit() && !batch.is_done.load(Relaxed) {
                self.load(batch, &mut session).await?;
            }
        }
        Ok(self.is_within_limit())
    }

    async fn load_from_end(&self, mut session: Session) {
        while self.is_within_limit()
            && let Some(batch) = self.take_last()
        {
            if let Err(error) = self.load(batch, &mut session).await {
                tracing::debug!(%error, "a further peer does not deliver a large file");
                batch.is_taken.store(false, Relaxed);
                return;
            }
        }
    }

    fn take_last(&self) -> Option<&Batch<'_>> {
        let ahead = &self.batches[self.front.load(Relaxed) + 1..];
        ahead.iter().rfind(|batch| !batch.is_taken.swap(true, Relaxed))
    }

    async fn load(&self, batch: &Batch<'_>, session: &mut Session) -> Result<(), FetchError> {
        let blocks = session.load(batch.cids).await?;
        if !batch.is_done.swap(true, Relaxed) {
            self.loaded_bytes.fetch_add(blocks.values().map(|it| it.len() as u64).sum(), Relaxed);
        }
        Ok(())
    }

    fn is_within_limit(&self) -> bool {
        self.loaded_bytes.load(Relaxed) <= self.limit_bytes
    }
}
