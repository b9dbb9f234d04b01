//! Marks all blobs that pins and roots reach.

use super::{
    super::{index::IndexError, pin::PinMode, reader, shared::StoreState},
    GcReport,
    links::links,
    live::LiveSet,
};
use crate::Error;
use objects::{Cid, Codec};
use protocol::port::BlobError;

/// Maximum number of log messages about missing blobs in one collection.
const MAX_WARNINGS: u64 = 10;

/// Marks the live blobs of one collection.
pub(super) struct Marker<'a> {
    shared: &'a StoreState,
    pub(super) live: LiveSet,
    /// Nodes that were marked, but whose links were not followed yet.
    pending: Vec<Cid>,
    logs_missing: bool,
    must_stop: &'a dyn Fn() -> bool,
}

impl<'a> Marker<'a> {
    pub(super) fn new(
        shared: &'a StoreState,
        live: LiveSet,
        logs_missing: bool,
        must_stop: &'a dyn Fn() -> bool,
    ) -> Self {
        Self { shared, live, pending: Vec::new(), logs_missing, must_stop }
    }

    /// Marks a root, and with [`PinMode::Recursive`] everything below it. False if the collection
    /// was stopped.
    pub(super) fn root(
        &mut self,
        root: Cid,
        mode: PinMode,
        report: &mut GcReport,
    ) -> Result<bool, Error> {
        if mode == PinMode::Direct || root.codec() == Codec::Raw {
            self.live.add_leaf(&root);
            return Ok(true);
        }
        self.add(root)?;
        while let Some(node) = self.pending.pop() {
            if (self.must_stop)() {
                return Ok(false);
            }
            self.node(node, report)?;
        }
        Ok(true)
    }

    fn add(&mut self, node: Cid) -> Result<(), Error> {
        if self.live.add_node(&node)? {
            self.pending.push(node);
        }
        Ok(())
    }

    fn node(&mut self, node: Cid, report: &mut GcReport) -> Result<(), Error> {
        let bytes = match reader::get(self.shared, node) {
            Ok(Some(bytes)) => bytes,
            Ok(None) => return self.report_missing(node, report),
            Err(BlobError::Corrupt(_)) => {
                report.damaged += 1;
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        };
        if protocol::transient::is_transient(&bytes) {
            // The root of a snapshot is also stored as a block without links.
            self.live.add_leaf(&Cid::from_digest(Codec::Raw, node.digest()));
        }
        let (links, is_whole) = links(&node, &bytes);
        if !is_whole {
            tracing::warn!(%node, "a block is malformed; what its beginning links to is kept");
        }
        let (leaves, nodes): (Vec<_>, Vec<_>) =
            links.into_iter().partition(|link| link.codec() == Codec::Raw);
        let found = self.shared.present_sizes(&leaves)?;
        for (leaf, found) in leaves.iter().zip(found) {
            self.live.add_leaf(leaf);
            if found.is_none() {
                self.report_missing(*leaf, report)?;
            }
        }
        nodes.into_iter().try_for_each(|link| self.add(link))
    }

    /// Reports a linked block that the store lacks.
    fn report_missing(&self, cid: Cid, report: &mut GcReport) -> Result<(), Error> {
        let is_damaged = self.shared.index.is_damaged(&cid).map_err(IndexError::into_blob_error)?;
        // A block with links that is only in a tier has yet to come back, like a damaged one.
        if cid.codec() != Codec::Raw && (is_damaged || self.shared.states(&[cid])?[0].is_cold()) {
            report.damaged += 1;
            return Ok(());
        }
        if self.logs_missing && report.missing < MAX_WARNINGS {
            tracing::warn!(%cid, "a block below a pin is not here");
        }
        report.missing += 1;
        Ok(())
    }
}
