//! Fetches or reconstructs the shards that a placement gives to this node, and pins them.

use super::{
    Error, LendingQuota,
    pages::{Pages, max_pages_bytes, shards, slot_bytes},
    shard_collector::{LostShards, SHARDS_PER_REQUEST, ShardCollector, batches},
    shard_manager::Inner,
    shard_registry::{self, Record},
    wire,
};
use crate::exchange::FetchError;
use futures::{StreamExt, TryStreamExt, stream};
use identity::{PublicKey, Signed};
use objects::Cid;
use protocol::{
    Groups, Manifest, Time,
    durability::{KeepReply, NotKept, Placement},
    port::Stream,
};
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

/// Reports within `progress_ms` while a batch of shards is under way.
const KEEPALIVES_PER_TIMEOUT: u64 = 4;
/// Such reports for one batch, so that a stuck disk ends in a timeout: by default after an hour.
const MAX_KEEPALIVES: usize = 240;

/// A request to this node to store the shards of its slots.
pub(super) struct StoreRequest<'a> {
    pub(super) node: PublicKey,
    /// Decides whether the node may ask. `None` if this node asks itself: then there is no limit
    /// either.
    pub(super) lending: Option<&'a dyn LendingQuota>,
    /// Nodes that may have the same shards.
    pub(super) from: Vec<PublicKey>,
    /// Maximum number of bytes per second.
    pub(super) pace: Option<u64>,
    /// The stream on which progress is reported.
    pub(super) stream: Option<&'a mut Stream>,
}

/// Reports progress, and waits when the transfer is faster than the pace allows.
struct ProgressMeter<'a> {
    inner: &'a Inner,
    stream: Option<&'a mut Stream>,
    pace: Option<u64>,
    start: Time,
    reported: u64,
    /// Bytes that are in the store.
    stored: u64,
    /// Bytes that were transferred for that.
    transferred: u64,
    of: u64,
}

impl ProgressMeter<'_> {
    async fn add(&mut self, stored: u64, transferred: u64) -> Result<(), Error> {
        self.stored += stored;
        self.transferred += transferred;
        let clock = &*self.inner.parts.steady;
        if stored > 0 {
            self.report().await?;
        }
        if let Some(pace) = self.pace.filter(|pace| *pace > 0) {
            let due = self.start.after_ms(self.transferred.saturating_mul(1000) / pace);
            if due > clock.now() {
                clock.until(due).await;
            }
        }
        Ok(())
    }

    /// Keeps the requesting node waiting for a batch, which takes minutes on a slow link. A fetch
    /// that stalls fails by itself.
    async fn wait_for<T>(
        &mut self,
        batch: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let mut batch = std::pin::pin!(batch);
        let pause_ms = self.inner.parts.config.progress_ms / KEEPALIVES_PER_TIMEOUT;
        for _ in 0..MAX_KEEPALIVES {
            let pause = self.inner.parts.steady.pause(pause_ms);
            tokio::select! {
                biased;
                done = &mut batch => return done,
                () = pause => {}
            }
            self.report().await?;
        }
        batch.await
    }

    async fn report(&mut self) -> Result<(), Error> {
        let Some(stream) = &mut self.stream else { return Ok(()) };
        // The protocol demands that each report names more bytes than the last.
        self.reported = self.stored.max(self.reported + 1);
        let under = KeepReply::Under { bytes: self.reported, of: self.of.max(self.reported) };
        let parts = &self.inner.parts;
        wire::send(&*parts.steady, parts.config.request_ms, stream, &under).await.map_err(|error| {
            protocol::port::BlobError::Io(format!("the requesting node is gone: {error}")).into()
        })
    }
}

/// The nodes that may have shards as they are.
struct CopySources {
    nodes: Vec<PublicKey>,
    /// False once they had no shard of a chunk.
    may_copy: AtomicBool,
}

