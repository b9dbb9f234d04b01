//! Warns of locks and prepared commits that should have ended.

use super::Check;
use crate::diagnosis::holds::describe_hold;
use api::{
    NodeApi,
    request::{call, list::ListHolds},
};
use client::text;

/// Nothing if no key is held, or the node is too old for keys.
pub(super) async fn check(node: &impl NodeApi) -> Option<Check> {
    let holds = call(node, ListHolds {}).await.ok().filter(|holds| !holds.is_empty())?;
    let overdue: Vec<_> = holds.iter().filter(|hold| hold.overdue).collect();
    let Some(oldest) = overdue.iter().min_by_key(|hold| hold.since) else {
        return Some(Check::good("kv", "No lock or commit is overdue."));
    };
    let mut message = describe_hold(oldest);
    if overdue.len() > 1 {
        let count = text::format_number(overdue.len() as u64);
        message.push_str(&format!(" In all, {count} locks or commits are overdue."));
    }
    Some(Check::warn("kv", message).next("polity kv explain"))
}
