//! Maintenance of the store, in the background and on request of the owner: check all records
//! regularly, fetch damaged blocks again, and delete unneeded ones.

mod fetch;
mod pin;
mod roots;

pub(crate) use fetch::FetchOptions;
pub(crate) use pin::PinError;

use crate::{durability::Members, flows::Flows, home::Home, ipfs::Ipfs, memory, sources::sources};
use bytes::Bytes;
use identity::PublicKey;
use objects::Cid;
use protocol::port::{Blobs, Streams};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use storage::{
    GcOptions, ScrubOptions,
    erasure::{self, ShardManager, Wanted},
    exchange::FetchError,
};

const MAX_SOURCES: usize = 32;
/// Protected objects that are searched for a lost block.
const MAX_OBJECTS: usize = 256;
/// Damaged blocks or pins that are read from a list in one request.
const PAGE: usize = 256;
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
}

impl Default for Config {
    fn default() -> Self {
        Self {
            scrub_pause_ms: 7 * 86_400_000,
            scrub_bytes_per_second: 16 << 20,
            repair_pause_ms: 600_000,
            grace_ms: 86_400_000,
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

/// Maintains the store, and fetches blocks that are not in it. A cheap copy.
#[derive(Clone)]
pub(crate) struct Maintenance {
    pub(crate) home: Home,
    pub(crate) flows: Flows,
    pub(crate) services: crate::services::Services,
    pub(crate) fleet: crate::fleet::Fleet,
    pub(crate) catalog: crate::catalog::CatalogService,
    /// Other machines. Further executors of this process are not among them: they share this store.
    pub(crate) peers: Arc<dyn Streams>,
    /// The client for IPFS peers, if the owner enabled it.
    pub(crate) ipfs: Option<Ipfs>,
    /// Keeps the shards of protected objects.
    pub(crate) shard_manager: ShardManager,
    /// The nodes that could hold shards.
    pub(crate) members: Members,
    pub(crate) config: Config,
}

impl Maintenance {
    /// Maintains the store until the node ends.
    pub(crate) async fn run(&self) {
        tokio::join!(
            self.check_records(),
            self.repair_regularly(),
            self.announce_pins(),
            self.release_memory()
        );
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
            home.clock.until(next_check).await;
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
        let Some(ipfs) = &self.ipfs else { return };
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

    async fn collect_garbage_if_needed(&self) -> Result<(), String> {
        let store = &self.home.store;
        let status = store.status().await.map_err(|error| error.to_string())?;
        if !status.wants_gc() {
            return Ok(());
        }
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
                match self.block(cid).await {
                    Ok(_) => healed += 1,
                    Err(FetchError::Store(error)) => return Err(error.into()),
                    Err(_) if missing.len() < api::path::DAMAGED => missing.push(cid),
                    Err(_) => {}
                }
                report(processed);
            }
        }
    }

    /// Returns a block: from the store, from members, from IPFS peers, or recovered from the shards
    /// of a protected object.
    pub(crate) async fn block(&self, cid: Cid) -> Result<Bytes, FetchError> {
        let peers = self.peers();
        let mut fetched = self.home.fetcher.fetch(cid, &peers).await;
        if let (Err(FetchError::NotFound { .. }), Some(ipfs)) = (&fetched, &self.ipfs) {
            fetched = ipfs.fetch(cid).await;
        }
        match &fetched {
            Err(FetchError::NotFound { .. }) => match self.recover_block(cid, &peers).await? {
                Some(block) => Ok(block),
                None => fetched,
            },
            _ => fetched,
        }
    }

    /// Recovers a block of a protected object that no peer has any more, if enough shards are left.
    async fn recover_block(
        &self,
        cid: Cid,
        peers: &[PublicKey],
    ) -> Result<Option<Bytes>, FetchError> {
        // The block may be the root of an object that other nodes protected.
        let found_manifests = match self.shard_manager.find(cid, peers).await {
            Ok(found_manifests) => found_manifests.into_iter().map(|one| one.manifest).collect(),
            Err(erasure::Error::Store(error)) => return Err(error.into()),
            Err(_) => Vec::new(),
        };
        let own_manifests =
            self.shard_manager.manifests().into_iter().map(|(manifest, _)| manifest);
        for manifest in found_manifests.into_iter().chain(own_manifests).take(MAX_OBJECTS) {
            match self.shard_manager.recover(manifest, Wanted::Block(cid), peers).await {
                Ok(_) => return Ok(self.home.store.get(cid).await?),
                Err(erasure::Error::Store(error)) => return Err(error.into()),
                Err(erasure::Error::Unknown(_)) => {}
                Err(error) => {
                    tracing::warn!(%cid, %manifest, %error, "a block cannot be recovered for now")
                }
            }
        }
        Ok(None)
    }

    /// The members to ask for blocks.
    fn peers(&self) -> Vec<PublicKey> {
        sources((&self.home.chain, self.peers.me()), self.peers.peers(), &[], MAX_SOURCES)
    }
}
