//! Fetches all blocks below a root.

use super::{
    ObjectFetcher,
    blocks::{FetchOptions, MAX_BLOCKS},
};
use bytes::Bytes;
use identity::PublicKey;
use objects::{Cid, Codec, links};
use protocol::port::{BlobError, Blobs};
use std::{collections::HashSet, sync::Arc, time::Duration};
use storage::exchange::FetchError;

/// Blocks that are processed together.
const MAX_BATCH: usize = 256;
/// A fetch for another owner can pass its limit by this many blocks.
const MAX_BOUNDED_BATCH: usize = 64;
/// More than the packages or the image of any task have.
const MAX_BOUNDED_BLOCKS: usize = 4_000_000;
/// How long such a fetch waits for a node that is unreachable.
const OUTAGE: Duration = Duration::from_secs(180);

/// Why an object could not be fetched or pinned.
#[derive(Debug, thiserror::Error)]
pub enum ObjectError {
    /// No peer has some of the blocks.
    #[error(transparent)]
    Fetch(#[from] FetchError),
    /// A block does not match its CID or cannot be decoded.
    #[error(transparent)]
    Object(#[from] objects::Error),
    #[error(transparent)]
    Store(#[from] storage::Error),
    #[error("{0} has more than {MAX_BLOCKS} blocks below it")]
    TooLarge(Cid),
}

impl From<BlobError> for ObjectError {
    fn from(error: BlobError) -> Self {
        Self::Store(error.into())
    }
}

impl ObjectFetcher {
    /// Fetches the missing blocks of an object, and returns its numbers of blocks and bytes. All
    /// its blocks count as just stored, so none of them is collected meanwhile.
    pub async fn fetch(
        &self,
        root: Cid,
        options: FetchOptions<'_>,
        mut report: impl FnMut(u64, u64) + Send,
    ) -> Result<(u64, u64), ObjectError> {
        // Files and directories have no transient blocks.
        let _hold = (root.codec() == Codec::DagCbor).then(|| self.store.hold(Some(root)));
        let seen = HashSet::from([root]);
        let mut traversal = Traversal {
            objects: self,
            options,
            unrecovered: options.below.then_some(root),
            seen,
            blocks: 0,
            bytes: 0,
        };
        let mut pending = vec![root];
        while !pending.is_empty() {
            let batch = pending.split_off(pending.len().saturating_sub(MAX_BATCH));
            let linked = traversal.visit(&batch, &mut report).await?;
            if !options.below {
                break;
            }
            for cid in linked {
                if traversal.seen.insert(cid) {
                    pending.push(cid);
                }
            }
            if traversal.seen.len() > MAX_BLOCKS {
                return Err(ObjectError::TooLarge(root));
            }
            report(traversal.blocks, traversal.bytes);
        }
        Ok((traversal.blocks, traversal.bytes))
    }
}

impl ObjectFetcher {
    /// Fetches the missing blocks of an object for another owner: only from `nodes`, from no tier,
    /// and hardly more than `max_bytes`.
    pub async fn fetch_for_other_owner(
        &self,
        root: Cid,
        nodes: &[PublicKey],
        max_bytes: u64,
    ) -> Result<(), ObjectError> {
        let _hold = (root.codec() == Codec::DagCbor).then(|| self.store.hold(Some(root)));
        let store = self.store.with_access(storage::Access::HotOnly);
        let fetcher = self.exchange.with_blobs(Arc::new(store.clone())).with_patience(OUTAGE);
        let mut seen = HashSet::from([root]);
        let mut pending = vec![root];
        let mut fetched_bytes = 0;
        while !pending.is_empty() {
            let batch = pending.split_off(pending.len().saturating_sub(MAX_BOUNDED_BATCH));
            let is_stored = store.touch(batch.clone()).await?;
            let missing = batch.iter().zip(is_stored).filter(|(_, is_stored)| !is_stored);
            let missing: Vec<_> = missing.map(|(cid, _)| *cid).collect();
            fetcher.fetch_all(&missing, nodes).await?;
            fetched_bytes += store.sizes(missing).await?.into_iter().flatten().sum::<u64>();
            for cid in batch.into_iter().filter(|cid| cid.codec() != Codec::Raw) {
                let linked = links(cid, &fetcher.fetch(cid, nodes).await?)?;
                pending.extend(linked.into_iter().filter(|cid| seen.insert(*cid)));
            }
            if fetched_bytes > max_bytes || seen.len() > MAX_BOUNDED_BLOCKS {
                let (limit_blocks, limit_bytes) = (MAX_BOUNDED_BLOCKS, max_bytes);
                return Err(FetchError::TooLarge { root, limit_blocks, limit_bytes }.into());
            }
        }
        Ok(())
    }
}

struct Traversal<'a> {
    objects: &'a ObjectFetcher,
    options: FetchOptions<'a>,
    /// The root, until its shards have been asked for.
    unrecovered: Option<Cid>,
    seen: HashSet<Cid>,
    blocks: u64,
    bytes: u64,
}

impl Traversal<'_> {
    /// Fetches the blocks that the store lacks, and returns the CIDs that all blocks link to.
    async fn visit(
        &mut self,
        cids: &[Cid],
        mut report: impl FnMut(u64, u64) + Send,
    ) -> Result<Vec<Cid>, ObjectError> {
        let store = &self.objects.store;
        let is_stored = store.touch(cids.to_vec()).await?;
        let missing: Vec<_> = cids
            .iter()
            .zip(is_stored)
            .filter(|(_, is_stored)| !is_stored)
            .map(|(cid, _)| *cid)
            .collect();
        if !missing.is_empty() {
            let (blocks, bytes) = (self.blocks, self.bytes);
            let progress = |new_blocks, new_bytes| report(blocks + new_blocks, bytes + new_bytes);
            let whole = &mut self.unrecovered;
            self.objects.fetch_blocks(&missing, whole, self.options, progress).await?;
        }
        // Raw blocks have no links, so they need not be read.
        for bytes in store.sizes(cids.to_vec()).await? {
            self.blocks += 1;
            self.bytes += bytes.unwrap_or_default();
        }
        let with_links: Vec<_> =
            cids.iter().filter(|cid| cid.codec() != Codec::Raw).copied().collect();
        let mut linked = Vec::new();
        for cid in with_links {
            linked.extend(links(cid, &self.read(cid).await?)?);
        }
        Ok(linked)
    }

    async fn read(&self, cid: Cid) -> Result<Bytes, ObjectError> {
        match self.objects.store.get(cid).await {
            Ok(Some(bytes)) => Ok(bytes),
            // The block is damaged, or was deleted just now.
            Ok(None) | Err(BlobError::Corrupt(_)) => Ok(self.objects.block(cid).await?),
            Err(error) => Err(error.into()),
        }
    }
}
