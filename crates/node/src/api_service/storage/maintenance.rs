//! Runs long operations on the object store for a client: pinning, fetching, verifying, collecting
//! garbage, repairing and protecting.

use super::object_store::parse_label;
use crate::maintenance::Maintenance;
use api::{
    ApiError, Code, MaintenanceEvents, MaintenanceReport, MaintenanceTask, PinMode, Progress,
    USER_LABEL, path,
};
use futures::{FutureExt, StreamExt, TryFutureExt, stream};
use identity::PublicKey;
use node_core::{
    errors::{blob_error, incomplete, store_error},
    fetch::FetchOptions,
    ipfs::Ipfs,
};
use objects::Cid;
use protocol::Durability;
use std::collections::BTreeSet;
use storage::{Pin, erasure, exchange::DagLimits};
use tokio::sync::mpsc;

/// Per protected object.
const MAX_BLOCKS: usize = 100_000_000;
/// Progress reports that wait for the client. When the queue is full, further reports are dropped.
const PROGRESS_QUEUE: usize = 16;

/// Starts an operation, which runs for as long as the client reads the stream.
pub(crate) fn start(maintenance: Maintenance, task: MaintenanceTask) -> MaintenanceEvents {
    let (sender, updates) = mpsc::channel(PROGRESS_QUEUE);
    let task = run(maintenance, task, ProgressSender(sender)).map_ok(Progress::Done);
    with_progress(task.boxed(), updates).boxed()
}

/// Sends progress reports. A client that reads too slowly misses some of them.
#[derive(Clone)]
struct ProgressSender(mpsc::Sender<Progress>);

impl ProgressSender {
    fn send(&self, blocks: u64, bytes: u64, of_bytes: Option<u64>) {
        let _queue_full = self.0.try_send(Progress::Going { blocks, bytes, of_bytes });
    }
}

type MaintenanceFuture = futures::future::BoxFuture<'static, Result<Progress, ApiError>>;

/// Runs an operation while its stream is read, and passes its progress reports on.
fn with_progress(
    task: MaintenanceFuture,
    updates: mpsc::Receiver<Progress>,
) -> impl stream::Stream<Item = Result<Progress, ApiError>> + Send {
    stream::unfold(Some((task, updates)), |state| async move {
        let (mut task, mut updates) = state?;
        tokio::select! {
            biased;
            Some(progress) = updates.recv() => Some((Ok(progress), Some((task, updates)))),
            done = &mut task => Some((done, None)),
        }
    })
}

async fn run(
    maintenance: Maintenance,
    task: MaintenanceTask,
    progress: ProgressSender,
) -> Result<MaintenanceReport, ApiError> {
    match task {
        MaintenanceTask::Pin { root, mode, name, from } => {
            let first = parse_peers(maintenance.objects.ipfs.as_ref(), &from)?;
            pin(maintenance, root, mode, name, &first, progress).await
        }
        MaintenanceTask::Fetch { root, mode, from } => {
            let first = parse_peers(maintenance.objects.ipfs.as_ref(), &from)?;
            let options = FetchOptions { below: mode == PinMode::Recursive, first: &first };
            let on_progress = |blocks, bytes| progress.send(blocks, bytes, None);
            let fetched = maintenance.objects.fetch(root, options, on_progress).await;
            let (blocks, bytes) =
                fetched.map_err(|error| incomplete("some of it is missing", error))?;
            Ok(MaintenanceReport::Fetched { blocks, bytes })
        }
        MaintenanceTask::Verify => verify(maintenance, progress).await,
        MaintenanceTask::Collect { dry_run, grace_ms } => {
            let options = maintenance.config.gc_options(dry_run, grace_ms);
            let _paused = maintenance.pause_writes(&options).await;
            let roots = maintenance.gc_roots().await?;
            let report = maintenance.home.store.gc(roots, options).await.map_err(store_error)?;
            let given_back = report
                .compaction
                .map(|compaction| compaction.deleted_bytes.saturating_sub(compaction.moved_bytes));
            Ok(MaintenanceReport::Collected {
                kept: report.kept_blobs,
                kept_bytes: report.kept_bytes,
                young: report.young_blobs,
                young_bytes: report.young_bytes,
                collected: report.freed_blobs,
                collected_bytes: report.freed_bytes,
                freed_bytes: given_back.unwrap_or_default(),
                missing: report.missing,
                damaged: report.damaged,
            })
        }
        MaintenanceTask::Protect { root, durability } => {
            protect(maintenance, root, durability, progress).await
        }
        MaintenanceTask::Repair => {
            let on_progress = |blocks| progress.send(blocks, 0, None);
            let (healed, missing) = maintenance.repair(on_progress).await.map_err(store_error)?;
            Ok(MaintenanceReport::Repaired { healed, missing })
        }
    }
}

