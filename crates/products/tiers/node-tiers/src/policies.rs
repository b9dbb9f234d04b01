//! Moves blocks that nobody has used for as long as their policy says, and keeps the tiers in order.

use crate::{
    Result, Tiers,
    content::BlockSet,
    mover::{Mover, Transfer},
};
use api::{
    EntryInfo,
    tiers::{Tier, TierPolicy, TierReport},
};
use concurrency::lock;
use node_core::errors::blob_error;
use objects::Cid;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use storage::BlockState;
use tokio::time::{sleep, timeout};

/// A pass follows a change once the store has been quiet this long, or after the longer time.
const QUIET: Duration = Duration::from_secs(10);
const MAX_DELAY: Duration = Duration::from_secs(300);
/// Names change without a write to the store.
const MAX_PAUSE_MS: u64 = 3_600_000;
/// Doubles with each pass that fails.
const RETRY_MS: u64 = 15_000;

/// Each tier of a policy with its time, the warmest first.
type Steps = Vec<(Tier, u64)>;

pub(crate) fn steps(policy: &TierPolicy) -> Steps {
    let times = [policy.warm_after_ms, policy.cold_after_ms, policy.archive_after_ms];
    Tier::ALL.into_iter().zip(times).filter_map(|(tier, ms)| Some((tier, ms?))).collect()
}

/// Where a block of this age belongs; `None` is hot. Of several policies, the hotter one wins.
fn target<'a>(policies: impl Iterator<Item = &'a Steps>, age_ms: u64) -> Option<Tier> {
    let reached =
        |steps: &Steps| steps.iter().rfind(|(_, ms)| *ms <= age_ms).map(|(tier, _)| *tier);
    policies.map(reached).min().flatten()
}

/// Whether a move to this tier would remove a copy.
fn is_warmer(block: &BlockState, tier: Tier) -> bool {
    (block.is_hot() && block.is_leaf()) || block.tiers().any(|other| other < tier as u8)
}

impl Tiers {
    pub(crate) async fn apply_policies_regularly(&self) {
        let (mut settings, mut retry_ms) = (self.settings.subscribe(), RETRY_MS);
        loop {
            settings.mark_unchanged();
            let turn = self.turn.lock().await;
            let began = Instant::now();
            let result = self.pass().await;
            drop(turn);
            if let Err(error) = &result {
                tracing::warn!(%error, "content cannot move to its tier for now");
            }
            *lock(&self.problem) = result.as_ref().err().map(|error| error.message.clone());
            retry_ms = if result.is_ok() { RETRY_MS } else { MAX_PAUSE_MS.min(2 * retry_ms) };
            let pause = Duration::from_millis(result.unwrap_or(retry_ms));
            let next_change = async {
                // A pass visits every block, so large stores get fewer of them.
                sleep((began.elapsed() * 20).min(MAX_DELAY)).await;
                self.changed.notified().await;
                let first = Instant::now();
                while first.elapsed() < MAX_DELAY
                    && timeout(QUIET, self.changed.notified()).await.is_ok()
                {
                    sleep(QUIET / 10).await;
                }
            };
            tokio::select! {
                _ = timeout(pause, next_change) => {}
                _ = settings.changed() => {}
            }
        }
    }

    /// Returns the milliseconds until the next pass. The caller holds the turn. A step that fails does
    /// not stop the next one, which may concern another tier.
    pub(crate) async fn pass(&self) -> Result<u64> {
        let is_restoring = self.settings.borrow().tiers.values().any(|it| it.is_restoring);
        if is_restoring || self.tiers().is_empty() {
            return Ok(MAX_PAUSE_MS);
        }
        // The answers stay, for `writable_tiers` and for `polity doctor`.
        for tier in self.tiers() {
            self.is_writable(tier).await;
        }
        self.store.save_uses().await.map_err(blob_error)?;
        match self.buckets.update_names().await {
            Ok(diverged) => {
                for problem in diverged {
                    tracing::warn!(%problem, "the tiers miss the writes to a bucket");
                }
            }
            // Tiers also work while the cluster has no majority.
            Err(error) => tracing::debug!(%error, "cannot check the names of buckets"),
        }
        let names = self.names().await?;
        let hot_roots = self.hot_roots(&names).await?;
        let pause_ms = self.apply_policies(&names, hot_roots.clone()).await;
        let (mut result, mut dead) = (self.recall_below(hot_roots).await.map(drop), Vec::new());
        for tier in self.writable_tiers() {
            result = result.and(self.tidy_bundles(tier).await);
            dead.extend(self.dead_bundles(tier).await?);
        }
        // The inventories must not name what these bundles hold. A full tier may have no room for a
        // new inventory until they are gone.
        let recorded = self.update_inventories(None).await;
        if recorded.as_ref().err().is_none_or(|error| error.code == api::Code::DiskFull) {
            for key in dead {
                self.delete_bundle(key).await?;
            }
        }
        result.and(recorded).and(pause_ms)
    }

