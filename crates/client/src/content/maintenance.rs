//! Runs maintenance of a node's store: pin, fetch, verify, collect, repair, protect.

use crate::failure::Failure;
use api::{MaintenanceReport, MaintenanceTask, Progress, StorageApi};
use futures::StreamExt;

/// Runs a maintenance task until it is done. Calls `on_progress` with the bytes so far and, if the
/// node knows them, the bytes in all.
pub async fn run(
    node: &(impl StorageApi + ?Sized),
    task: MaintenanceTask,
    on_progress: impl Fn(u64, Option<u64>),
) -> Result<MaintenanceReport, Failure> {
    let mut updates = node.maintain(task).await?;
    while let Some(progress) = updates.next().await {
        match progress? {
            Progress::Going { bytes, of_bytes, .. } => on_progress(bytes, of_bytes),
            Progress::Done(report) => return Ok(report),
        }
    }
    Err(Failure::internal("the node stopped answering before it had finished"))
}