impl Inner {
    /// Stores and pins the shards of all slots that a placement gives to this node. Returns their
    /// size once they are durable.
    pub(super) async fn store_shards(
        &self,
        placement: Signed<Placement>,
        request: StoreRequest<'_>,
    ) -> Result<u64, NotKept> {
        let cid = placement.payload.manifest;
        let mut sources = vec![request.node];
        sources.extend(&request.from);
        let mut all = sources.clone();
        all.extend(&placement.payload.slots);
        let wrong = |error: protocol::Error| NotKept::Wrong(error.to_string());
        let (manifest, signed) = self.manifest(cid, &all).await.map_err(refusal)?;
        Placement::check(&placement, &manifest, self.parts.network).map_err(wrong)?;
        if request.lending.is_some_and(|lending| !lending.may_keep(request.node, manifest.by)) {
            return Err(NotKept::Stranger);
        }
        let known = self.registry.get(&cid);
        let before = known.as_ref().and_then(|record| record.placement.as_deref());
        if before != Some(&placement) && !Placement::replaces(&placement, before, manifest.by) {
            return Err(NotKept::Outdated);
        }
        let slots = placement.payload.slots_of(&self.me());
        if slots.is_empty() {
            return Err(NotKept::Wrong("the placement gives no slot to this node".into()));
        }
        let limit_bytes =
            if request.lending.is_some() { self.parts.config.lend_bytes } else { u64::MAX };
        let reserved = self.reserve(cid, max_pages_bytes(&manifest.payload), limit_bytes)?;
        // Nothing is stored before this line, so a node without permission cannot fill the store.
        let stored = self.parts.blobs.put(vec![(cid, signed)]).await;
        stored.map_err(|error| refusal(error.into()))?;
        let pages = self.parts.fetcher.fetch_all(&manifest.payload.pages, &all).await;
        pages.map_err(|error| refusal(error.into()))?;
        let bytes = slot_bytes(&*self.parts.blobs, &manifest.payload).await.map_err(refusal)?;
        let bytes = slots.iter().map(|slot| bytes[*slot]).sum();
        drop(reserved);
        let _reserved = self.reserve(cid, bytes, limit_bytes)?;

        let start = self.parts.steady.now();
        let StoreRequest { stream, pace, .. } = request;
        let (reported, stored, transferred) = (0, 0, 0);
        let mut meter = ProgressMeter {
            inner: self,
            stream,
            pace,
            start,
            reported,
            stored,
            transferred,
            of: bytes,
        };
        let placed = &placement.payload;
        let taken = self.fetch_slots(&manifest.payload, placed, &slots, sources, &mut meter).await;
        taken.map_err(refusal)?;
        let record = Record {
            manifest: Arc::new(manifest),
            placement: Some(Arc::new(placement)),
            held_bytes: bytes,
        };
        self.write(cid, record).await.map_err(refusal)?;
        Ok(bytes)
    }

    fn reserve(
        &self,
        manifest: Cid,
        bytes: u64,
        limit_bytes: u64,
    ) -> Result<shard_registry::Reservation, NotKept> {
        self.registry.reserve(manifest, bytes, limit_bytes).map_err(|free| match free {
            Some(free_bytes) => NotKept::Full { free_bytes, wanted_bytes: bytes },
            None => NotKept::Busy,
        })
    }

    async fn fetch_slots(
        &self,
        manifest: &Manifest,
        placement: &Placement,
        slots: &[usize],
        mut sources: Vec<PublicKey>,
        meter: &mut ProgressMeter<'_>,
    ) -> Result<(), Error> {
        let collector = ShardCollector::new(self, placement);
        sources.retain(|node| *node != self.me());
        let sources =
            CopySources { may_copy: AtomicBool::new(!sources.is_empty()), nodes: sources };
        let mut pages = Pages::new(manifest);
        while let Some((number, page)) = pages.next(&*self.parts.blobs).await? {
            self.copy_page(&page, slots, placement, &sources, meter).await?;
            let lost = self.missing_shards(&page, slots, placement).await?;
            let config = &self.parts.config;
            let made = stream::iter(batches(lost, config.batch_bytes))
                .map(|batch| async {
                    let reads = batch.iter().map(|want| want.group.data.len() as u64).max();
                    Ok::<_, Error>((collector.restore(batch).await?, reads.unwrap_or(1)))
                })
                .buffer_unordered(config.batches_at_once.max(1));
            let mut made = std::pin::pin!(made);
            while let Some(((_, bytes), reads)) = meter.wait_for(made.try_next()).await? {
                meter.add(bytes, bytes * reads).await?;
            }
            self.pin_page(placement, number, &page, slots).await?;
        }
        Ok(())
    }

    /// Fetches shards of a page from nodes that may have them as they are.
    async fn copy_page(
        &self,
        page: &Groups,
        slots: &[usize],
        placement: &Placement,
        sources: &CopySources,
        meter: &mut ProgressMeter<'_>,
    ) -> Result<(), Error> {
        let own: Vec<(Cid, u64)> = shards(page, placement.slots.len())
            .filter(|(.., slot)| slots.contains(slot))
            .map(|(.., shard, _)| (shard.cid, u64::from(shard.bytes)))
            .collect();
        let chunks: Vec<_> = own.chunks(SHARDS_PER_REQUEST).map(<[_]>::to_vec).collect();
        let chunks = stream::iter(chunks)
            .map(|own| self.copy_chunk(own, sources))
            .buffered(self.parts.config.batches_at_once.max(1));
        let mut chunks = std::pin::pin!(chunks);
        while let Some((stored, transferred)) = meter.wait_for(chunks.try_next()).await? {
            meter.add(stored, transferred).await?;
        }
        Ok(())
    }