    async fn apply_policies(&self, names: &[EntryInfo], hot_roots: Vec<Cid>) -> Result<u64> {
        let policies = self.settings.borrow().policies.clone();
        let tiers = self.writable_tiers();
        let mut roots_by_steps = BTreeMap::<Steps, Vec<Cid>>::new();
        for policy in policies {
            let (roots, mut steps) = (self.roots_of(&policy.content, names).await?, steps(&policy));
            steps.retain(|(tier, _)| tiers.contains(tier));
            roots_by_steps.entry(steps).or_default().extend(roots);
        }
        if roots_by_steps.is_empty() {
            return Ok(MAX_PAUSE_MS);
        }
        let mut groups: Vec<(Steps, BlockSet)> = vec![
            (Steps::new(), self.blocks_below(hot_roots, |_| true).await?),
            (Steps::new(), self.needed_blocks().await?),
        ];
        for (steps, roots) in &roots_by_steps {
            groups.push((
                steps.clone(),
                self.blocks_below(roots.clone(), BlockState::is_leaf).await?,
            ));
        }
        let mut movers = Tier::ALL.map(|tier| Mover::new(self, tier, Transfer::Move));
        let roots = roots_by_steps.into_values().flatten().collect();
        let (mut walk, mut pause_ms) = (self.store.walk(roots), MAX_PAUSE_MS);
        while let Some(page) = walk.next_page().await.map_err(blob_error)? {
            for block in page {
                let age_ms = self.now_ms().saturating_sub(block.used_ms);
                let policies: Vec<_> = groups
                    .iter()
                    .filter(|(_, set)| set.contains(&block.cid))
                    .map(|(steps, _)| steps)
                    .collect();
                for (_, after_ms) in policies.iter().copied().flatten() {
                    if *after_ms > age_ms && block.is_present() {
                        // Blocks of about the same age share a pass.
                        pause_ms = pause_ms.min((after_ms - age_ms).max(after_ms / 10).max(1_000));
                    }
                }
                if let Some(tier) = target(policies.into_iter(), age_ms)
                    && is_warmer(&block, tier)
                {
                    movers[tier as usize].add(block).await?;
                }
            }
        }
        let mut result = Ok(pause_ms);
        for mover in movers {
            result = mover.finish().await.and(result);
        }
        result
    }

    pub(crate) async fn move_now(&self, roots: Vec<Cid>, tier: Tier) -> Result<TierReport> {
        let hot_roots = self.hot_roots(&self.names().await?).await?;
        let kept = self.blocks_below(hot_roots, |it| it.is_hot() && it.is_leaf()).await?;
        let (mut mover, mut report) =
            (Mover::new(self, tier, Transfer::Move), TierReport::default());
        let (mut walk, mut missing) = (self.store.walk(roots), 0_u64);
        while let Some(page) = walk.next_page().await.map_err(blob_error)? {
            for block in page {
                if kept.contains(&block.cid) {
                    report.kept_bytes += block.size_bytes;
                } else if !block.is_hot() && !block.is_cold() {
                    missing += 1;
                } else if is_warmer(&block, tier) || (!block.is_in(tier as u8) && block.is_leaf()) {
                    mover.add(block).await?;
                }
            }
        }
        report.bytes = mover.finish().await?;
        if missing > 0 {
            report.problems.push(format!(
                "this node lacks {missing} of the blocks; fetch them with `polity pin`"
            ));
        }
        self.update_inventories(None).await?;
        Ok(report)
    }

    /// Returns the size of the blocks that were cold.
    pub(crate) async fn recall_below(&self, roots: Vec<Cid>) -> Result<u64> {
        let (mut walk, mut bytes) = (self.store.walk(roots), 0);
        while let Some(mut page) = walk.next_page().await.map_err(blob_error)? {
            page.retain(BlockState::is_cold);
            bytes += page.iter().map(|block| block.size_bytes).sum::<u64>();
            self.recall_all(page).await?;
        }
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_follows_the_hottest_of_its_policies() {
        let (slow, fast) = (vec![(Tier::Warm, 7), (Tier::Cold, 30)], vec![(Tier::Archive, 1)]);
        let both = |age_ms| target([&slow, &fast].into_iter(), age_ms);
        assert_eq!(
            [6, 7, 29, 30].map(both),
            [None, Some(Tier::Warm), Some(Tier::Warm), Some(Tier::Cold)]
        );
        assert_eq!(target([&fast].into_iter(), 6), Some(Tier::Archive));
        assert_eq!(target([&fast, &Steps::new()].into_iter(), 99), None);
    }
}
