//! The owner of a node stops new work for the node, or allows it again.

use crate::{Work, step::StepContext};
use identity::PublicKey;

/// Characters of the reason that the home keeps.
const MAX_REASON_CHARS: usize = 200;

impl Work {
    pub(crate) fn on_cordon(
        &mut self,
        node: PublicKey,
        reason: Option<String>,
        step: &mut StepContext<'_>,
    ) {
        let reason = reason.map(|reason| reason.chars().take(MAX_REASON_CHARS).collect());
        if self.workers.set_cordon(node, reason) {
            self.eligibility_changed(node, step);
        } else {
            self.counts.over_bounds += 1;
        }
    }
}
