//! Counts the bytes that some fetches need, and those that have arrived.

use concurrency::lock;
use objects::Cid;
use std::{collections::HashMap, sync::Mutex};

/// The progress of several fetches. A blob that several of them need counts once.
#[derive(Default, Debug)]
pub struct FetchProgress(Mutex<Counts>);

#[derive(Default, Debug)]
struct Counts {
    /// The size of each blob, and the number of fetches that wait for it.
    missing: HashMap<Cid, (u64, usize)>,
    missing_bytes: u64,
    done_bytes: u64,
    /// Received, but not stored yet.
    partial_bytes: u64,
}

/// Dropping it takes back the blobs that no fetch waits for any more.
pub(super) struct Tracked<'a> {
    progress: &'a FetchProgress,
    blobs: &'a [(Cid, u64)],
}

impl FetchProgress {
    /// The bytes that were missing, as far as they are known.
    pub fn total_bytes(&self) -> u64 {
        let counts = lock(&self.0);
        counts.done_bytes + counts.missing_bytes
    }

    /// The bytes that have arrived. Those of an incomplete blob are lost if its request fails.
    pub fn done_bytes(&self) -> u64 {
        let counts = lock(&self.0);
        counts.done_bytes + counts.partial_bytes.min(counts.missing_bytes)
    }

    pub(super) fn add_partial(&self, bytes: u64) {
        lock(&self.0).partial_bytes += bytes;
    }

    pub(super) fn remove_partial(&self, bytes: u64) {
        lock(&self.0).partial_bytes -= bytes;
    }

    pub(super) fn track<'a>(&'a self, blobs: &'a [(Cid, u64)]) -> Tracked<'a> {
        let Counts { missing, missing_bytes, .. } = &mut *lock(&self.0);
        for &(cid, size_bytes) in blobs {
            let (_, fetches) = missing.entry(cid).or_insert_with(|| {
                *missing_bytes += size_bytes;
                (size_bytes, 0)
            });
            *fetches += 1;
        }
        Tracked { progress: self, blobs }
    }

    /// `received_bytes` is `None` for a blob that was found in the store.
    pub(super) fn complete(&self, cid: &Cid, received_bytes: Option<u64>) {
        let mut counts = lock(&self.0);
        let (expected_bytes, _) = counts.missing.remove(cid).unwrap_or_default();
        counts.missing_bytes -= expected_bytes;
        counts.done_bytes += received_bytes.unwrap_or(expected_bytes);
    }
}

impl Drop for Tracked<'_> {
    fn drop(&mut self) {
        let Counts { missing, missing_bytes, .. } = &mut *lock(&self.progress.0);
        for (cid, _) in self.blobs {
            match missing.get_mut(cid) {
                Some((size_bytes, 1)) => {
                    *missing_bytes -= *size_bytes;
                    missing.remove(cid);
                }
                Some((_, fetches)) => *fetches -= 1,
                None => {}
            }
        }
    }
}
