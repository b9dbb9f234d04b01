//! Explains what only a private job waits for: no other owner can take the place of a named one.

use super::{Explanation, JobFacts};
use api::Ineligible;
use identity::PublicKey;
use protocol::draw::SkipReason;

pub(super) const NOT_NAMED: &str = "of owners that the job does not name";

impl JobFacts<'_> {
    pub(super) fn is_private(&self) -> bool {
        self.detail.order.payload.kind.is_private()
    }

    /// Whether the job is private or runs in a box, and is not open to the owner of this node.
    pub(super) fn is_outsider(&self, node: &PublicKey) -> bool {
        let job = &self.detail.order.payload;
        let named = &job.terms.needs.owners;
        let asks_all_lenders = self.borrows() && named.is_empty();
        (self.is_private() || (job.kind.runs_in_box() && !asks_all_lenders))
            && self.info(node).is_some_and(|info| {
                info.owner != self.detail.summary.submitter && !named.contains(&info.owner)
            })
    }

    /// The likely causes, if a node has refused this private job. A node does not say why.
    pub(super) fn private_refusal(&self) -> Option<Explanation> {
        let refused = Some(Ineligible::Skipped { reason: SkipReason::Refused });
        let is_refused = self.detail.placing.nodes.iter().any(|place| place.misfit == refused);
        (self.is_private() && is_refused).then(|| {
            Explanation::new(
                "An owner whose node refuses may have blocked you, or the clocks or versions \
                 differ. After a few refusals of a task the node is not asked again.",
            )
            .next(self.after_refusal())
        })
    }

    pub(super) fn after_refusal(&self) -> String {
        let cancel = match self.is_over() {
            true => String::new(),
            false => format!("polity job cancel {}, then ", self.id()),
        };
        format!(
            "ask whether the owner has blocked you; once that is fixed: {cancel}repeat your command"
        )
    }
}
