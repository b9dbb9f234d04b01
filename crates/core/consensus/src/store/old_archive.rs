//! Imports final blocks from the archive of earlier versions, and deletes that archive.
//!
//! A crash at any point does no harm: an unfinished copy continues at the next start, and a marker
//! on the disk shows when the archive is no longer needed.

use super::BlockStore;
use crate::{encoded_block::EncodedBlock, scaled_runtime::Runtime};
use commonware_codec::EncodeSize;
use commonware_consensus::marshal::store::Blocks;
use commonware_cryptography::{Digestible, sha256::Digest};
use commonware_runtime::{Blob, Error};
use commonware_storage::{
    archive::{Archive, Identifier, prunable},
    translator::EightCap,
};
use std::{fmt::Display, sync::Arc};

/// The newest blocks, and the last blocks of the ledger, that are copied in any case: the engine
/// may not know yet that the ledger has them.
const MIN_IMPORTED: usize = 64;

pub(super) type OldArchive<E> = prunable::Archive<EightCap, E, Digest, Arc<EncodedBlock>>;

/// Limits of the import. The newest blocks are copied up to this number and size. Blocks that the
/// ledger lacks are copied in any case, because no other node may have them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ImportLimits {
    pub(crate) blocks: u64,
    pub(crate) bytes: u64,
    /// The last block of the ledger.
    pub(crate) ledger: u64,
}

/// Copies blocks from the old archive, if there is one, and deletes it.
///
/// An unreadable block ends the copy if the ledger has it and all blocks before it. The library
/// checks the newest section when it opens the archive, and drops the blocks after a damaged one.
///
/// # Errors
/// If files cannot be read, written or deleted. The archive stays, and the next start tries again.
pub(crate) async fn import_old_archive<E: Runtime>(
    context: E,
    config: prunable::Config<EightCap, ()>,
    mut store: BlockStore<E>,
    limits: ImportLimits,
) -> Result<BlockStore<E>, String> {
    fn failed(error: impl Display) -> String {
        format!("the blocks of an earlier version cannot be migrated: {error}")
    }
    let copied = format!("{}-copied", config.value_partition);
    let partitions = [&config.key_partition, &config.value_partition, &config.metadata_partition];
    let partitions = partitions.map(Clone::clone);
    let mut is_there = false;
    for partition in &partitions {
        is_there |= exists(&context, partition).await.map_err(failed)?;
    }
    if is_there && !exists(&context, &copied).await.map_err(failed)? {
        let archive = OldArchive::init(context.child("earlier"), config).await.map_err(failed)?;
        store = copy(&archive, store, limits).await.map_err(failed)?;
        let mark = async {
            let (mark, _) = context.open(&copied, b"all").await?;
            mark.sync().await
        };
        mark.await.map_err(failed)?;
    }
    // The marker is deleted last.
    for partition in partitions.iter().chain([&copied]) {
        match context.remove(partition, None).await {
            Ok(()) | Err(Error::PartitionMissing(_)) => {}
            Err(error) => return Err(failed(error)),
        }
    }
    Ok(store)
}

async fn exists(context: &impl Runtime, partition: &str) -> Result<bool, Error> {
    match context.scan(partition).await {
        Ok(_) => Ok(true),
        Err(Error::PartitionMissing(_)) => Ok(false),
        Err(error) => Err(error),
    }
}

async fn copy<E: Runtime>(
    archive: &OldArchive<E>,
    mut store: BlockStore<E>,
    limits: ImportLimits,
) -> Result<BlockStore<E>, Box<dyn std::error::Error + Send + Sync>> {
    let heights: Vec<u64> = archive.ranges().flat_map(|(first, last)| first..=last).collect();
    let (mut first, mut size_bytes) = (heights.len(), 0);
    while first > 0 {
        let (height, count) = (heights[first - 1], heights.len() - first);
        let is_needed = count < MIN_IMPORTED || height + MIN_IMPORTED as u64 > limits.ledger;
        let block = match Archive::get(archive, Identifier::Index(height)).await {
            // The ledger has this block, so it would only serve other validators.
            Err(error) if !is_needed => {
                tracing::warn!(%error, height, "blocks up to this one are not imported");
                break;
            }
            block => block?,
        };
        size_bytes += block.map_or(0, |block| block.encode_size() as u64);
        if !is_needed && (count as u64 >= limits.blocks || size_bytes > limits.bytes) {
            break;
        }
        first -= 1;
    }
    for height in &heights[first..] {
        if let Some(block) = Archive::get(archive, Identifier::Index(*height)).await? {
            store = store.put(block.digest(), &block).await?;
        }
    }
    let store = store.sync().await?;
    tracing::info!(blocks = heights.len() - first, "took over the blocks of an earlier version");
    Ok(store)
}
