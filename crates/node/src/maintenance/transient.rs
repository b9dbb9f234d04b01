//! Frees the replaced snapshots of services, whose blocks are transient.

use super::Maintenance;
use protocol::transient::RENEW_MS;
use storage::CompactOptions;
use tokio::time::{Duration, Instant, sleep};

/// A round marks the whole store. The pause after it is at least this many times as long, so rounds
/// take the same share of the time in a store of any size.
const PAUSE_FACTOR: u32 = 100;
/// Packs are rewritten when rounds have freed this much.
const COMPACT_BYTES: u64 = 4 << 20;

impl Maintenance {
    pub(super) async fn free_transient_regularly(&self) {
        let shortest = Duration::from_millis(self.config.state_grace_ms.max(2 * RENEW_MS));
        let (mut pause, mut freed_bytes) = (shortest, 0);
        loop {
            sleep(pause).await;
            match self.free_transient().await {
                Ok((bytes, took)) => {
                    freed_bytes += bytes;
                    pause = shortest.max(PAUSE_FACTOR * took);
                }
                Err(error) => tracing::warn!(%error, "replaced snapshots of services stay for now"),
            }
            if freed_bytes >= COMPACT_BYTES {
                let store = &self.home.store;
                freed_bytes = 0;
                if let Err(error) = store.compact(CompactOptions::of(store.config())).await {
                    tracing::warn!(%error, "packs could not be compacted");
                }
            }
        }
    }

    /// Runs one round. Returns the bytes that it freed, and how long it worked.
    async fn free_transient(&self) -> anyhow::Result<(u64, Duration)> {
        let round = self.home.store.begin_round().await?;
        // Shards are pinned only after they have arrived.
        let Some(round) = round.filter(|_| !self.objects.shard_manager.is_receiving()) else {
            return Ok((0, Duration::ZERO));
        };
        // Waiting for an election is not work.
        self.home.cluster.read(|_| ()).await?;
        let began = Instant::now();
        let roots = self.gc_roots().await?;
        let listing = began.elapsed();
        let report = self.home.store.free_transient(round, roots).await?;
        Ok((report.freed_bytes, listing + Duration::from_millis(report.took_ms)))
    }
}
