//! Reports what each Slurm allocator is doing, and warns of those that fail.

use super::Check;
use api::{
    NodeApi,
    request::{call, list::ListAllocators},
    slurm::{AllocatorInfo, AllocatorState},
};
use client::text;

/// Nothing if the node has no allocators, is too old for them, or the caller may not manage it.
pub(super) async fn checks(node: &impl NodeApi) -> Vec<Check> {
    call(node, ListAllocators {}).await.unwrap_or_default().iter().map(check).collect()
}

fn check(info: &AllocatorInfo) -> Check {
    let mut message = format!("Allocator {}: {}.", info.settings.name, info.reason);
    if let Some(failure) = &info.last_failure {
        message.push_str(&format!(" Last failure: {failure}"));
    }
    let message = text::escape(&message);
    let check = match info.state {
        AllocatorState::Paused => Check::bad("slurm", message),
        AllocatorState::Active if info.next.is_none() && info.failures == 0 => {
            return Check::good("slurm", message);
        }
        _ => Check::warn("slurm", message),
    };
    check.next(info.next.as_deref().unwrap_or("polity slurm list"))
}
