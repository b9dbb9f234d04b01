//! Copies and moves blocks to a tier.

use crate::{Result, Tiers, bundles::copies_in, settings::is_damage};
use api::{Reply, tiers::Tier};
use archive::{BUNDLE_BLOCKS, BundleId};
use concurrency::lock;
use futures::{FutureExt, StreamExt, stream};
use node_core::errors::{blob_error, store_error};
use objects::{Block, Cid};
use std::collections::{HashMap, HashSet};
use storage::{BlockState, BundleKey, CompactOptions};

const BUNDLE_BYTES: u64 = 32 << 20;
/// Each takes about twice its size in memory.
const PARALLEL_BUNDLES: usize = 3;
/// Packs are compacted after this much has left them.
pub(crate) const ROUND_BYTES: u64 = 36 * BUNDLE_BYTES;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transfer {
    /// Writes the blocks that have no sound copy in the tier.
    Copy,
    /// Writes all of them.
    Rewrite,
    /// Also reads earlier copies back, and then removes the warmer ones.
    Move,
    /// Like a move, but a recent recall counts as reading back.
    Evict,
}

/// Collects blocks from a walk into full bundles, in bounded memory.
pub(crate) struct Mover<'a> {
    tiers: &'a Tiers,
    tier: Tier,
    transfer: Transfer,
    pending: Vec<BlockState>,
    pending_bytes: u64,
    total_bytes: u64,
    /// The error of a lost block, which does not stop the others.
    damage: Result<()>,
}

impl<'a> Mover<'a> {
    pub(crate) fn new(tiers: &'a Tiers, tier: Tier, transfer: Transfer) -> Self {
        Self {
            tiers,
            tier,
            transfer,
            pending: Vec::new(),
            pending_bytes: 0,
            total_bytes: 0,
            damage: Ok(()),
        }
    }

    pub(crate) async fn add(&mut self, block: BlockState) -> Result<()> {
        self.pending_bytes += block.size_bytes;
        self.pending.push(block);
        if self.pending_bytes >= ROUND_BYTES || self.pending.len() >= BUNDLE_BLOCKS {
            self.flush().await?;
        }
        Ok(())
    }

    /// Returns the size of all blocks.
    pub(crate) async fn finish(mut self) -> Result<u64> {
        self.flush().await?;
        self.damage.map(|()| self.total_bytes)
    }

    async fn flush(&mut self) -> Result<()> {
        let (mut blocks, mut seen) = (std::mem::take(&mut self.pending), HashSet::new());
        blocks.retain(|block| seen.insert(block.cid));
        self.total_bytes += blocks.iter().map(|block| block.size_bytes).sum::<u64>();
        self.pending_bytes = 0;
        match self.tiers.transfer(blocks, self.tier, self.transfer).await {
            Err(error) if is_damage(&error) => self.damage = Err(error),
            result => result?,
        }
        Ok(())
    }
}

/// Keeps a bundle that has no live blocks yet from being deleted.
struct Writing<'a>(&'a Tiers, BundleKey);

impl Drop for Writing<'_> {
    fn drop(&mut self) {
        lock(&self.0.writing).remove(&self.1);
    }
}

impl Tiers {
    pub(crate) async fn transfer(
        &self,
        blocks: Vec<BlockState>,
        tier: Tier,
        transfer: Transfer,
    ) -> Result<()> {
        if !blocks.is_empty() {
            self.check_writable(tier).await?;
        }
        let frees_space = matches!(transfer, Transfer::Move | Transfer::Evict)
            && blocks.iter().any(BlockState::is_hot);
        let start =
            |batch: Vec<BlockState>| self.transfer_batch(cids_of(&batch), tier, transfer).boxed();
        let transfers = batches(blocks, BUNDLE_BYTES).into_iter().map(start).collect();
        let result = run_all(transfers, PARALLEL_BUNDLES).await;
        if frees_space {
            let options =
                CompactOptions { bytes_per_second: 0, ..CompactOptions::of(self.store.config()) };
            self.store.compact(options).await.map_err(store_error)?;
        }
        result
    }

