//! The maintenance threads of a store: one collects garbage and compacts packs, the other scrubs.

use super::{
    compact::{self, CompactOptions, CompactReport},
    gc::{self, GcOptions, GcReport},
    pack::Tail,
    scrub::{self, ScrubMode, ScrubReport},
    shared::StoreState,
    writer::WriterClient,
};
use crate::Error;
use objects::Cid;
use tokio::sync::oneshot;

/// A request to a maintenance thread. The work ends early if the caller is gone.
pub(super) enum MaintenanceRequest {
    Gc(Vec<Cid>, GcOptions, oneshot::Sender<Result<GcReport, Error>>),
    /// Frees unneeded transient blobs before a position.
    FreeTransient(Vec<Cid>, Tail, oneshot::Sender<Result<GcReport, Error>>),
    Compact(CompactOptions, oneshot::Sender<Result<CompactReport, Error>>),
    Scrub(ScrubMode, oneshot::Sender<Result<ScrubReport, Error>>),
}

/// Handles one request.
pub(super) fn serve(shared: &StoreState, writer: &WriterClient, request: MaintenanceRequest) {
    match request {
        MaintenanceRequest::Gc(roots, options, reply) => {
            let result = collect(shared, writer, &roots, &options, &|| reply.is_closed());
            drop(reply.send(result));
        }
        MaintenanceRequest::FreeTransient(roots, horizon, reply) => {
            let options = GcOptions { grace_ms: 0, ..GcOptions::default() };
            let result =
                gc::collect(shared, writer, &roots, &options, Some(horizon), &|| reply.is_closed());
            drop(reply.send(result));
        }
        MaintenanceRequest::Compact(options, reply) => {
            let result = compact::compact(shared, writer, &options, &|| reply.is_closed());
            drop(reply.send(result));
        }
        MaintenanceRequest::Scrub(mode, reply) => {
            let result = scrub::scrub(shared, writer, mode, &|| reply.is_closed());
            drop(reply.send(result));
        }
    }
}

fn collect(
    shared: &StoreState,
    writer: &WriterClient,
    roots: &[Cid],
    options: &GcOptions,
    is_cancelled: &dyn Fn() -> bool,
) -> Result<GcReport, Error> {
    let mut report = gc::collect(shared, writer, roots, options, None, is_cancelled)?;
    if options.compact && !options.dry_run && report.is_complete {
        let left_ms = options.budget_ms.saturating_sub(report.took_ms);
        // A budget of 0 would mean no limit.
        let budget_ms = if options.budget_ms == 0 { 0 } else { left_ms.max(1) };
        let options = CompactOptions { budget_ms, ..CompactOptions::of(&shared.config) };
        let compaction = compact::compact(shared, writer, &options, is_cancelled)?;
        report.took_ms += compaction.took_ms;
        report.compaction = Some(compaction);
    }
    tracing::info!(
        kept = report.kept_blobs,
        freed = report.freed_blobs,
        freed_bytes = report.freed_bytes,
        missing = report.missing,
        "garbage was collected"
    );
    Ok(report)
}
