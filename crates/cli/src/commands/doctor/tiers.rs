//! Checks that the node's storage tiers answer, and that their bundles are intact.

use super::Check;
use api::{
    NodeApi,
    request::{call, list::GetTiers},
    tiers::{TierInfo, TiersInfo},
};
use client::text;

/// Nothing if the node has no tiers, is too old for them, or the caller may not manage it.
pub(super) async fn checks(node: &impl NodeApi) -> Vec<Check> {
    check_tiers(&call(node, GetTiers {}).await.unwrap_or_default())
}

fn check_tiers(info: &TiersInfo) -> Vec<Check> {
    if info.tiers.is_empty() {
        return Vec::new();
    }
    let mut checks = Vec::new();
    for TierInfo { tier, damaged_bundles, problem, .. } in &info.tiers {
        if let Some(problem) = problem {
            let prefix = format!("the {tier} tier failed: ");
            let problem = problem.strip_prefix(prefix.as_str()).unwrap_or(problem.as_str());
            let message = format!("The {tier} tier has a problem: {}.", text::escape(problem));
            checks.push(Check::warn("tiers", message).next("polity storage tier list"));
        }
        if *damaged_bundles > 0 {
            let count = text::plural(*damaged_bundles as usize, "lost or damaged bundle");
            let check = Check::warn("tiers", format!("The {tier} tier has {count}."));
            checks.push(check.next(format!("polity storage tier verify {tier}")));
        }
    }
    if let Some(problem) = &info.problem {
        let message = format!("The last move to a tier failed: {}.", text::escape(problem));
        checks.push(Check::warn("tiers", message).next("polity storage tier list"));
    }
    if checks.is_empty() {
        let count = text::plural(info.tiers.len(), "tier");
        checks.push(Check::good("tiers", format!("No known problems with {count}.")));
    }
    checks
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::tiers::Tier;

    fn texts(damaged_bundles: u64, problem: Option<&str>) -> Vec<String> {
        let tier = TierInfo {
            tier: Tier::Cold,
            location: String::new(),
            key_id: String::new(),
            shared: false,
            bundles: 3,
            damaged_bundles,
            bytes: 0,
            stored_bytes: 0,
            recalled_bytes: 0,
            problem: problem.map(String::from),
        };
        let info = TiersInfo { tiers: vec![tier], ..TiersInfo::default() };
        check_tiers(&info).into_iter().map(|check| check.text).collect()
    }

    #[test]
    fn failures_and_damage_are_reported_for_nodes_with_tiers() {
        assert!(check_tiers(&TiersInfo::default()).is_empty());
        assert_eq!(texts(0, None), ["No known problems with 1 tier."]);
        assert_eq!(texts(0, Some("timeout")), ["The cold tier has a problem: timeout."]);
        assert_eq!(texts(0, Some("the cold tier failed: timeout")), texts(0, Some("timeout")));
        assert_eq!(texts(2, None), ["The cold tier has 2 lost or damaged bundles."]);
    }
}
