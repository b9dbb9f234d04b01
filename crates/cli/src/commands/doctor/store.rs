//! Checks the store of a running node: its directory, its damaged blocks and its quota.

use super::{ANSWER_TIMEOUT, Check, Severity};
use crate::{content::maintenance::run_quietly, diagnosis::losses};
use api::{
    Code, MaintenanceReport, MaintenanceTask, NodeApi, StoreStats,
    request::{call, list::ListLosses},
};
use client::text::{self, format_size};
use tokio::time::timeout;

/// The maximum number of pins and jobs in the message.
const NAMED: usize = 6;

/// Nothing if all is well, or the caller may not ask. The disk has its own check.
pub(super) async fn checks(node: &impl NodeApi) -> Vec<Check> {
    match node.store_stats().await {
        Ok(stats) => {
            let (damage, quota) = futures::join!(damage(node, stats.damaged), quota(node, &stats));
            damage.into_iter().chain(quota).collect()
        }
        Err(error) if error.code == Code::Internal => {
            let message = format!("The node cannot read its store: {}.", error.message);
            let next = "if its directory was moved or renamed, restart the node there";
            vec![Check::bad("store", message).next(next)]
        }
        Err(_) => Vec::new(),
    }
}

async fn damage(node: &impl NodeApi, blocks: u64) -> Option<Check> {
    if blocks == 0 {
        return None;
    }
    let mut message = format!("The disk has lost {}.", text::plural(blocks as usize, "block"));
    let mut grade = Severity::Bad;
    // A large store takes too long to search. The repair lists the same.
    if let Ok(Ok(found)) = timeout(ANSWER_TIMEOUT / 2, call(node, ListLosses {})).await {
        if found.pins.is_empty() {
            // The owner cannot give up a finished job, so it must not fail the check for ever.
            grade = Severity::Warn;
        }
        let names = losses::names(&found);
        if !names.is_empty() {
            message.push_str(&format!(" Incomplete: {}.", text::short_list(names, NAMED)));
        }
    }
    let next = "ask other nodes for copies:\n  polity storage repair";
    Some(Check { grade, ..Check::bad("store", message).next(next) })
}

async fn quota(node: &impl NodeApi, stats: &StoreStats) -> Option<Check> {
    let StoreStats { bytes, quota_bytes, .. } = *stats;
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
