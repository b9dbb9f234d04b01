//! Fetches files from a node into local files or memory, block by block.

use crate::{exit::Exit, failure::Failure};
use api::{Code, NodeApi, path};
use bytes::Bytes;
use objects::{Cid, FileWalker};
use protocol::TaskTable;
use std::{collections::HashMap, path::Path};
use tokio::io::AsyncWriteExt;

pub async fn to_file(
    node: &impl NodeApi,
    cid: Cid,
    limit_bytes: u64,
    path: &Path,
) -> Result<(), Failure> {
    let failed = |error: std::io::Error| Failure::file(path, &error);
    let mut file = tokio::fs::File::create_new(path).await.map_err(failed)?;
    let mut walker = FileWalker::new(cid, limit_bytes);
    while let Some(wanted) = walker.wanted() {
        let block = node.blob(wanted).await?;
        let content = walker.give(wanted, block).map_err(damaged)?;
        file.write_all(&content).await.map_err(failed)?;
    }
    file.flush().await.map_err(failed)
}

/// Fetches many small blocks together. Blocks that cannot be fetched are missing in the result.
pub async fn together(node: &impl NodeApi, cids: Vec<Cid>) -> HashMap<Cid, Bytes> {
    let mut found = HashMap::with_capacity(cids.len());
    let mut remaining = &cids[..];
    while !remaining.is_empty() {
        let requested = &remaining[..remaining.len().min(path::CIDS)];
        let answered = match node.blobs(requested.to_vec()).await {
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
    node: &impl NodeApi,
    cid: Cid,
    limit_bytes: u64,
) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    let mut walker = FileWalker::new(cid, limit_bytes);
    while let Some(wanted) = walker.wanted() {
        let block = node.blob(wanted).await?;
        bytes.extend_from_slice(&walker.give(wanted, block).map_err(damaged)?);
    }
    Ok(bytes)
}

/// Fetches a task table, which is one block of DAG-CBOR.
pub async fn table(node: &impl NodeApi, cid: Cid) -> Result<TaskTable, Failure> {
    let block = node.blob(cid).await?;
    TaskTable::decode(&block).map_err(|error| Failure::new(Exit::Unverified, error.to_string()))
}

fn damaged(error: objects::Error) -> Failure {
    Failure::new(Exit::Unverified, format!("the node sent wrong data: {error}"))
}
