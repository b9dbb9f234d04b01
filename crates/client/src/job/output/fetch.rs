//! Fetches files from a node into local files or memory, block by block.

use crate::{exit::Exit, failure::Failure};
use api::{
    Code, NodeApi, Reply, path,
    request::{call, list::GetPrivateBlocks},
};
use bytes::Bytes;
use objects::{Cid, FileWalker};
use protocol::{JobId, TaskTable};
use std::{collections::HashMap, path::Path};
use tokio::io::AsyncWriteExt;

/// A node, or its files of one job.
pub trait BlockSource: Sync {
    fn fetch_block(&self, cid: Cid) -> Reply<'_, Bytes>;

    /// The first of these blocks, at least one.
    fn fetch_blocks(&self, cids: Vec<Cid>) -> Reply<'_, Vec<Bytes>>;
}

impl<N: NodeApi> BlockSource for N {
    fn fetch_block(&self, cid: Cid) -> Reply<'_, Bytes> {
        self.blob(cid)
    }

    fn fetch_blocks(&self, cids: Vec<Cid>) -> Reply<'_, Vec<Bytes>> {
        self.blobs(cids)
    }
}

/// The files of a job. The node would search the network for a private one that is asked for like
/// others.
pub struct JobFiles<'a, N> {
    pub node: &'a N,
    /// The job, if it is private.
    pub private: Option<JobId>,
}

impl<'a, N> JobFiles<'a, N> {
    pub fn of(node: &'a N, job: Option<JobId>, table: &TaskTable) -> Self {
        Self { node, private: table.private().and(job) }
    }
}

impl<N: NodeApi> BlockSource for JobFiles<'_, N> {
    fn fetch_block(&self, cid: Cid) -> Reply<'_, Bytes> {
        match self.private {
            Some(_) => {
                Box::pin(async move { Ok(self.fetch_blocks(vec![cid]).await?.concat().into()) })
            }
            None => self.node.blob(cid),
        }
    }

    fn fetch_blocks(&self, cids: Vec<Cid>) -> Reply<'_, Vec<Bytes>> {
        match self.private {
            Some(job) => call(self.node, GetPrivateBlocks { job, cids }),
            None => self.node.blobs(cids),
        }
    }
}

pub async fn to_file(
    node: &impl BlockSource,
    cid: Cid,
    limit_bytes: u64,
    path: &Path,
) -> Result<(), Failure> {
    let failed = |error: std::io::Error| Failure::file(path, &error);
    let mut file = tokio::fs::File::create_new(path).await.map_err(failed)?;
    let mut walker = FileWalker::new(cid, limit_bytes);
    while let Some(wanted) = walker.wanted() {
        let block = node.fetch_block(wanted).await?;
        let content = walker.give(wanted, block).map_err(damaged)?;
        file.write_all(&content).await.map_err(failed)?;
    }
    file.flush().await.map_err(failed)
}

/// Fetches many small blocks together. Blocks that cannot be fetched are missing in the result.
pub async fn together(node: &impl BlockSource, cids: Vec<Cid>) -> HashMap<Cid, Bytes> {
    let mut found = HashMap::with_capacity(cids.len());
    let mut remaining = &cids[..];
    while !remaining.is_empty() {
        let requested = &remaining[..remaining.len().min(path::CIDS)];
        let answered = match node.fetch_blocks(requested.to_vec()).await {
            Ok(blocks) => {
                found.extend(requested.iter().copied().zip(blocks.iter().cloned()));
                blocks.len()
            }
            Err(error) if error.code == Code::ObjectUnavailable => 1,
            // A later request for a single missing block reports the reason.
            Err(_) => break,
        };
        remaining = &remaining[answered.clamp(1, remaining.len())..];
    }
    found
}

/// Reads the content of `cid` into memory.
pub async fn to_memory(
    node: &impl BlockSource,
    cid: Cid,
    limit_bytes: u64,
) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    read(node, cid, limit_bytes, |content| bytes.extend_from_slice(content)).await?;
    Ok(bytes)
}

/// Reads the content of `cid` piece by piece.
pub(crate) async fn read(
    node: &impl BlockSource,
    cid: Cid,
    limit_bytes: u64,
    mut on_content: impl FnMut(&[u8]),
) -> Result<(), Failure> {
    let mut walker = FileWalker::new(cid, limit_bytes);
    while let Some(wanted) = walker.wanted() {
        let block = node.fetch_block(wanted).await?;
        on_content(&walker.give(wanted, block).map_err(damaged)?);
    }
    Ok(())
}

/// Fetches a task table, which is one block of DAG-CBOR.
pub async fn table(node: &impl BlockSource, cid: Cid) -> Result<TaskTable, Failure> {
    let block = node.fetch_block(cid).await?;
    TaskTable::decode(&block).map_err(|error| Failure::new(Exit::Unverified, error.to_string()))
}

fn damaged(error: objects::Error) -> Failure {
    Failure::new(Exit::Unverified, format!("the node sent wrong data: {error}"))
}
