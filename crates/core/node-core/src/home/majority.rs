//! Tells `work` which owners settle a task that gets no verdict, and proves them in receipts.

use super::{Home, HomeError};
use identity::PublicKey;
use protocol::{Claim, Contest, MAJORITY_RULES, Part};
use std::collections::BTreeSet;
use work::{Input, JobRecord, Work};

impl Home {
    pub(super) async fn submit_validator_owners(&self) -> Result<(), HomeError> {
        let Some(owners) = self.chain.ledger().settling_owners() else { return Ok(()) };
        let is_known = |work: &Work| work.validator_owners() == Some(&owners);
        if !self.cluster.read_local(is_known).0 {
            self.submit_input(Input::Validators(owners)).await?;
        }
        Ok(())
    }

    /// The contests of a job, and the claimants and validators whose owners its receipt must prove.
    pub(super) fn contests_of(
        &self,
        record: &JobRecord,
        parts: &[Part],
    ) -> (Vec<Contest>, BTreeSet<PublicKey>) {
        let ledger = self.chain.ledger();
        let contests = record.contests();
        let claims = contests.iter().flat_map(|contest| &contest.claims);
        let mut nodes: BTreeSet<_> = claims.map(Claim::node).collect();
        for part in parts.iter().filter(|_| ledger.rules() >= MAJORITY_RULES) {
            if part.agreements.tasks.iter().any(|agreed| agreed.decided) {
                let past = ledger.past_epochs().get(part.finality.certificate.epoch as usize);
                nodes.extend(past.map_or(ledger.validators(), |epoch| epoch.validators.as_slice()));
            }
        }
        (contests, nodes)
    }
}
