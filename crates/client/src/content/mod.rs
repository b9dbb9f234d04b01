//! Moves files between this machine and the store of a node.
//!
//! To the node: [`tree`] lists the files below a path, [`blocks`] splits them, and [`send`] sends
//! the blocks that the node lacks. From the node: [`content_path`] identifies content, [`prefetch`]
//! fetches blocks in advance, [`list`] reads directories, and [`restore`] writes files.
//! [`maintenance`] makes the node pin, fetch, verify and protect what it stores.

pub mod blocks;
pub mod content_path;
pub mod list;
pub mod maintenance;
pub mod prefetch;
pub mod restore;
pub mod send;
pub mod tree;

use crate::{failure::Failure, thread_pool::ThreadPool};
use api::{MaintenanceTask, NodeApi, PinMode};
use blocks::{ContentRoot, Take};
use objects::{Cid, FileWalker};
use prefetch::{PREFETCH_BLOCKS, Prefetcher};
use restore::{Restore, RestoreStats};
use std::{path::Path, sync::Arc};
use tree::Tree;

/// Stores a file, or a directory with everything below it, and pins it.
///
/// # Errors
/// What cannot be read or stored.
pub async fn put(node: Arc<impl NodeApi>, path: &Path) -> Result<Cid, Failure> {
    let tree = Tree::list(path)?;
    let produce =
        move |take: &Take<'_>| blocks::split_tree(&tree, &ThreadPool::of_this_machine(), take);
    let (ContentRoot { cid: root, .. }, _) = send::send_missing(node.clone(), produce).await?;
    let pin = MaintenanceTask::Pin { root, mode: PinMode::Recursive, name: None, from: Vec::new() };
    maintenance::run(&*node, pin, |_, _| {}).await?;
    Ok(root)
}

/// Reads a stored file into memory.
///
/// # Errors
/// What cannot be fetched, or that the content is not a file of at most `limit_bytes`.
pub async fn read(
    prefetcher: &mut Prefetcher<impl NodeApi>,
    root: Cid,
    limit_bytes: u64,
) -> Result<Vec<u8>, Failure> {
    let (mut walker, mut content) = (FileWalker::new(root, limit_bytes), Vec::new());
    while let Some(wanted) = walker.wanted() {
        let upcoming: Vec<_> = walker.upcoming().take(PREFETCH_BLOCKS).collect();
        let block = prefetcher.next(wanted, &upcoming).await?;
        content.extend_from_slice(&walker.give(wanted, block).map_err(list::unreadable)?);
    }
    Ok(content)
}

/// Writes stored content to the file or directory `target`. Existing files with other content are
/// an error.
///
/// # Errors
/// What cannot be fetched or written.
pub async fn get(
    node: Arc<impl NodeApi>,
    root: Cid,
    target: &Path,
) -> Result<RestoreStats, Failure> {
    let block = node.blob(root).await?;
    Restore::new(&mut Prefetcher::new(node), &(), target, false).run(root, block).await
}
