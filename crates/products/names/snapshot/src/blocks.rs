//! Reads blocks from a node, for threads that are not asynchronous.

use crate::{
    Node,
    format::{self, FORMAT, Root},
};
use api::{
    ApiError, Code, MaintenanceTask, PinMode, path,
    request::{RequestHandler, call, list::GetBlock},
};
use bytes::Bytes;
use client::{Failure, content::maintenance};
use objects::{Cid, Codec};
use std::collections::HashSet;
use tokio::runtime::Handle;

/// Chunks that are in memory together while they are only checked.
pub(crate) const CHUNKS_AT_ONCE: usize = 16;

#[derive(Clone)]
pub(crate) struct BlockReader {
    node: Node,
    runtime: Handle,
}

/// A block, or why the network cannot give it.
pub(crate) type Fetched = Result<Bytes, ApiError>;

impl BlockReader {
    pub(crate) fn new(node: &Node) -> Self {
        Self { node: node.clone(), runtime: Handle::current() }
    }

    /// One result for each CID.
    ///
    /// # Errors
    /// If the node itself fails.
    pub(crate) fn get(&self, cids: &[Cid]) -> Result<Vec<Fetched>, Failure> {
        let mut all = Vec::with_capacity(cids.len());
        while all.len() < cids.len() {
            let rest = cids[all.len()..].iter().take(path::CIDS).copied().collect();
            match self.runtime.block_on(self.node.blobs(rest)) {
                Ok(blocks) => all.extend(blocks.into_iter().map(Ok)),
                // The node fails only for the first block of a request.
                Err(error) if is_lost(&error) => all.push(Err(error)),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(all)
    }

    pub(crate) fn has_all(&self, cids: &[Cid]) -> Result<bool, Failure> {
        for some in cids.chunks(path::CIDS) {
            if self.runtime.block_on(self.node.has(some.to_vec()))?.contains(&false) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// As `has_all`, but the node reads and checks the blocks.
    pub(crate) fn can_read_all(&self, cids: &[Cid]) -> Result<bool, Failure> {
        for some in cids.chunks(CHUNKS_AT_ONCE) {
            if !self.has_all(some)? || self.get(some)?.iter().any(Result::is_err) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Makes the node fetch a whole segment, from its shards if need be, which is much faster than block
    /// by block. Returns whether it could; if not, reading tells which blocks are lost.
    pub(crate) fn prefetch(&self, segment: Cid) -> bool {
        let task =
            MaintenanceTask::Fetch { root: segment, mode: PinMode::Recursive, from: Vec::new() };
        self.runtime.block_on(maintenance::run(&*self.node, task, |_, _| {})).is_ok()
    }
}

fn is_lost(error: &ApiError) -> bool {
    matches!(error.code, Code::ObjectUnavailable | Code::NotFound | Code::ContentMismatch)
}

pub(crate) async fn read_root(
    node: &(impl RequestHandler + ?Sized),
    cid: Cid,
) -> Result<Root, Failure> {
    if cid.codec() != Codec::DagCbor {
        return Err(Failure::usage(format!(
            "{cid} is not a snapshot from 'polity snapshot create'"
        ))
        .next(format!("write it to your disk with: polity get {cid}")));
    }
    let bytes = match call(node, GetBlock { cid }).await {
        Err(error) if is_lost(&error) => {
            call(node, GetBlock { cid: Root::unlinked(cid) }).await.map_err(|_| error)?
        }
        bytes => bytes?,
    };
    let root: Root = format::decode(&bytes)?;
    if root.format != FORMAT {
        return Err(
            format::malformed(format!("it has the format {}", root.format)).next("update Polity")
        );
    }
    if root.segments.iter().collect::<HashSet<_>>().len() < root.segments.len() {
        return Err(format::malformed("it lists a segment twice"));
    }
    Ok(root)
}
