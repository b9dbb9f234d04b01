//! Warns of a store that has nearly reached its quota, and says how much of it is garbage.

use super::{ANSWER_TIMEOUT, Check};
use crate::content::maintenance::run_quietly;
use api::{MaintenanceReport, MaintenanceTask, NodeApi, StoreStats};
use client::text::format_size;
use tokio::time::timeout;

/// Nothing if there is room, or the caller may not ask. The disk has its own check.
pub(super) async fn check(node: &impl NodeApi) -> Option<Check> {
    let StoreStats { bytes, quota_bytes, .. } = node.store_stats().await.ok()?;
    if quota_bytes == 0 || bytes < quota_bytes / 10 * 9 {
        return None;
    }
    let mut message = format!(
        "The store holds {} of its quota of {}.",
        format_size(bytes),
        format_size(quota_bytes)
    );
    // A large store takes too long to count.
    let count = run_quietly(node, MaintenanceTask::Collect { dry_run: true, grace_ms: Some(0) });
    if let Ok(Ok(MaintenanceReport::Collected { collected_bytes, .. })) =
        timeout(ANSWER_TIMEOUT / 2, count).await
    {
        message.push_str(&format!(" Unused content takes {}.", format_size(collected_bytes)));
    }
    Some(Check::warn("store", message).next(
        "raise quota_bytes, or free unused content while no upload or task is under way: polity \
         storage gc --grace 0s",
    ))
}