    /// Fetches some shards from nodes that may have them as they are. Returns the bytes that are in
    /// the store now, and the bytes that were transferred. Once the sources had no shard of a chunk
    /// they are not asked again.
    async fn copy_chunk(
        &self,
        own: Vec<(Cid, u64)>,
        sources: &CopySources,
    ) -> Result<(u64, u64), Error> {
        let cids: Vec<Cid> = own.iter().map(|(cid, _)| *cid).collect();
        let before = self.parts.blobs.has(cids.clone()).await?;
        let mut after = before.clone();
        if sources.may_copy.load(Ordering::Relaxed) && before.contains(&false) {
            match self.parts.fetcher.fetch_all(&cids, &sources.nodes).await {
                Ok(()) | Err(FetchError::NotFound { .. }) => {}
                Err(error) => return Err(error.into()),
            }
            after = self.parts.blobs.has(cids).await?;
            if after == before {
                sources.may_copy.store(false, Ordering::Relaxed);
            }
        }
        let bytes = |is: &[bool]| -> u64 {
            own.iter().zip(is).filter(|(_, is)| **is).map(|((_, bytes), _)| *bytes).sum()
        };
        let (before, after) = (bytes(&before), bytes(&after));
        Ok((after, after - before))
    }

    /// The shards of this node's slots in a page that the store lacks.
    async fn missing_shards(
        &self,
        page: &Groups,
        slots: &[usize],
        placement: &Placement,
    ) -> Result<Vec<LostShards>, Error> {
        let own: Vec<_> =
            shards(page, placement.slots.len()).filter(|(.., slot)| slots.contains(slot)).collect();
        let cids: Vec<Cid> = own.iter().map(|(.., shard, _)| shard.cid).collect();
        let here = self.parts.blobs.has(cids).await?;
        let mut lost: BTreeMap<u64, LostShards> = BTreeMap::new();
        for ((number, group, place, ..), _) in own.into_iter().zip(here).filter(|(_, is)| !is) {
            let new = || LostShards { number, group: group.clone(), places: Vec::new() };
            lost.entry(number).or_insert_with(new).places.push(place);
        }
        Ok(lost.into_values().collect())
    }

    async fn pin_page(
        &self,
        placement: &Placement,
        number: usize,
        page: &Groups,
        slots: &[usize],
    ) -> Result<(), Error> {
        let own = shards(page, placement.slots.len()).filter(|(.., slot)| slots.contains(slot));
        let mut cids: Vec<Cid> = own.map(|(.., shard, _)| shard.cid).collect();
        cids.sort_unstable();
        cids.dedup();
        let label = shard_registry::shards_label(&placement.manifest, number);
        Ok(self.parts.keep.keep(label, cids).await?)
    }

    /// Takes over a placement that another node sent, and releases the shards of slots that this
    /// node lost.
    pub(super) async fn accept_placement(
        &self,
        placement: Signed<Placement>,
    ) -> Result<(), NotKept> {
        let cid = placement.payload.manifest;
        let Some(record) = self.registry.get(&cid) else { return Ok(()) };
        let wrong = |error: protocol::Error| NotKept::Wrong(error.to_string());
        Placement::check(&placement, &record.manifest, self.parts.network).map_err(wrong)?;
        let me = self.me();
        let (before, now) =
            (shard_registry::slots_of(&record, &me), placement.payload.slots_of(&me));
        // A node that returns from an outage may send an old placement, which is not an offence.
        let is_new =
            Placement::replaces(&placement, record.placement.as_deref(), record.manifest.by);
        if is_new && now.iter().any(|slot| !before.contains(slot)) {
            return Err(NotKept::Wrong(
                "it gives slots to this node that it was not asked to keep".into(),
            ));
        }
        if record.placement.as_deref() == Some(&placement) {
            return Ok(());
        }
        match self.replace(cid, record, placement).await.map_err(refusal)? {
            true => Ok(()),
            false => Err(NotKept::Outdated),
        }
    }

    /// Releases the shards of slots that this node does not hold any more. `slots` are the ones
    /// that it still holds.
    pub(super) async fn release_slots(
        &self,
        cid: Cid,
        record: Record,
        slots: &[usize],
    ) -> Result<(), Error> {
        let Some(placement) = record.placement.clone() else { return Ok(()) };
        let mut bytes = 0;
        let mut pages = Pages::new(&record.manifest.payload);
        while let Some((number, page)) = pages.next(&*self.parts.blobs).await? {
            let placement = &placement.payload;
            let own = shards(&page, placement.slots.len()).filter(|(.., at)| slots.contains(at));
            bytes += own.map(|(.., shard, _)| u64::from(shard.bytes)).sum::<u64>();
            if slots.is_empty() {
                self.parts.keep.release(shard_registry::shards_label(&cid, number)).await?;
            } else {
                self.pin_page(placement, number, &page, slots).await?;
            }
        }
        self.registry.put(cid, Record { held_bytes: bytes, ..record });
        Ok(())
    }
}

/// The answer to the node that asked.
fn refusal(error: Error) -> NotKept {
    match error {
        Error::Noun(_) | Error::Content(_) | Error::Inconsistent { .. } => {
            NotKept::Wrong(error.to_string())
        }
        Error::Store(error) | Error::Fetch(FetchError::Store(error)) => {
            NotKept::Failed(error.to_string())
        }
        other => NotKept::Unobtainable(other.to_string()),
    }
}