/// The IPFS peers that the client named, as node keys.
fn parse_peers(ipfs: Option<&Ipfs>, from: &[String]) -> Result<Vec<PublicKey>, ApiError> {
    if from.is_empty() {
        return Ok(Vec::new());
    }
    if from.len() > path::FROM {
        let message = format!("{} peers are named; the maximum is {}", from.len(), path::FROM);
        return Err(ApiError::new(Code::Malformed, message));
    }
    let ipfs = ipfs.ok_or_else(|| {
        ApiError::new(Code::Refused, "IPFS is not enabled on this node")
            .next("set enabled = true under [ipfs] in config.toml, and restart the node")
    })?;
    ipfs.know(from).map_err(|error| {
        let message = match error {
            network::Error::Address { address, reason } => format!("{address}: {reason}"),
            other => other.to_string(),
        };
        ApiError::new(Code::Malformed, message)
            .next("name a peer as /ip4/192.0.2.7/tcp/4001/p2p/12D3Koo…")
    })
}

async fn pin(
    maintenance: Maintenance,
    root: Cid,
    mode: PinMode,
    name: Option<String>,
    first: &[PublicKey],
    progress: ProgressSender,
) -> Result<MaintenanceReport, ApiError> {
    let mode = match mode {
        PinMode::Recursive => storage::PinMode::Recursive,
        PinMode::Direct => storage::PinMode::Direct,
    };
    let label = parse_label(USER_LABEL.into())?;
    let since_ms = maintenance.home.clock.now().0;
    let pin = Pin { label, root, mode, since_ms, note: name };
    let on_progress = |blocks, bytes| progress.send(blocks, bytes, None);
    let pinned = maintenance.pin(pin, first, on_progress).await;
    let (blocks, bytes) =
        pinned.map_err(|error| incomplete("not pinned, some of it is missing", error))?;
    Ok(MaintenanceReport::Pinned { blocks, bytes })
}

async fn verify(
    maintenance: Maintenance,
    progress: ProgressSender,
) -> Result<MaintenanceReport, ApiError> {
    // The store reports progress from its own thread. This forwards the reports at the pace of the
    // client.
    let (sender, mut scanned) = mpsc::channel(PROGRESS_QUEUE);
    let verifying = maintenance.home.store.verify(move |progress: storage::ScrubProgress| {
        let _queue_full = sender.try_send(progress);
    });
    let forwarding = async {
        while let Some(storage::ScrubProgress { bytes, all_bytes, .. }) = scanned.recv().await {
            progress.send(0, bytes, Some(all_bytes));
        }
    };
    let (report, ()) = tokio::join!(verifying, forwarding);
    let report = report.map_err(store_error)?;
    let damaged = maintenance.home.store.damaged(None, path::DAMAGED).await.map_err(store_error)?;
    Ok(MaintenanceReport::Verified { records: report.records, bytes: report.bytes, damaged })
}

/// Fetches missing blocks, pins the object, makes shards and sends them to other nodes.
async fn protect(
    maintenance: Maintenance,
    root: Cid,
    durability: Durability,
    progress: ProgressSender,
) -> Result<MaintenanceReport, ApiError> {
    pin(maintenance.clone(), root, PinMode::Recursive, None, &[], progress.clone()).await?;
    let mut walk = maintenance.home.store.walk(vec![root]);
    while maintenance.home.store.tiering().is_some()
        && let Some(page) = walk.next_page().await.map_err(blob_error)?
    {
        if page.iter().any(storage::BlockState::is_cold) {
            return Err(ApiError::new(
                Code::Refused,
                "protected content must be hot, and some of this is in a tier",
            )
            .next(format!("bring it back with: polity storage recall {root}")));
        }
    }
    let limits = DagLimits { blocks: MAX_BLOCKS, bytes: u64::MAX };
    let made = maintenance
        .objects
        .shard_manager
        .protect(root, durability, limits)
        .await
        .map_err(erasure_error)?;
    progress.send(made.blocks, made.bytes, None);
    let peer_info = &maintenance.objects.peer_info;
    let candidates = maintenance.members.dial_candidates(durability.total(), peer_info).await;
    let placed = maintenance.objects.shard_manager.distribute(made.manifest, &candidates).await;
    let placed = placed.map_err(erasure_error)?;
    let nodes: BTreeSet<_> = placed.placement.payload.slots.iter().collect();
    Ok(MaintenanceReport::Protected {
        manifest: made.manifest,
        blocks: made.blocks,
        bytes: made.bytes,
        kept_bytes: made.kept_bytes,
        nodes: nodes.len() as u16,
        tolerance: placed.tolerance,
        failed: placed.failed,
    })
}

pub(crate) fn erasure_error(error: erasure::Error) -> ApiError {
    match error {
        erasure::Error::Store(error) => blob_error(error),
        erasure::Error::Unknown(_) => ApiError::new(Code::NotFound, error.to_string()),
        error @ erasure::Error::NotPlaced { .. } => ApiError::new(Code::Refused, error.to_string())
            .next("list the nodes with: polity node list"),
        error => ApiError::new(Code::ObjectUnavailable, error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipfs_peers_are_accepted_only_if_enabled_and_up_to_a_bound() {
        assert_eq!(parse_peers(None, &[]), Ok(Vec::new()));
        let peer = "/ip4/192.0.2.7/tcp/4001/p2p/12D3Koo".to_string();
        let refused = parse_peers(None, std::slice::from_ref(&peer)).expect_err("IPFS is disabled");
        assert_eq!(refused.code, Code::Refused);
        assert!(refused.next.is_some_and(|next| next.contains("enabled = true")));
        let many = parse_peers(None, &vec![peer; path::FROM + 1]).expect_err("too many");
        assert_eq!(many.code, Code::Malformed);
    }
}
