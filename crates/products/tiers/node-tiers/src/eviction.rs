//! Makes room in a store that is nearly full, by moving out the blocks that were used longest ago.

use crate::{
    Result, Tiers,
    mover::{ROUND_BYTES, Transfer, batches},
    tier_of,
};
use api::tiers::Tier;
use node_core::errors::{blob_error, refused, store_error};
use objects::Cid;
use protocol::{Outcome, port::BlobError};
use std::{
    collections::{BTreeMap, BinaryHeap},
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
    time::Duration,
};
use storage::BlockState;
use tokio::{
    sync::{Notify, watch},
    time::sleep,
};

/// Eviction begins above the first share of the capacity, and ends at the second.
pub(crate) const HIGH_PERCENT: u64 = 85;
const LOW_PERCENT: u64 = 65;
/// The maximum number of blocks in one round.
const MAX_VICTIMS: usize = 1 << 18;
const CHECK_PAUSE: Duration = Duration::from_millis(100);
/// The pause after a round that freed too little, unless a put waits.
const RETRY_PAUSE: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(crate) struct Pressure {
    pub(crate) written: Notify,
    pub(crate) was_short: AtomicBool,
    /// Changes whenever blocks have left, or holds the reason why none can.
    pub(crate) outcome: watch::Sender<Option<String>>,
    /// Held during a round.
    pub(crate) round: tokio::sync::Mutex<()>,
    /// The size of the largest put that waits.
    wanted_bytes: AtomicU64,
    wanted: Notify,
}

impl Tiers {
    pub(crate) async fn wait_for_room(&self, bytes: u64) -> Result<bool, BlobError> {
        if self.tiers().is_empty() {
            return Ok(false);
        }
        let mut outcome = self.pressure.outcome.subscribe();
        self.pressure.wanted_bytes.fetch_max(bytes, Ordering::SeqCst);
        self.pressure.wanted.notify_one();
        let has_changed = outcome.changed().await.is_ok();
        let reason = outcome.borrow().clone();
        reason.map_or(Ok(has_changed), |reason| Err(BlobError::NoRoom(reason)))
    }

    /// The size of the hot blocks, and what the store can hold.
    pub(crate) async fn usage(&self) -> Result<(u64, u64)> {
        let status = self.store.status().await.map_err(store_error)?;
        let by_disk = (status.bytes + status.free_bytes).saturating_sub(status.reserve_bytes);
        let by_quota = if status.quota_bytes == 0 { u64::MAX } else { status.quota_bytes };
        Ok((status.bytes, by_disk.min(by_quota)))
    }

    pub(crate) async fn evict_when_needed(&self) {
        loop {
            let result = self.evict(self.pressure.wanted_bytes.swap(0, Ordering::SeqCst)).await;
            if let Err(error) = &result {
                tracing::warn!(%error, "the store is nearly full");
            }
            let pause = if result == Ok(true) { CHECK_PAUSE } else { RETRY_PAUSE };
            self.pressure.outcome.send_replace(result.err().map(|error| error.message));
            tokio::select! {
                () = self.pressure.wanted.notified() => {}
                _ = futures::future::join(sleep(pause), self.pressure.written.notified()) => {}
            }
        }
    }

    /// Returns whether the store has enough room now.
    async fn evict(&self, wanted_bytes: u64) -> Result<bool> {
        let _round = self.pressure.round.lock().await;
        let (hot_bytes, capacity_bytes) = self.usage().await?;
        let needed_bytes = hot_bytes + wanted_bytes;
        if needed_bytes <= capacity_bytes / 100 * HIGH_PERCENT || self.tiers().is_empty() {
            return Ok(true);
        }
        self.pressure.was_short.store(true, Ordering::SeqCst);
        let excess_bytes = needed_bytes - capacity_bytes / 100 * LOW_PERCENT;
        let victims =
            self.store.states(self.victims(excess_bytes).await?).await.map_err(blob_error)?;
        if victims.is_empty() && needed_bytes > capacity_bytes {
            return Err(refused(
                "all that is in it must stay hot or belongs to others; collect garbage with \
                 `polity storage gc`, or give the store more space",
            ));
        }
        let is_enough = victims.iter().map(|block| block.size_bytes).sum::<u64>() >= excess_bytes;
        for round in batches(victims, ROUND_BYTES) {
            let mut by_tier = BTreeMap::<_, Vec<_>>::new();
            for block in round {
                let tier = block.tiers().next().map(tier_of);
                by_tier.entry(tier).or_default().push(block);
            }
            for (tier, blocks) in by_tier.into_iter().rev() {
                self.evict_to(tier, blocks).await?;
            }
        }
        Ok(is_enough)
    }

