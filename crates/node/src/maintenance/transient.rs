//! Frees the replaced snapshots of services, whose blocks are transient.

use super::Maintenance;
use protocol::transient::RENEW_MS;
use storage::{CompactOptions, GcReport};

/// A round visits every block of the store. The pause after it grows with their number, so rounds take
/// the same small share of the time in a store of any size.
const PAUSE_MS_PER_BLOCK: u64 = 1;
/// Sparse packs are rewritten when rounds have freed this much since the last rewrite.
const COMPACT_BYTES: u64 = 4 << 20;

impl Maintenance {
    pub(super) async fn free_transient_regularly(&self) {
        let shortest_ms = self.config.state_grace_ms.max(2 * RENEW_MS);
        let (mut blocks, mut freed_bytes) = (0, 0);
        loop {
            self.home.clock.pause(shortest_ms.max(PAUSE_MS_PER_BLOCK * blocks)).await;
            let report = match self.free_transient().await {
                Ok(report) => report,
                Err(error) => {
                    tracing::warn!(%error, "replaced snapshots of services stay for now");
                    continue;
                }
            };
            blocks = report.kept_blobs + report.young_blobs;
            freed_bytes += report.freed_bytes;
            if report.freed_bytes > 0 && freed_bytes >= COMPACT_BYTES {
                let store = &self.home.store;
                match store.compact(CompactOptions::of(store.config())).await {
                    // The next freed block can make a pack sparse enough.
                    Ok(compaction) if compaction.packs == 0 => {}
                    Ok(_) => freed_bytes = 0,
                    Err(error) => tracing::warn!(%error, "packs could not be compacted"),
                }
            }
        }
    }

    /// Runs one round.
    async fn free_transient(&self) -> anyhow::Result<GcReport> {
        let round = self.home.store.begin_round().await?;
        // Shards are pinned only after they have arrived.
        let Some(round) = round.filter(|_| !self.objects.shard_manager.is_receiving()) else {
            return Ok(GcReport::default());
        };
        Ok(self.home.store.free_transient(round, self.gc_roots().await?).await?)
    }
}
