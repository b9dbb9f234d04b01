//! The limits of a verified file that belong in the headline, because few people read further.

use super::{Checked, agreed_steps, breaks::Break};
use std::collections::BTreeSet;

impl Checked {
    /// Each caveat is a clause without a full stop. None of them affects the exit code.
    pub fn caveats(&self) -> Vec<String> {
        let receipts = self.valid_receipts();
        let breaks: Vec<Break> = match self {
            Self::Command(check) => check.result.iter().flat_map(|it| it.breaks()).collect(),
            Self::Evidence(check) => check.result.iter().flat_map(|it| it.breaks()).collect(),
            Self::Receipt(_) | Self::ReceiptSet(_) => {
                receipts.iter().flat_map(|it| it.breaks()).collect()
            }
        };
        let mut caveats: BTreeSet<_> = breaks.iter().map(Break::caveat).collect();
        if receipts.iter().any(|valid| agreed_steps::has_unproven_signers(valid)) {
            caveats.insert("the receipt does not prove that members signed all its steps".into());
        }
        if receipts.iter().any(|valid| valid.receipt.body.order.payload.kind.is_private()) {
            caveats.insert("the job was private, so nobody audited it".into());
        }
        let levels = || receipts.iter().map(|valid| valid.receipt.body.order.payload.verification);
        if let Some(lowest) = levels().min_by_key(|level| level.k)
            && levels().any(|level| level.k > lowest.k)
        {
            caveats.insert(format!("the levels of agreement differ, and the lowest is {lowest}"));
        }
        caveats.into_iter().collect()
    }
}
