//! Explains a job that waits because of blocks, levels, `--min-trust` or `--measured-boot`.

use super::{Explanation, JobFacts, placing::suggestion};
use api::{Ineligible, TaskState};
use identity::PublicKey;
use std::collections::BTreeSet;

impl JobFacts<'_> {
    /// The cause, if a task waits and trust leaves too few parties for it.
    pub(crate) fn waiting_for_trust(&self) -> Option<Explanation> {
        let waits =
            self.detail.tasks.iter().any(|task| matches!(task.state, TaskState::Waiting { .. }));
        if waits && self.impossible_draw().is_some() { self.why_queued() } else { None }
    }

    /// Says so if trust leaves fewer parties than must agree.
    pub(super) fn impossible_draw(&self) -> Option<Explanation> {
        let places = &self.detail.placing.nodes;
        let reason = places.iter().find_map(|place| self.distrust(&place.node))?;
        let left = self.nodes.iter().filter(|info| self.distrust(&info.node).is_none());
        let left = left.filter(|info| !self.is_outsider(&info.node));
        let left = left.map(|info| info.party).collect::<BTreeSet<_>>().len();
        (left < self.detail.order.payload.verification.k.into()).then(|| {
            let left = if left == 0 { "none".into() } else { format!("only {left}") };
            let needed = self.required_agreement();
            let text = format!(
                "No draw is possible: {needed}, but your blocks and trust settings leave {left}."
            );
            Explanation { text, next: suggestion(reason, &[]) }
        })
    }

    /// Why a node may not run the job, if trust is the reason.
    pub(super) fn distrust(&self, node: &PublicKey) -> Option<&Ineligible> {
        use Ineligible::{Banned, Blocked, Boot, Observed, Quarantined, Trust};
        let place = self.detail.placing.nodes.iter().find(|place| place.node == *node)?;
        place.misfit.as_ref().filter(|reason| {
            matches!(reason, Blocked | Quarantined | Banned | Observed | Trust | Boot)
        })
    }
}
