//! The metrics of tiers.

use crate::Tiers;
use api::tiers::TierInfo;
use node_core::metrics::MetricsText;

/// Each count reads the records of all bundles.
const COUNT_PAUSE_MS: u64 = 60_000;

impl Tiers {
    pub(crate) async fn count_regularly(&self) {
        loop {
            if let Err(error) = self.info().await {
                tracing::debug!(%error, "cannot count the bundles of the tiers");
            }
            self.context.home.clock.pause(COUNT_PAUSE_MS).await;
        }
    }
}

/// Empty without tiers.
pub(crate) fn text(tiers: &[TierInfo]) -> String {
    let mut text = MetricsText::default();
    let mut gauge = |name: &str, help: &str, value: fn(&TierInfo) -> u64| {
        text.gauges(name, help, "tier", tiers.iter().map(|info| (info.tier.as_str(), value(info))));
    };
    gauge("polity_tier_stored_bytes", "Size of the bundles in a tier", |it| it.stored_bytes);
    gauge("polity_tier_bundles", "Bundles in a tier", |it| it.bundles);
    gauge("polity_tier_damaged_bundles", "Lost or damaged bundles", |it| it.damaged_bundles);
    gauge("polity_tier_failing", "1 if a tier has a problem", |it| u64::from(it.problem.is_some()));
    text.into_string()
}
