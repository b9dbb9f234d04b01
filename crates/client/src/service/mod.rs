//! Packs services, reads and writes them in other formats, and calls them.

mod call;
pub mod celaut;
mod file;
mod ignored;
mod image_sources;
mod pack;
mod platform;
mod rerun;
mod tar_layer;
mod tree;

pub use call::{HttpCall, call_verified, send};
pub use pack::{Packed, Packer, pack_for_tasks};
pub use rerun::{runs_the_same, with_run_args};

use crate::{
    content::{list::unreadable, send::send_missing},
    failure::Failure,
    names::ContentName,
};
use api::{
    NodeApi,
    request::{call, list::GetBlock},
};
use bytes::Bytes;
use objects::{Block, Cid, FileWalker};
use protocol::service::Service;
use std::sync::Arc;

/// The service that has a CID, or a name in the catalog.
///
/// # Errors
/// If there is none, or it is something else.
pub async fn find(node: &impl NodeApi, name: &ContentName) -> Result<(Cid, Service), Failure> {
    let cid = name.locate(node).await?.place.root.cid().map_err(unreadable)?;
    Ok((cid, read(node, cid).await?))
}

/// # Errors
/// If the object is out of reach, or is not a service.
pub async fn read(node: &impl NodeApi, cid: Cid) -> Result<Service, Failure> {
    let wrong = |error| {
        Failure::usage(format!("{cid} is not a service: {error}"))
            .next("create one with: polity service pack PATH")
    };
    Service::decode(&call(node, GetBlock { cid }).await?).map_err(wrong)
}

/// # Errors
/// If the node refuses it.
pub async fn store_block(node: Arc<impl NodeApi>, block: Block) -> Result<Cid, Failure> {
    let cid = block.cid;
    send_missing(node, move |take| take(block)).await.map(|_| cid)
}

/// Gives the bytes of a stored file to `take`, piece by piece.
///
/// # Errors
/// If a part is out of reach, or `take` fails.
pub async fn read_file(
    node: &impl NodeApi,
    root: Cid,
    mut take: impl FnMut(Bytes) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut walker = FileWalker::new(root, u64::MAX);
    while let Some(cid) = walker.wanted() {
        take(walker.give(cid, call(node, GetBlock { cid }).await?).map_err(unreadable)?)?;
    }
    Ok(())
}

async fn read_whole(node: &impl NodeApi, root: Cid) -> Result<Bytes, Failure> {
    crate::job::fetch::to_memory(node, root, u64::MAX).await.map(Bytes::from)
}
