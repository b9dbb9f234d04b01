//! Keeps fetched shards in memory for as long as the decoder needs them.

use bytes::Bytes;
use concurrency::lock;
use futures::{FutureExt, future};
use objects::Cid;
use protocol::port::{Answer, BlobError, Blobs};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};

/// Blobs in memory. The store keeps a blob only while there is a lease for it, so the leases bound
/// the memory. A fetcher of its own writes to it, and checks every blob before.
#[derive(Clone, Default)]
pub(super) struct TempStore(Arc<Mutex<HashMap<Cid, Slot>>>);

#[derive(Default)]
struct Slot {
    leases: usize,
    bytes: Option<Bytes>,
}

/// Keeps some blobs in a [`TempStore`] until it is dropped.
pub(super) struct Lease {
    temp_store: TempStore,
    cids: Vec<Cid>,
}

impl TempStore {
    pub(super) fn lease(&self, cids: Vec<Cid>) -> Lease {
        let mut slots = lock(&self.0);
        for cid in &cids {
            slots.entry(*cid).or_default().leases += 1;
        }
        drop(slots);
        Lease { temp_store: self.clone(), cids }
    }

    fn read(&self, cid: &Cid) -> Option<Bytes> {
        lock(&self.0).get(cid).and_then(|slot| slot.bytes.clone())
    }
}

impl Lease {
    /// A blob, if it has been stored.
    pub(super) fn get(&self, cid: &Cid) -> Option<Bytes> {
        self.temp_store.read(cid)
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let mut slots = lock(&self.temp_store.0);
        for cid in &self.cids {
            if let Some(slot) = slots.get_mut(cid) {
                slot.leases -= 1;
                if slot.leases == 0 {
                    slots.remove(cid);
                }
            }
        }
    }
}

impl Blobs for TempStore {
    fn put(&self, blobs: Vec<(Cid, Bytes)>) -> Answer<'static, Result<(), BlobError>> {
        let temp_store = self.clone();
        future::lazy(move |_| {
            let mut slots = lock(&temp_store.0);
            for (cid, bytes) in blobs {
                if let Some(slot) = slots.get_mut(&cid) {
                    slot.bytes = Some(bytes);
                }
            }
            Ok(())
        })
        .boxed()
    }

    fn get(&self, cid: Cid) -> Answer<'static, Result<Option<Bytes>, BlobError>> {
        future::ready(Ok(self.read(&cid))).boxed()
    }

    fn get_some(
        &self,
        cids: Vec<Cid>,
        limit_bytes: usize,
    ) -> Answer<'static, Result<Vec<Option<Bytes>>, BlobError>> {
        let (mut found, mut size_bytes) = (Vec::new(), 0_usize);
        for cid in &cids {
            let blob = self.read(cid);
            size_bytes = size_bytes.saturating_add(blob.as_ref().map_or(0, Bytes::len));
            if size_bytes > limit_bytes && !found.is_empty() {
                break;
            }
            found.push(blob);
        }
        future::ready(Ok(found)).boxed()
    }

    fn has(&self, cids: Vec<Cid>) -> Answer<'static, Result<Vec<bool>, BlobError>> {
        let has = cids.iter().map(|cid| self.read(cid).is_some()).collect();
        future::ready(Ok(has)).boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Block, Codec};

    #[tokio::test]
    async fn blobs_are_kept_as_long_as_they_are_leased() {
        let temp_store = TempStore::default();
        let [a, b] = [b"a", b"b"].map(|bytes| Block::of(Codec::Raw, bytes.as_slice()));
        let (first, second) = (temp_store.lease(vec![a.cid]), temp_store.lease(vec![a.cid]));
        let blobs = vec![(a.cid, a.bytes.clone()), (b.cid, b.bytes)];
        temp_store.put(blobs).await.expect("memory takes it");
        assert_eq!(temp_store.has(vec![a.cid, b.cid]).await, Ok(vec![true, false]));
        drop(first);
        assert_eq!(second.get(&a.cid), Some(a.bytes));
        drop(second);
        assert!(lock(&temp_store.0).is_empty());
    }
}
