//! Tasks without a verdict, which the owners of most validators have computed (decision 84).

use crate::{DisputeStatus, Ledger, Refusal};
use protocol::{Job, MAJORITY_RULES, Roster, Settled, ValidatorOwners};
use std::collections::BTreeSet;

impl Ledger {
    /// The owners of the current validators, once their majority can settle tasks.
    pub fn settling_owners(&self) -> Option<ValidatorOwners> {
        (self.rules() >= MAJORITY_RULES)
            .then(|| ValidatorOwners::new(self.validators(), |node| self.roster.owner_of(node)))
    }
}

/// Whether an agreement has that majority, and K parties as of its draw. Refuses one that
/// needs them and lacks them.
pub(super) fn settles(
    ledger: &Ledger,
    drawn: &Roster,
    order: &Job,
    settled: &Settled,
) -> Result<bool, Refusal> {
    let Settled { statement_id: job, task, .. } = *settled;
    let status = ledger.disputes.get(&job, task).map(|record| record.status);
    let is_contested = status.is_some() || settled.decided;
    if !order.kind.is_audited() || !is_contested {
        return Ok(false);
    }
    let Some(owners) = ledger.settling_owners() else { return Ok(false) };
    let executors = || settled.executors.iter();
    let parties: BTreeSet<_> = executors().filter_map(|node| drawn.party_of_node(node)).collect();
    let voters: BTreeSet<_> =
        executors().filter_map(|node| ledger.roster.represented_owner(node)).collect();
    let has_enough_parties = parties.len() >= usize::from(order.verification.k);
    let has_majority = has_enough_parties && owners.is_majority(|owner| voters.contains(owner));
    match status {
        // A dispute that the ledger has refused leaves no record.
        None | Some(DisputeStatus::Undecided { .. }) if has_majority => Ok(true),
        None => Err(Refusal::NoVerdict(task)),
        Some(DisputeStatus::Undecided { .. }) => Err(Refusal::Undecided { job, task }),
        // Somebody else may have filed a dispute while the owners computed.
        Some(DisputeStatus::Open) => Err(Refusal::Disputed { job, task }),
        Some(DisputeStatus::Decided { outcome, .. }) => {
            Ok(has_majority && outcome == settled.outcome)
        }
    }
}
