//! Checks whom the node's owner observes or excludes, and whether enough parties remain.

use super::Check;
use crate::diagnosis::trust;
use api::NodeApi;
use protocol::trust::Level;

/// Nothing while nobody is observed, quarantined or banned.
pub(super) async fn checks(node: &impl NodeApi) -> Vec<Check> {
    let info = match trust::get_if_supported(node).await {
        Ok(info) => info.unwrap_or_default(),
        Err(error) => return vec![Check::failed("trust", &error.into())],
    };
    let warn = |text| Check::warn("trust", text).next("polity trust list");
    let mut checks: Vec<_> = info.warnings.iter().map(warn).collect();
    let suspects = info.owners.iter().filter(|it| it.status.level >= Level::Observed);
    if let Some(own) = suspects.clone().find(|it| it.is_own) {
        let text =
            format!("Your own machines are under observation: {}.", trust::reason(&own.status));
        checks.push(
            Check::warn("trust", text).next(format!("polity trust describe {}", own.owner.short())),
        );
    }
    let count = |level| {
        let count = suspects.clone().filter(|it| !it.is_own && it.status.level == level).count();
        (count > 0).then(|| format!("{count} {level}"))
    };
    let counts: Vec<_> = Level::ALL.into_iter().filter_map(count).collect();
    if !counts.is_empty() {
        let text = format!("Other owners: {}.", counts.join(", "));
        checks.push(Check::good("trust", text).next("polity trust list"));
    }
    checks
}
