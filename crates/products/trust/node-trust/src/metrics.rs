//! The metrics of trust.

use api::TrustInfo;
use node_core::metrics::MetricsText;
use protocol::trust::Level;

pub(crate) fn text(info: &TrustInfo) -> String {
    let mut text = MetricsText::default();
    text.header("polity_trust_owners", "Owners at each level.", "gauge");
    for level in Level::ALL {
        let count = info.owners.iter().filter(|it| it.status.level == level).count();
        text.line("polity_trust_owners", &[("level", &level.to_string())], count);
    }
    let help = "Parties with a node that is neither quarantined nor banned.";
    text.gauge("polity_trust_usable_parties", help, info.usable_parties);
    text.header("polity_trust_suspicion", "Suspicion of each suspect owner, up to 1000.", "gauge");
    for owner in info.owners.iter().filter(|it| it.suspicion > 0) {
        text.line(
            "polity_trust_suspicion",
            &[("owner", &owner.owner.to_string())],
            owner.suspicion,
        );
    }
    text.header("polity_trust_boot_nodes", "Nodes with an enrolled TPM.", "gauge");
    let failed = info.boot.values().flatten().count();
    text.line("polity_trust_boot_nodes", &[("state", "failed")], failed);
    text.line("polity_trust_boot_nodes", &[("state", "enrolled")], info.boot.len() - failed);
    text.into_string()
}
