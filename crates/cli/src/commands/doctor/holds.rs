//! Warns of locks and prepared commits that should have ended, and of keys that fill their space.

use super::Check;
use crate::diagnosis::holds::describe_hold;
use api::{
    NodeApi,
    request::{call, list::ListHolds},
};
use client::text;
use protocol::kv::Limits;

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

/// Nothing while a tenth of the space is free, or if the caller may not read the metrics.
pub(super) async fn check_space(node: &impl NodeApi) -> Vec<Check> {
    space_warnings(&node.metrics().await.unwrap_or_default())
}

fn space_warnings(metrics: &str) -> Vec<Check> {
    let check = |(place, limits): (&str, Limits)| {
        let name = format!("polity_kv_bytes{{place=\"{place}\"}} ");
        let bytes: u64 = metrics.lines().find_map(|line| line.strip_prefix(&name))?.parse().ok()?;
        let [used, limit] = [bytes, limits.table_bytes].map(text::format_size);
        let warning = Check::warn("kv", format!("Your {place} keys take {used} of {limit}."));
        (bytes >= limits.table_bytes / 10 * 9)
            .then(|| warning.next("remove keys that you do not need: polity kv remove PATH/ --all"))
    };
    [("cluster", Limits::CLUSTER), ("ledger", Limits::LEDGER)]
        .into_iter()
        .filter_map(check)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_place_has_its_own_limit() {
        let line = |place| format!("polity_kv_bytes{{place=\"{place}\"}} 1048576\n");
        let checks = space_warnings(&["cluster", "ledger"].map(line).concat());
        let texts: Vec<_> = checks.into_iter().map(|check| check.text).collect();
        assert_eq!(texts, ["Your ledger keys take 1.0 MiB of 1.0 MiB."]);
    }
}
