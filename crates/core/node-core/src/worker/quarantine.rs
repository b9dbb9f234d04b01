//! Refuses the orders of quarantined owners, except for a few that ask for a witness.
//!
//! A submitter can mark any order as one for a witness, so their number is limited.

use super::Worker;
use concurrency::lock;
use identity::{PublicKey, Signed};
use protocol::{DAY_MS, Job, JobId, Time};
use std::collections::BTreeMap;

/// For each party. A study needs about one order for each step.
const WITNESS_ORDERS_A_DAY: usize = 32;

/// When this node accepted each order of a quarantined party during the last day.
#[derive(Default)]
pub(super) struct WitnessOrders(BTreeMap<PublicKey, BTreeMap<JobId, Time>>);

impl WitnessOrders {
    fn admit(&mut self, party: PublicKey, job: JobId, now: Time) -> bool {
        let orders = self.0.entry(party).or_default();
        orders.retain(|_, accepted| now.since_ms(*accepted) < DAY_MS);
        if orders.len() < WITNESS_ORDERS_A_DAY {
            orders.entry(job).or_insert(now);
        }
        orders.contains_key(&job)
    }
}

impl Worker {
    /// Counts a witness order, so it must be the last check.
    pub(super) fn check_quarantine(
        &self,
        from: PublicKey,
        order: &Signed<Job>,
    ) -> Result<(), &'static str> {
        let treatments = [from, Job::submitter(order)].map(|key| self.parts.restrictions.of(&key));
        if treatments.iter().any(|treatment| treatment.is_blocked) {
            return Err("this node's owner has blocked its submitter or its home");
        }
        if !treatments.iter().any(|treatment| treatment.is_excluded) {
            return Ok(());
        }
        let job = &order.payload;
        let ledger = self.parts.chain.ledger();
        let roster = ledger.roster();
        // Only the owners of validators are asked to witness.
        let has_validator = roster.owner_of(&self.parts.key.public()).is_some_and(|owner| {
            ledger.validators().iter().any(|node| roster.owner_of(node) == Some(owner))
        });
        if !has_validator || !job.is_for_witness() || job.kind.runs_in_box() || job.has_additions()
        {
            return Err("this node has quarantined its submitter or its home");
        }
        let party = roster.party_of_node(&from).unwrap_or(from);
        if !lock(&self.witness_orders).admit(party, job.id(), self.parts.clock.now()) {
            return Err("its submitter is quarantined, and has used up today's witness orders");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Cid, Codec};

    #[test]
    fn a_quarantined_party_gets_32_witness_orders_a_day() {
        let mut orders = WitnessOrders::default();
        let mut admit = |party: u8, job: u8, ms| {
            orders.admit(PublicKey([party; 32]), JobId(Cid::of(Codec::Raw, &[job])), Time(ms))
        };
        assert_eq!((0..40).filter(|job| admit(1, *job, 0)).count(), 32);
        assert!(admit(1, 0, 1), "an accepted order goes on");
        assert!(admit(2, 39, 1));
        assert!(!admit(1, 39, DAY_MS - 1));
        assert!(admit(1, 39, DAY_MS));
    }
}
