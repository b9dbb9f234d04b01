//! Fetches many blobs of known sizes, in several requests at a time.
//!
//! Most sessions take batches from the start and ask the caller's sources. A few take them from the
//! end and first ask other connected members, which may have a large file already.

use super::{
    FetchError, Fetcher, arrivals::Goal, referrals::MIN_REFERRED_BYTES, request::MAX_REQUEST_BLOBS,
    session::Session,
};
use concurrency::lock;
use futures::future::try_join_all;
use identity::PublicKey;
use objects::{CHUNK_BYTES, Cid};
use std::{
    collections::{HashSet, VecDeque},
    hash::{BuildHasher, RandomState},
    sync::{Mutex, atomic::AtomicU64},
};

/// Small batches are passed on sooner, and large ones fill a long, fast link. So they grow from
/// the first size to the second once there would be more than this many.
const ENOUGH_BATCHES: u64 = 128;
const MIN_BATCH_BYTES: u64 = CHUNK_BYTES as u64;
const MAX_BATCH_BYTES: u64 = 4 * MIN_BATCH_BYTES;
/// How many other members may send at the same time, and how many are asked in total.
const MAX_HOLDERS: usize = 3;
const MAX_CANDIDATES: usize = 16;
/// A larger fetch first asks the store whether it has room.
const UNCHECKED_BYTES: u64 = 16 << 20;

struct Batch {
    cids: Vec<Cid>,
    size_bytes: u64,
}

impl Fetcher {
    /// As [`Self::fetch_all`], for blobs whose sizes are roughly known.
    ///
    /// # Errors
    /// As [`Self::fetch_all`], and [`FetchError::Content`] once more than `limit_bytes` arrive.
    pub async fn fetch_sized(
        &self,
        blobs: &[(Cid, u64)],
        from: &[PublicKey],
        limit_bytes: u64,
    ) -> Result<(), FetchError> {
        let here = self.blobs.has(blobs.iter().map(|(cid, _)| *cid).collect()).await?;
        let mut seen = HashSet::new();
        let mut missing = Vec::new();
        for (&(cid, size_bytes), is_here) in blobs.iter().zip(here) {
            if !is_here && seen.insert(cid) {
                missing.push((cid, size_bytes.min(MAX_BATCH_BYTES)));
            }
        }
        let new_bytes: u64 = missing.iter().map(|(_, size_bytes)| size_bytes).sum();
        if new_bytes > UNCHECKED_BYTES {
            self.blobs.check_room(new_bytes).await?;
        }
        let _tracked = self.progress.as_ref().map(|progress| progress.track(&missing));
        let batches = batches(&missing);
        // Most sessions wait for a stream or for a detour, and hold no blob.
        let sessions = batches.len().min(2 * self.inner.config.fetch_window);
        let holders = (batches.len() - sessions).min(MAX_HOLDERS);
        let candidates = &Mutex::new(if holders > 0 { self.candidates(from) } else { Vec::new() });
        let batches = &Mutex::new(batches);
        let room_bytes = &AtomicU64::new(limit_bytes);
        let run = |index| async move {
            let mut session = Session::new(self, from);
            session.candidates = (index >= sessions).then_some(candidates);
            loop {
                let batch = match session.candidates {
                    Some(_) => lock(batches).pop_back(),
                    None => lock(batches).pop_front(),
                };
                let Some(batch) = batch else { return Ok::<_, FetchError>(()) };
                session.is_bulk = batch.size_bytes >= MIN_REFERRED_BYTES as u64;
                session.get(&batch.cids, Goal::Store(room_bytes)).await?;
            }
        };
        try_join_all((0..sessions + holders).map(run)).await.map(drop)
    }

    /// From the end: near peers, the caller's other sources, then the rest in random order, so that
    /// the nodes of a job ask different ones and no peer comes first by its key. If nodes in
    /// this location may need the blobs too, farther peers are left out: each would send them again.
    fn candidates(&self, from: &[PublicKey]) -> Vec<PublicKey> {
        let order = RandomState::new();
        let mut peers = self.inner.streams.peers();
        peers.retain(|peer| from.first() != Some(peer));
        let streams = &self.inner.streams;
        let here = streams.location_of(&streams.me());
        let is_near = |peer: &PublicKey| here.is_some() && streams.location_of(peer) == here;
        if self.passes_on && peers.iter().any(is_near) {
            peers.retain(is_near);
        }
        peers.sort_by_key(|peer| (is_near(peer), from.contains(peer), order.hash_one(peer)));
        peers.split_off(peers.len().saturating_sub(MAX_CANDIDATES))
    }
}

fn batches(blobs: &[(Cid, u64)]) -> VecDeque<Batch> {
    let total_bytes: u64 = blobs.iter().map(|(_, size_bytes)| size_bytes).sum();
    let max_bytes = (total_bytes / ENOUGH_BATCHES).clamp(MIN_BATCH_BYTES, MAX_BATCH_BYTES);
    let mut batches = VecDeque::<Batch>::new();
    for &(cid, size_bytes) in blobs {
        let has_room = |batch: &&mut Batch| {
            batch.cids.len() < MAX_REQUEST_BLOBS && batch.size_bytes + size_bytes <= max_bytes
        };
        match batches.back_mut().filter(has_room) {
            Some(batch) => {
                batch.cids.push(cid);
                batch.size_bytes += size_bytes;
            }
            None => batches.push_back(Batch { cids: vec![cid], size_bytes }),
        }
    }
    batches
}
