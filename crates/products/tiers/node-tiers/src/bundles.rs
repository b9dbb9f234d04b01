//! Looks after the bundles of a tier: finds damaged ones, rewrites sparse ones, and deletes dead ones.

use crate::{
    Result, Tiers,
    mover::{Mover, Transfer},
    requests::add_problem,
    settings::is_damage,
    tier_of,
};
use api::tiers::{Tier, TierReport};
use archive::{Bundle, BundleId, Entry};
use concurrency::lock;
use node_core::errors::blob_error;
use objects::Cid;
use protocol::DAY_MS;
use storage::{BundleKey, BundleRecord, ColdCopy};

const LIST_EVERY_MS: u64 = DAY_MS;

pub(crate) fn bundle_id(key: BundleKey) -> BundleId {
    BundleId(key.1.to_be_bytes())
}

pub(crate) fn copies_in(bundle: BundleKey, content: &Bundle) -> Vec<(Cid, ColdCopy)> {
    let copy = |&Entry { cid, offset, stored_bytes, size_bytes }| {
        (cid, ColdCopy { bundle, offset, stored_bytes, size_bytes, is_suspect: false })
    };
    content.entries.iter().map(copy).collect()
}

impl Tiers {
    pub(crate) async fn bundles_in(&self, tier: Tier) -> Result<Vec<(BundleKey, BundleRecord)>> {
        let mut bundles = self.store.bundles().await.map_err(blob_error)?;
        bundles.retain(|(key, _)| key.0 == tier as u8);
        Ok(bundles)
    }

    pub(crate) async fn keys_in(
        &self,
        tier: Tier,
        select: fn(&BundleRecord) -> bool,
    ) -> Result<Vec<BundleKey>> {
        Ok(self
            .bundles_in(tier)
            .await?
            .into_iter()
            .filter(|(_, record)| select(record))
            .map(|(key, _)| key)
            .collect())
    }

    pub(crate) async fn mark_damaged(&self, keys: Vec<BundleKey>) -> Result<()> {
        let Some(first) = keys.first() else { return Ok(()) };
        tracing::warn!(tier = %tier_of(first.0), bundle = %bundle_id(*first), "a bundle is lost or damaged");
        self.store
            .edit_bundles(keys, |record| record.iter_mut().for_each(|it| it.is_damaged = true))
            .await
            .map_err(blob_error)
    }

    /// Once a day, compares the tier's list with the index, and saves what it can of damaged
    /// bundles. Always rewrites the bundles that are mostly dead.
    pub(crate) async fn tidy_bundles(&self, tier: Tier) -> Result<()> {
        let is_due = self.now_ms().abs_diff(self.connection(tier).listed_ms) >= LIST_EVERY_MS;
        let mut lost = self.keys_in(tier, |it| it.live_blocks > 0).await?;
        if is_due && !lost.is_empty() {
            let listed = self.track(tier, self.bundle_store(tier).await?.list().await)?;
            lost.retain(|key| listed.binary_search(&bundle_id(*key)).is_err());
            self.mark_damaged(lost).await?;
            self.connection(tier).listed_ms = self.now_ms();
            self.rewrite(tier, |it| it.is_damaged).await?;
        }
        self.rewrite(tier, |it| {
            !it.is_damaged && !it.is_borrowed && it.live_bytes < it.written_bytes / 2
        })
        .await
    }

    /// Writes the live blocks of some bundles into new ones. Blocks that are lost stay behind, and
    /// keep their bundle on the list of damaged ones.
    async fn rewrite(&self, tier: Tier, select: fn(&BundleRecord) -> bool) -> Result<()> {
        let bundles = self.bundles_in(tier).await?.into_iter();
        let keys: Vec<_> = bundles
            .filter(|(_, it)| it.live_blocks > 0 && select(it))
            .map(|(key, _)| key)
            .collect();
        // A lost bundle has no index of its own. One scan of the node's index serves several bundles.
        let mut mover = Mover::new(self, tier, Transfer::Rewrite);
        for keys in keys.chunks(32) {
            let (mut blocks, mut after) = (Vec::new(), None);
            loop {
                let page = self.store.list_cold(after).await.map_err(blob_error)?;
                let Some(last) = page.last() else { break };
                after = Some(last.cid);
                blocks.extend(page.into_iter().filter_map(|block| {
                    let copy = block.copies.iter().find(|copy| keys.contains(&copy.bundle))?;
                    Some(((copy.bundle, copy.offset), block))
                }));
            }
            blocks.sort_unstable_by_key(|(place, _)| *place);
            for (_, block) in blocks {
                mover.add(block).await?;
            }
        }
        mover
            .finish()
            .await
            .map(drop)
            .or_else(|error| if is_damage(&error) { Ok(()) } else { Err(error) })
    }

    /// This node's bundles without a live block, including those of interrupted writes.
    pub(crate) async fn dead_bundles(&self, tier: Tier) -> Result<Vec<BundleKey>> {
        let is_dead = |it: &BundleRecord| it.live_blocks == 0 && !it.is_borrowed;
        let mut dead = self.keys_in(tier, is_dead).await?;
        dead.retain(|key| !lock(&self.writing).contains(key));
        // A write may have ended between those two steps.
        let still_dead = self.keys_in(tier, is_dead).await?;
        dead.retain(|key| still_dead.binary_search(key).is_ok());
        // Two tiers may be one location under different addresses.
        for other in self.tiers().into_iter().filter(|other| *other != tier) {
            let live = self.keys_in(other, |it| it.live_blocks > 0).await?;
            dead.retain(|key| live.binary_search(&(other as u8, key.1)).is_err());
        }
        Ok(dead)
    }

    pub(crate) async fn delete_bundle(&self, key: BundleKey) -> Result<()> {
        let tier = tier_of(key.0);
        self.track(tier, self.bundle_store(tier).await?.delete(bundle_id(key)).await)?;
        self.store.edit_bundles(vec![key], |record| *record = None).await.map_err(blob_error)
    }

    pub(crate) async fn verify(&self, tier: Tier) -> Result<TierReport> {
        let (bundles, mut report) = (self.bundle_store(tier).await?, TierReport::default());
        let mut causes = Vec::new();
        for (key, record) in self.bundles_in(tier).await? {
            if record.live_blocks == 0 {
                continue;
            }
            report.bytes += record.live_bytes;
            match self.track(tier, bundles.verify(bundle_id(key)).await) {
                Err(error) if is_damage(&error) => {
                    self.mark_damaged(vec![key]).await?;
                    causes.push((key, error));
                }
                Ok(()) if record.is_damaged => {
                    let cleared = self.store.edit_bundles(vec![key], |record| {
                        record.iter_mut().for_each(|it| it.is_damaged = false)
                    });
                    cleared.await.map_err(blob_error)?;
                }
                result => result?,
            }
        }
        self.rewrite(tier, |it| it.is_damaged).await?;
        let damaged = self.keys_in(tier, |it| it.is_damaged && it.live_blocks > 0).await?;
        for (_, error) in causes.into_iter().filter(|(key, _)| damaged.binary_search(key).is_ok()) {
            add_problem(&mut report, error.message);
        }
        Ok(report)
    }
}
