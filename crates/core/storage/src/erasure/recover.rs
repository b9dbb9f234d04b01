//! Brings a protected object or one of its blocks back into the store. Lost blocks are decoded from
//! the shards that are left.

use super::{
    Error,
    pages::{Pages, shards},
    shard_collector::{LostShards, ShardCollector, batches},
    shard_manager::{Inner, ShardManager},
};
use futures::{StreamExt, TryStreamExt, future::try_join_all, stream};
use identity::PublicKey;
use objects::Cid;
use protocol::{Groups, durability::Placement};
use std::collections::{BTreeMap, BTreeSet};

/// What to recover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wanted {
    All,
    Block(Cid),
}

/// The result of [`ShardManager::recover`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// Blocks that other nodes still had.
    pub fetched: u64,
    /// Blocks that were lost and reconstructed from other shards.
    pub decoded: u64,
    /// Bytes of both.
    pub bytes: u64,
}

impl ShardManager {
    /// Makes sure that blocks of a protected object are in this store. Missing ones are fetched
    /// from their holders and from the nodes in `also`, and decoded if no node has them. Every
    /// block is checked against its CID. The manifest must be known: see [`Self::find`].
    ///
    /// # Errors
    /// [`Error::TooFew`] with the missing holders, [`Error::Unknown`] if this node does not know
    /// the object or the object does not have the block, [`Error::Store`].
    pub async fn recover(
        &self,
        manifest: Cid,
        wanted: Wanted,
        also: &[PublicKey],
    ) -> Result<Recovered, Error> {
        let inner = &*self.inner;
        let (record, placement) = inner.placed(&manifest)?;
        let collector = ShardCollector::new(inner, &placement.payload);
        let mut sources = also.to_vec();
        sources.extend(&placement.payload.slots);
        let mut pages = Pages::new(&record.manifest.payload);
        let (mut done, mut is_found) = (Recovered::default(), false);
        while let Some((_, page)) = pages.next_cid() {
            let bytes = inner.parts.fetcher.fetch(page, &sources).await?;
            let page = pages.accept(&bytes)?;
            let lost = inner.fetch_page(&collector, &page, wanted, also, &mut done).await?;
            is_found |= lost.is_some();
            inner.decode_all(&collector, lost.unwrap_or_default(), &mut done).await?;
            if let (Wanted::Block(_), true) = (wanted, is_found) {
                break;
            }
        }
        if is_found { Ok(done) } else { Err(Error::Unknown(manifest)) }
    }
}

impl Inner {
    /// Fetches the missing data shards of a page. Returns the ones that no node gave; `None` if the
    /// page does not have the wanted block.
    async fn fetch_page(
        &self,
        collector: &ShardCollector<'_>,
        page: &Groups,
        wanted: Wanted,
        also: &[PublicKey],
        done: &mut Recovered,
    ) -> Result<Option<Vec<LostShards>>, Error> {
        let Placement { slots, .. } = collector.placement;
        let is_wanted = |cid: Cid| matches!(wanted, Wanted::All) || wanted == Wanted::Block(cid);
        let data: Vec<_> = shards(page, slots.len())
            .filter(|(_, group, place, shard, _)| *place < group.data.len() && is_wanted(shard.cid))
            .collect();
        if data.is_empty() {
            return Ok(None);
        }
        let cids: Vec<Cid> = data.iter().map(|(.., shard, _)| shard.cid).collect();
        let before = self.parts.blobs.has(cids.clone()).await?;
        // Only connected holders are asked here, because an unreachable one costs a wait for every
        // block. Decoding asks the others if it needs them.
        let connected: BTreeSet<PublicKey> = self.parts.streams.peers().into_iter().collect();
        let mut orders: BTreeMap<PublicKey, Vec<Cid>> = BTreeMap::new();
        for ((.., shard, slot), is_here) in data.iter().zip(&before) {
            if !is_here && connected.contains(&slots[*slot]) {
                orders.entry(slots[*slot]).or_default().push(shard.cid);
            }
        }
        let fetches =
            orders.iter().map(|(node, cids)| collector.fetch(&self.parts.fetcher, *node, cids));
        try_join_all(fetches).await?;
        let mut after = self.parts.blobs.has(cids.clone()).await?;
        for node in also {
            let missing = cids.iter().zip(&after).filter(|(_, is_here)| !**is_here);
            let missing: Vec<Cid> = missing.map(|(cid, _)| *cid).collect();
            if !missing.is_empty() {
                collector.fetch(&self.parts.fetcher, *node, &missing).await?;
                after = self.parts.blobs.has(cids.clone()).await?;
            }
        }
        let mut lost: BTreeMap<u64, LostShards> = BTreeMap::new();
        for ((number, group, place, shard, _), (was, is)) in
            data.into_iter().zip(before.into_iter().zip(after))
        {
            if is && !was {
                done.fetched += 1;
                done.bytes += u64::from(shard.bytes);
            } else if !is {
                let new = || LostShards { number, group: group.clone(), places: Vec::new() };
                lost.entry(number).or_insert_with(new).places.push(place);
            }
        }
        Ok(Some(lost.into_values().collect()))
    }

    /// Decodes lost shards into the store.
    async fn decode_all(
        &self,
        collector: &ShardCollector<'_>,
        lost: Vec<LostShards>,
        done: &mut Recovered,
    ) -> Result<(), Error> {
        let config = &self.parts.config;
        let made = stream::iter(batches(lost, config.batch_bytes))
            .map(|batch| collector.restore(batch))
            .buffer_unordered(config.batches_at_once.max(1));
        let mut made = std::pin::pin!(made);
        while let Some((blocks, bytes)) = made.try_next().await? {
            done.decoded += blocks;
            done.bytes += bytes;
        }
        Ok(())
    }
}
