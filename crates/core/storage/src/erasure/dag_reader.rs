//! Reads the blocks of an object in the order in which they are grouped into shards.

use super::Error;
use crate::exchange::{DagLimits, read_all};
use bytes::Bytes;
use objects::{Block, Cid, Codec};
use protocol::port::Blobs;
use std::{collections::HashSet, sync::Arc};

/// Reads the blocks below a root from this node's store: depth first, a node before the blocks that
/// it links to, links in their order, each block once. Remembers the CIDs of all blocks that it has
/// seen.
pub(super) struct DagReader {
    blobs: Arc<dyn Blobs>,
    root: Cid,
    limits: DagLimits,
    seen: HashSet<Cid>,
    /// Blocks to read, the next one last.
    pending: Vec<Cid>,
    bytes: u64,
}

impl DagReader {
    pub(super) fn new(blobs: Arc<dyn Blobs>, root: Cid, limits: DagLimits) -> Self {
        let (seen, pending) = (HashSet::from([root]), vec![root]);
        Self { blobs, root, limits, seen, pending, bytes: 0 }
    }

    /// Distinct blocks that were read until now.
    pub(super) fn blocks(&self) -> u64 {
        (self.seen.len() - self.pending.len()) as u64
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The next `count` blocks, or fewer at the end of the object.
    pub(super) async fn next(&mut self, count: usize) -> Result<Vec<Block>, Error> {
        let mut blocks: Vec<Block> = Vec::with_capacity(count);
        while blocks.len() < count && !self.pending.is_empty() {
            // Blocks without links can be read together with the blocks that follow them.
            let left = count - blocks.len();
            let leaves = self.pending.iter().rev().take_while(|cid| cid.codec() != Codec::DagPb);
            let together = leaves.take(left).count().max(1);
            let mut cids = self.pending.split_off(self.pending.len() - together);
            cids.reverse();
            for (cid, bytes) in cids.iter().zip(read_all(&*self.blobs, &cids).await?) {
                let bytes = bytes.ok_or(Error::Missing(*cid))?;
                self.visit(*cid, &bytes)?;
                blocks.push(Block { cid: *cid, bytes });
            }
        }
        Ok(blocks)
    }

    fn visit(&mut self, cid: Cid, bytes: &Bytes) -> Result<(), Error> {
        self.bytes += bytes.len() as u64;
        let mut below: Vec<Cid> = objects::links(cid, bytes)?;
        // A block that is pending already keeps its place in the order, even if this link would be
        // read earlier.
        below.retain(|link| self.seen.insert(*link));
        self.pending.extend(below.into_iter().rev());
        let DagLimits { blocks, bytes } = self.limits;
        if self.seen.len() > blocks || self.bytes > bytes {
            let (limit_blocks, limit_bytes) = (blocks, bytes);
            return Err(Error::TooLarge { root: self.root, limit_blocks, limit_bytes });
        }
        Ok(())
    }
}
