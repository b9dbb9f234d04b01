//! What the receipt of a job that ran at lenders must not claim (decision 115).

use crate::{Body, Error, NotAgreed, ReceiptError, SettledTask, Side, TaskIndex};
use std::collections::BTreeMap;

impl Body {
    /// Honest validators accept none of this, but the author may have founded the network.
    pub(super) fn check_lending(
        &self,
        settled: &BTreeMap<TaskIndex, SettledTask>,
        contests: &BTreeMap<TaskIndex, Vec<Side>>,
    ) -> Result<(), ReceiptError> {
        let job = &self.order.payload;
        if !job.terms.borrows {
            return Ok(());
        }
        // Abridged parts keep the tasks that are decided or have skips.
        let agreed = || self.parts.iter().flat_map(|part| &part.agreements.tasks);
        let was_disputed =
            |why: &NotAgreed| matches!(why, NotAgreed::Undecided | NotAgreed::Refuted);
        let claims_dispute = agreed().any(|task| task.decided)
            || self.unsettled.iter().any(|(_, why)| was_disputed(why))
            || !self.ruled.is_empty()
            || !self.verdicts.is_empty();
        let claims_draw = agreed().any(|task| !task.skipped.is_empty())
            || settled.values().any(|task| task.first.is_some());
        let claims_difference = !self.contests.is_empty() || !self.dissent.is_empty();
        let is_compared = job.compares_native_results();
        let reason = if claims_dispute {
            "it claims a dispute about a native task"
        } else if !self.vouchers.is_empty() {
            "it does not prove that the ledger admitted the lenders"
        } else if is_compared && claims_draw {
            "it claims that lenders were drawn"
        } else if !is_compared && claims_difference {
            "it claims a difference, but each task ran once"
        } else {
            return match contests.iter().find(|(_, sides)| sides.len() < 2) {
                Some((task, _)) => Err(ReceiptError::NoDissent(*task)),
                None => Ok(()),
            };
        };
        Err(Error::invalid("receipt", reason).into())
    }
}