    /// Tries the tier that has the blocks already, then the others from warm to cold. Only a policy
    /// sends new blocks to the archive, unless the node has no other tier.
    async fn evict_to(&self, holder: Option<Tier>, mut blocks: Vec<BlockState>) -> Result<()> {
        let (mut others, mut result) = (self.tiers(), Ok(()));
        let has_choice = self.writable_tiers().len() > 1;
        others.retain(|tier| Some(*tier) != holder && !(has_choice && *tier == Tier::Archive));
        for tier in holder.into_iter().chain(others) {
            result = self.transfer(blocks.clone(), tier, Transfer::Evict).await;
            if result.is_ok() {
                break;
            }
            blocks = self.store.states(crate::mover::cids_of(&blocks)).await.map_err(blob_error)?;
            blocks.retain(BlockState::is_hot);
        }
        self.changed.notify_one();
        result
    }

    /// The owner's leaves that go first, in the order of their use. Inputs of the next tasks go last.
    async fn victims(&self, excess_bytes: u64) -> Result<Vec<Cid>> {
        let names = self.names().await?;
        let kept = [self.known_roots_in_use().await, self.fixed_roots(&names).await?].concat();
        let kept = self.blocks_below(kept, BlockState::is_hot).await?;
        // A table of tasks may be in a tier that is away. It only affects the order.
        let needed = crate::or_log(self.needed_blocks().await);
        let mut roots: Vec<_> = self.context.home.cluster.read_if_attached(|work| {
            let objects = work.jobs().flat_map(|(_, job)| {
                let tables = job
                    .additions()
                    .map(|(addition, _)| addition.table)
                    .chain([job.order().payload.table]);
                job.outcomes().flat_map(Outcome::objects).chain(tables)
            });
            objects.collect()
        });
        roots.extend(names.iter().filter_map(|entry| entry.cid));
        roots.extend(self.user_pins().await?.into_iter().map(|pin| pin.root));
        roots.extend(self.context.home.cached_objects().await?);
        let fetched = self.blocks_below(roots, |block| block.is_hot() && !block.is_own).await?;
        let (mut victims, mut bytes, mut after) = (BinaryHeap::new(), 0, None);
        loop {
            let page = self.store.list(after, usize::MAX).await.map_err(store_error)?;
            let Some((last, _)) = page.last() else { break };
            after = Some(*last);
            let cids = page.into_iter().map(|(cid, _)| cid).collect();
            for block in self.store.states(cids).await.map_err(blob_error)? {
                let BlockState { cid, used_ms, position, size_bytes, .. } = block;
                let is_own = block.is_own || fetched.contains(&cid) || !block.copies.is_empty();
                if block.is_leaf() && is_own && !kept.contains(&cid) {
                    victims.push((needed.contains(&cid), used_ms, position, cid, size_bytes));
                    bytes += size_bytes;
                }
                while let Some(&(.., size_bytes)) = victims.peek()
                    && (bytes - size_bytes >= excess_bytes || victims.len() > MAX_VICTIMS)
                {
                    victims.pop();
                    bytes -= size_bytes;
                }
            }
        }
        Ok(victims.into_sorted_vec().into_iter().map(|(.., cid, _)| cid).collect())
    }
}
