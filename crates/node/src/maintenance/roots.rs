//! Lists the objects that jobs and capabilities need, which a garbage collection must keep.

use super::Maintenance;
use api::ApiError;
use node_core::{
    errors::{blob_error, internal, unavailable},
    home::Home,
};
use objects::{Cid, FileWalker};
use protocol::{Body, Outcome, TaskTable, limits, port::Blobs};
use std::collections::BTreeSet;

impl Maintenance {
    /// The roots to keep: programs, tables and results of the unfinished jobs of this home; the
    /// receipts of its finished jobs with all objects that they name; the objects of the result cache;
    /// and what each capability keeps. Everything below a root is kept too.
    pub(crate) async fn gc_roots(&self) -> Result<Vec<Cid>, ApiError> {
        let home = &self.home;
        let of_jobs = |work: &work::Work| {
            let of_job = |record: &work::JobRecord| {
                let order = &record.order().payload;
                let outcomes = record.outcomes().chain(record.contested_outcomes());
                let outputs = outcomes.flat_map(Outcome::objects).collect::<Vec<_>>();
                let added = record.additions().map(|(addition, _)| addition.table);
                let named = [order.program, order.table].into_iter().chain(added);
                named.chain(outputs).collect::<Vec<_>>()
            };
            let (private, ordinary): (Vec<_>, Vec<_>) =
                work.jobs().partition(|(_, record)| record.order().payload.kind.is_private());
            let private: Vec<_> =
                private.into_iter().filter_map(|(job, _)| home.private.get(job)).collect();
            let live = ordinary.into_iter().flat_map(|(_, record)| of_job(record));
            let receipts = work
                .finished()
                .filter(|summary| summary.private.is_none())
                .map(|summary| (summary.receipt, summary.of_flow));
            (live.collect::<BTreeSet<_>>(), receipts.collect::<BTreeSet<_>>(), private)
        };
        let (mut roots, receipts, private) =
            home.cluster.read(of_jobs).await.map_err(unavailable)?;
        for store in private {
            roots.extend(store.public_files().await.map_err(blob_error)?);
        }
        roots.extend(home.cached_objects().await?);
        for capability in self.capabilities.iter() {
            roots.extend(capability.gc_roots().await?);
        }
        roots.extend(receipts.iter().map(|(cid, _)| *cid));
        for (cid, _) in receipts.into_iter().filter(|(_, of_flow)| !of_flow) {
            // A job without its receipt needs no other object: only the receipt names them.
            let Some(body) = read_receipt(home, cid).await? else { continue };
            let order = &body.order.payload;
            roots.extend([order.program, order.table]);
            roots.extend(body.added.iter().map(TaskTable::cid));
            roots.extend(body.outcomes.iter().flat_map(Outcome::objects));
            roots.extend(body.contested_outcomes().flat_map(Outcome::objects));
        }
        Ok(roots.into_iter().collect())
    }
}

/// Reads a receipt from the store; `None` if a block of it is missing.
async fn read_receipt(home: &Home, root: Cid) -> Result<Option<Body>, ApiError> {
    let mut walker = FileWalker::new(root, limits::RECEIPT_BYTES as u64);
    let mut content = Vec::new();
    while let Some(cid) = walker.wanted() {
        let block = home.store.get(cid).await.map_err(blob_error)?;
        let Some(block) = block else { return Ok(None) };
        content.extend_from_slice(&walker.give(cid, block).map_err(internal)?);
    }
    concurrency::block_in_place(|| Body::decode_without_parts(&content)).map(Some).map_err(internal)
}
