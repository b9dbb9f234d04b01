//! Maintenance of the store, in the background and on request of the owner: check all records
//! regularly, fetch damaged blocks again, and delete unneeded ones.

mod losses;
pub(crate) mod roots;
mod shortage;
mod transient;

use crate::memory;
use identity::PublicKey;
use node_core::{
    Capability,
    durability::Members,
    fetch::{FetchOptions, ObjectError, ObjectFetcher},
    home::Home,
};
use objects::Cid;
use protocol::DAY_MS;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use storage::{GcOptions, Pin, PinMode, ScrubOptions, exchange::FetchError};

/// Damaged blocks or pins that are read from a list in one request.
const PAGE: usize = 256;
/// A grace time of at least this length outlasts any write to a bucket.
const SAFE_GRACE_MS: u64 = 6 * 3_600_000;
/// Pause before unused memory is returned to the operating system again.
const RELEASE_MEMORY_MS: u64 = 60_000;

/// Settings for the maintenance of the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Pause between two checks of all records, in milliseconds; 0: no checks. Default: 604800000.
    pub scrub_pause_ms: u64,
    /// Bytes that a check reads per second. Default: 16777216.
    pub scrub_bytes_per_second: u64,
    /// Pause between two attempts to fetch damaged blocks, and between two checks whether the quota
    /// is nearly used up, in milliseconds. Default: 600000.
    pub repair_pause_ms: u64,
    /// Blocks that were stored less than this time ago are never deleted, in milliseconds; at most
    /// 7 days. Default: 86400000.
    pub grace_ms: u64,
    /// The same for replaced snapshots of services, from their last use on; at least 2000. Default:
    /// 20000.
    pub state_grace_ms: u64,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            scrub_pause_ms: 7 * DAY_MS,
            scrub_bytes_per_second: 16 << 20,
            repair_pause_ms: 600_000,
            grace_ms: DAY_MS,
            state_grace_ms: 20_000,
        }
    }
}

impl Config {
    /// The options of a garbage collection.
    pub(crate) fn gc_options(&self, dry_run: bool, grace_ms: Option<u64>) -> GcOptions {
        let grace_ms = grace_ms.unwrap_or(self.grace_ms);
        GcOptions { grace_ms, dry_run, ..GcOptions::default() }
    }
}

/// Cheap to clone.
#[derive(Clone)]
pub(crate) struct Maintenance {
    pub(crate) home: Home,
    pub(crate) objects: ObjectFetcher,
    /// Each tells what garbage collection must keep for it.
    pub(crate) capabilities: Arc<[Arc<dyn Capability>]>,
    /// The nodes that could hold shards.
    pub(crate) members: Members,
    pub(crate) config: Config,
}