    async fn transfer_batch(&self, cids: Vec<Cid>, tier: Tier, transfer: Transfer) -> Result<()> {
        let removes = matches!(transfer, Transfer::Move | Transfer::Evict);
        let bad =
            if removes { self.read_back(&cids, tier, transfer).await? } else { HashSet::new() };
        let mut blocks = self.store.states(cids.clone()).await.map_err(blob_error)?;
        blocks.retain(|it| {
            transfer == Transfer::Rewrite || !it.is_in(tier as u8) || bad.contains(&it.cid)
        });
        let hot = self.store.peek(cids_of(&blocks)).await.map_err(blob_error)?;
        let (mut content, mut elsewhere, mut failure) = (Vec::new(), Vec::new(), Ok(()));
        for (block, bytes) in blocks.iter().zip(hot) {
            match bytes {
                Some(bytes) => content.push(Block { cid: block.cid, bytes }),
                None => elsewhere.push(block.cid),
            }
        }
        // A collection may have freed some of them.
        let mut elsewhere = self.store.states(elsewhere).await.map_err(blob_error)?;
        elsewhere.retain(|block| !block.copies.is_empty());
        for result in self.download(&elsewhere).await {
            match result {
                Ok(checked) => content.push(checked.into_block()),
                Err(error) => failure = Err(error),
            }
        }
        if !content.is_empty() {
            self.write_bundle(tier, content).await?;
        }
        if removes {
            self.store.demote(cids, tier as u8).await.map_err(blob_error)?;
            self.pressure.outcome.send_replace(None);
        }
        failure
    }

    /// Checks the copies that a tier already has, and returns the blocks whose copy is bad.
    async fn read_back(
        &self,
        cids: &[Cid],
        tier: Tier,
        transfer: Transfer,
    ) -> Result<HashSet<Cid>> {
        let mut copies = HashMap::new();
        for block in self.store.states(cids.to_vec()).await.map_err(blob_error)? {
            if let Some(copy) =
                block.copies.iter().find(|it| it.bundle.0 == tier as u8 && !it.is_suspect)
                && !(transfer == Transfer::Evict && self.recalls.is_recent(&block.cid, copy.bundle))
            {
                copies.insert(block.cid, *copy);
            }
        }
        let failed = self
            .read_copies(&copies)
            .await
            .into_iter()
            .filter_map(|(cid, read)| Some((cid, read.err()?)));
        failed.map(|(cid, error)| if is_damage(&error) { Ok(cid) } else { Err(error) }).collect()
    }

    async fn write_bundle(&self, tier: Tier, blocks: Vec<Block>) -> Result<()> {
        let bundles = self.bundle_store(tier).await?;
        // Ids begin with the time, so that a restore prefers the later of two copies.
        let mut id = BundleId::random();
        id.0[..6].copy_from_slice(&self.now_ms().to_be_bytes()[2..]);
        let key = (tier as u8, u128::from_be_bytes(id.0));
        lock(&self.writing).insert(key);
        let _writing = Writing(self, key);
        self.store
            .edit_bundles(vec![key], |record| *record = Some(Default::default()))
            .await
            .map_err(blob_error)?;
        let bundle = self.track(tier, bundles.write(id, blocks).await)?;
        let copies = copies_in(key, &bundle);
        self.store
            .fill_bundle(key, bundle.size_bytes, bundle.piece, copies)
            .await
            .map_err(blob_error)
    }
}

pub(crate) fn cids_of(blocks: &[BlockState]) -> Vec<Cid> {
    blocks.iter().map(|block| block.cid).collect()
}

/// Splits blocks, in order, into batches that end when they reach a size.
pub(crate) fn batches(blocks: Vec<BlockState>, limit_bytes: u64) -> Vec<Vec<BlockState>> {
    let (mut batches, mut bytes) = (Vec::<Vec<_>>::new(), 0);
    for block in blocks {
        match batches.last_mut() {
            Some(last) if bytes < limit_bytes && last.len() < BUNDLE_BLOCKS => {
                bytes += block.size_bytes;
                last.push(block);
            }
            _ => {
                bytes = block.size_bytes;
                batches.push(vec![block]);
            }
        }
    }
    batches
}

/// Runs several steps at a time. Damage is reported at the end, any other error at once.
pub(crate) fn run_all(steps: Vec<Reply<'_, ()>>, at_once: usize) -> Reply<'_, ()> {
    let mut results = stream::iter(steps).buffer_unordered(at_once).boxed();
    Box::pin(async move {
        let mut damage = Ok(());
        while let Some(result) = results.next().await {
            match result {
                Err(error) if is_damage(&error) => damage = Err(error),
                result => result?,
            }
        }
        damage
    })
}
