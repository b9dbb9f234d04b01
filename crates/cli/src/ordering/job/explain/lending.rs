//! Explains what a job that borrows waits for, and why its tasks ended without a result.

use super::{Explanation, JobFacts, capitalized};
use client::job::lenders::LenderNeeds;
use identity::PublicKey;
use protocol::lending::OfferProblem;

impl JobFacts<'_> {
    pub(super) fn borrows(&self) -> bool {
        self.detail.order.payload.terms.borrows
    }

    /// If too few parties can run the job now: the cause, and what one of them must type.
    pub(super) fn too_few_lenders(&self) -> Option<Explanation> {
        let wanted = LenderNeeds::of(&self.detail.order.payload);
        let checked =
            self.borrows().then(|| wanted.check(&self.detail.summary.submitter, self.nodes));
        let failure = checked?.err()?;
        Some(Explanation {
            text: format!("{}.", capitalized(&failure.message)),
            next: failure.next,
        })
    }

    /// Why a node of another owner takes no task of the job now, if its offer is the cause.
    pub(super) fn offer_problem(&self, node: &PublicKey) -> Option<OfferProblem> {
        let submitter = &self.detail.summary.submitter;
        let info = self.info(node).filter(|info| self.borrows() && info.owner != *submitter)?;
        info.profile.as_ref()?.offer_problem(submitter, &self.detail.order.payload)
    }

    /// What the owner of this node must do.
    pub(super) fn cure(&self, node: &PublicKey, problem: OfferProblem) -> Option<String> {
        let wanted = LenderNeeds::of(&self.detail.order.payload);
        let lender = client::text::escape(&self.info(node)?.owner_name);
        Some(wanted.cure(problem, &lender, &self.detail.summary.submitter, self.nodes))
    }

    pub(super) fn did_not_repeat() -> Explanation {
        Explanation::new(
            "It did not repeat: too few owners got the same result. Nobody is sanctioned for that.",
        )
        .next("make the program repeat, or name the files that need not with --log")
    }
}