impl Maintenance {
    /// Maintains the store until the node ends.
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        tokio::join!(
            self.check_records(),
            self.repair_regularly(),
            self.answer_shortages(),
            self.watch_disk(),
            self.free_transient_regularly(),
            self.announce_pins(),
            self.release_memory()
        );
        Ok(())
    }

    /// Fetches the missing blocks of an object, pins it, and returns its numbers of blocks and
    /// bytes. The peers in `first` are asked before all others; `report` gets the progress.
    pub(crate) async fn pin(
        &self,
        pin: Pin,
        first: &[PublicKey],
        report: impl FnMut(u64, u64) + Send,
    ) -> Result<(u64, u64), ObjectError> {
        let root = pin.root;
        let options = FetchOptions { below: pin.mode == PinMode::Recursive, first };
        let kept = self.objects.fetch(root, options, report).await?;
        self.home.store.pin(pin).await?;
        if let Some(ipfs) = &self.objects.ipfs {
            ipfs.announce(root).await;
        }
        Ok(kept)
    }

    /// Checks all records slowly, and again after a pause. An interrupted check continues.
    async fn check_records(&self) {
        let (home, config) = (&self.home, &self.config);
        if config.scrub_pause_ms == 0 {
            return;
        }
        loop {
            let now = home.clock.now();
            let next_check = match home.store.status().await {
                Ok(status) => {
                    // The last check may have ended while the clock was ahead.
                    let last_check = status.scrubbed.unwrap_or_default().min(now);
                    // Right after its start the node has more important work.
                    let earliest = now.after_ms(config.repair_pause_ms);
                    last_check.after_ms(config.scrub_pause_ms).max(earliest)
                }
                Err(error) => {
                    tracing::warn!(
                        %error,
                        "the time of the last check of the store cannot be read"
                    );
                    now.after_ms(config.scrub_pause_ms)
                }
            };
            tokio::select! {
                () = home.clock.until(next_check) => {}
                // The clock may be set back meanwhile.
                () = home.clock.pause(next_check.since_ms(now)) => {}
            }
            let bytes_per_second = config.scrub_bytes_per_second;
            let options = ScrubOptions { bytes_per_second, ..ScrubOptions::default() };
            match home.store.scrub(options).await {
                Ok(check) if check.damaged > 0 => {
                    tracing::warn!(damaged = check.damaged, "blocks are damaged on disk");
                }
                Ok(check) => tracing::debug!(records = check.records, "all records are intact"),
                Err(error) => {
                    tracing::warn!(%error, "the records of the store could not be checked")
                }
            }
        }
    }

    /// Repeatedly fetches damaged blocks, and collects garbage when space is short.
    async fn repair_regularly(&self) {
        loop {
            self.home.clock.pause(self.config.repair_pause_ms.max(1)).await;
            match self.repair(|_| {}).await {
                Ok((0, _)) => {}
                Ok((healed, _)) => tracing::info!(healed, "damaged blocks were fetched again"),
                Err(error) => tracing::warn!(%error, "damaged blocks could not be fetched"),
            }
            if let Err(error) = self.collect_garbage_if_needed().await {
                tracing::warn!(error, "unneeded content could not be deleted");
            }
        }
    }

    /// Repeatedly returns memory to the operating system that large objects needed for a while.
    async fn release_memory(&self) {
        loop {
            self.home.clock.pause(RELEASE_MEMORY_MS).await;
            if let Err(error) = tokio::task::spawn_blocking(memory::release_free_memory).await {
                tracing::debug!(%error, "memory could not be returned to the operating system");
            }
        }
    }

    /// Announces the pins of users in the hash table, once after the start.
    async fn announce_pins(&self) {
        let Some(ipfs) = &self.objects.ipfs else { return };
        let mut after = None;
        loop {
            let pins = match self.home.store.pins(api::USER_LABEL, after, PAGE).await {
                Ok(pins) => pins,
                Err(error) => return tracing::warn!(%error, "pins cannot be read"),
            };
            let Some(last) = pins.last() else { return };
            after = Some((last.label.clone(), last.root));
            for pin in pins {
                ipfs.announce(pin.root).await;
            }
        }
    }

    /// Makes writes to buckets wait for a collection that could free their new content.
    pub(crate) async fn pause_writes(
        &self,
        options: &GcOptions,
    ) -> Option<tokio::sync::RwLockWriteGuard<'_, ()>> {
        if options.dry_run || options.grace_ms >= SAFE_GRACE_MS {
            return None;
        }
        Some(self.home.collection_lock.write().await)
    }

    async fn collect_garbage_if_needed(&self) -> Result<(), String> {
        let store = &self.home.store;
        let status = store.status().await.map_err(|error| error.to_string())?;
        if !status.wants_gc() && !store.tiering().is_some_and(|tiers| tiers.take_shortage()) {
            return Ok(());
        }
        let _paused = self.pause_writes(&self.config.gc_options(false, None)).await;
        let roots = self.gc_roots().await.map_err(|error| error.to_string())?;
        let collected = store.gc(roots, self.config.gc_options(false, None)).await;
        let report = collected.map_err(|error| error.to_string())?;
        tracing::info!(
            blocks = report.freed_blobs,
            bytes = report.freed_bytes,
            "the quota is nearly used up: unneeded blocks were deleted"
        );
        Ok(())
    }

    /// Fetches every damaged block from the connected peers; `report` gets the number of blocks
    /// that were processed. Returns how many were repaired, and the first ones of those that no
    /// peer has.
    pub(crate) async fn repair(
        &self,
        mut report: impl FnMut(u64),
    ) -> Result<(u64, Vec<Cid>), storage::Error> {
        let (mut healed, mut processed, mut missing, mut after) = (0, 0, Vec::new(), None);
        loop {
            let damaged = self.home.store.damaged(after, PAGE).await?;
            let Some(last) = damaged.last() else { return Ok((healed, missing)) };
            after = Some(*last);
            for cid in damaged {
                processed += 1;
                match self.objects.block(cid).await {
                    Ok(_) => healed += 1,
                    Err(FetchError::Store(error)) => return Err(error.into()),
                    Err(_) if missing.len() < api::path::DAMAGED => missing.push(cid),
                    Err(_) => {}
                }
                report(processed);
            }
        }
    }
}
