//! A cache of small blobs that were written recently, because most of them are read soon and many
//! times.

use bytes::Bytes;
use concurrency::lock;
use objects::Cid;
use std::{
    collections::{HashMap, VecDeque},
    sync::Mutex,
};

/// Size of all blobs in the cache.
const MAX_BYTES: usize = 32 << 20;
/// Size of the largest blob that is cached. Every Python call has an input of 95 kB.
pub(super) const SMALL_BYTES: usize = 128 << 10;

/// The most recent small blobs. They are durable and were checked. When the cache is full, the
/// oldest ones are dropped.
#[derive(Debug, Default)]
pub(super) struct RecentBlobs(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    blobs: HashMap<Cid, Bytes>,
    order: VecDeque<Cid>,
    size_bytes: usize,
}

/// Copies the small ones of some blobs.
pub(super) fn copy_small<'a>(
    blobs: impl Iterator<Item = (&'a Cid, &'a Bytes)>,
) -> Vec<(Cid, Bytes)> {
    let small = |(_, bytes): &(&Cid, &Bytes)| bytes.len() <= SMALL_BYTES;
    // A copy, because the bytes may be a part of a much larger buffer.
    let copied = |(cid, bytes): (&Cid, &Bytes)| (*cid, Bytes::copy_from_slice(bytes));
    blobs.filter(small).map(copied).collect()
}

impl RecentBlobs {
    pub(super) fn insert(&self, blobs: Vec<(Cid, Bytes)>) {
        let mut state = lock(&self.0);
        for (cid, bytes) in blobs {
            state.size_bytes += bytes.len();
            match state.blobs.insert(cid, bytes) {
                Some(before) => state.size_bytes -= before.len(),
                None => state.order.push_back(cid),
            }
        }
        while state.size_bytes > MAX_BYTES {
            let Some(oldest) = state.order.pop_front() else { break };
            let size_bytes = state.blobs.remove(&oldest).map_or(0, |bytes| bytes.len());
            state.size_bytes -= size_bytes;
        }
    }

    /// Drops blobs that the store does not have any more.
    pub(super) fn forget<'a>(&self, cids: impl Iterator<Item = &'a Cid>) {
        let mut state = lock(&self.0);
        let mut is_any = false;
        for cid in cids {
            if let Some(bytes) = state.blobs.remove(cid) {
                state.size_bytes -= bytes.len();
                is_any = true;
            }
        }
        if is_any {
            let State { blobs, order, .. } = &mut *state;
            order.retain(|cid| blobs.contains_key(cid));
        }
    }

    pub(super) fn has(&self, cid: &Cid) -> bool {
        lock(&self.0).blobs.contains_key(cid)
    }

    pub(super) fn get(&self, cid: &Cid) -> Option<Bytes> {
        lock(&self.0).blobs.get(cid).cloned()
    }

    /// The first of these blobs, at least one and at most `limit_bytes` together; `None` if the
    /// first one is not in the cache.
    pub(super) fn get_some(&self, cids: &[Cid], limit_bytes: usize) -> Option<Vec<Bytes>> {
        let state = lock(&self.0);
        let (mut found, mut size_bytes) = (Vec::with_capacity(cids.len()), 0);
        for cid in cids {
            let Some(bytes) = state.blobs.get(cid) else { break };
            size_bytes += bytes.len();
            if size_bytes > limit_bytes && !found.is_empty() {
                break;
            }
            found.push(bytes.clone());
        }
        (!found.is_empty()).then_some(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::Codec;

    fn small_of(blobs: &[(Cid, Bytes)]) -> Vec<(Cid, Bytes)> {
        copy_small(blobs.iter().map(|(cid, bytes)| (cid, bytes)))
    }

    fn blob(n: u32, size_bytes: usize) -> (Cid, Bytes) {
        let mut bytes = vec![0; size_bytes];
        bytes[..4].copy_from_slice(&n.to_be_bytes());
        (Cid::of(Codec::Raw, &bytes), bytes.into())
    }

    #[test]
    fn large_blobs_are_not_cached_and_the_oldest_are_dropped_first() {
        let recent = RecentBlobs::default();
        assert!(small_of(&[blob(0, SMALL_BYTES + 1)]).is_empty());
        let count = MAX_BYTES / SMALL_BYTES;
        for n in 0..=count {
            recent.insert(small_of(&[blob(n as u32, SMALL_BYTES)]));
        }
        assert!(!recent.has(&blob(0, SMALL_BYTES).0));
        assert!(recent.has(&blob(1, SMALL_BYTES).0));
        recent.insert(small_of(&[blob(1, SMALL_BYTES)]));
        assert_eq!(lock(&recent.0).size_bytes, MAX_BYTES, "the same one counts once");
        recent.forget([blob(1, SMALL_BYTES).0].iter());
        assert!(!recent.has(&blob(1, SMALL_BYTES).0));
        assert_eq!(lock(&recent.0).size_bytes, MAX_BYTES - SMALL_BYTES);
    }

    #[test]
    fn get_some_returns_the_first_blobs_within_the_limit() {
        let recent = RecentBlobs::default();
        let blobs: Vec<_> = (0..3).map(|n| blob(n, 1_000)).collect();
        recent.insert(small_of(&blobs));
        let cids: Vec<_> = blobs.iter().map(|(cid, _)| *cid).collect();
        let count = |cids: &[Cid], limit| recent.get_some(cids, limit).map(|found| found.len());
        assert_eq!(count(&cids, 10_000), Some(3));
        assert_eq!(count(&cids, 2_500), Some(2));
        assert_eq!(count(&cids, 10), Some(1));
        assert_eq!(count(&[blob(9, 10).0, cids[0]], 10_000), None);
        assert_eq!(count(&[cids[0], blob(9, 10).0], 10_000), Some(1));
    }
}
