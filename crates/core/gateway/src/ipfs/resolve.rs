//! Follows a path from a root CID to the content at its end.

use super::{http_error::HttpError, prefetch::BlockSource};
use objects::{LinkCid, Resolved, Resolver};

/// The content at the end of a path, and the blocks along the path.
pub(crate) struct ResolvedPath {
    pub(crate) end: Resolved,
    /// The CIDs along the path as they are spelled, one for the root and each segment that led to a
    /// block. The last one is that of the end.
    pub(super) roots: Vec<LinkCid>,
    /// The blocks along the path before the one at its end, in order.
    pub(super) path_blocks: Vec<LinkCid>,
}

impl ResolvedPath {
    /// The CID of the end as it is spelled.
    pub(super) fn cid(&self) -> &LinkCid {
        self.roots.last().expect("the first one is the root")
    }
}

/// Follows `segments` from `root`.
pub(crate) async fn resolve(
    source: &BlockSource,
    root: LinkCid,
    segments: Vec<String>,
) -> Result<ResolvedPath, HttpError> {
    let mut resolver = Resolver::of_link(root, segments)?;
    let mut path_blocks = Vec::new();
    while let Some(cid) = resolver.wanted() {
        path_blocks.extend(resolver.wanted_link().cloned());
        resolver.give(cid, source.block(cid).await?)?;
    }
    let roots = resolver.links().to_vec();
    // A block that is in its own CID was not fetched.
    path_blocks.pop_if(|last| Some(&*last) == roots.last());
    let end = resolver.into_resolved();
    let end = end.ok_or_else(|| HttpError::bad_request("the path has no end"))?;
    Ok(ResolvedPath { end, roots, path_blocks })
}
