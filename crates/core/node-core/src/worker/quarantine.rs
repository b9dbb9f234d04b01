//! Refuses the orders of quarantined owners, except for a few that ask for a witness.
//!
//! A submitter can mark any order as one for a witness, so their number and their running time are
//! limited. A task beyond that time is delayed, so a real job of any size can still be witnessed.

use super::{Execution, Replica, Worker};
use concurrency::lock;
use identity::{PublicKey, Signed};
use protocol::{DAY_MS, Job, JobId, NoResult, Time};
use std::collections::BTreeMap;

/// For each party. A study needs about one order for each step.
const WITNESS_ORDERS_A_DAY: usize = 32;
/// The running time of all their tasks together.
const WITNESS_MS_A_DAY: u64 = DAY_MS / 6;

/// By the keys of quarantined parties.
pub(super) type Allowances = BTreeMap<PublicKey, Allowance>;

/// What a quarantined party has used on this node.
#[derive(Default)]
pub(super) struct Allowance {
    /// When this node accepted each order of the last day.
    orders: BTreeMap<JobId, Time>,
    /// When the running time of ended tasks will be paid off, at [`WITNESS_MS_A_DAY`].
    paid_off: Time,
    /// The time limits of the running tasks.
    reserved_ms: u64,
}

impl Allowance {
    fn admit(&mut self, job: JobId, now: Time) -> bool {
        self.orders.retain(|_, accepted| now.since_ms(*accepted) < DAY_MS);
        if self.orders.len() < WITNESS_ORDERS_A_DAY {
            self.orders.entry(job).or_insert(now);
        }
        self.orders.contains_key(&job)
    }

    /// A task may start while any time is left, or a long one could never run.
    fn reserve(&mut self, wall_ms: u64, now: Time) -> bool {
        let used_ms = self.paid_off.since_ms(now) / (DAY_MS / WITNESS_MS_A_DAY);
        let has_time = used_ms + self.reserved_ms < WITNESS_MS_A_DAY;
        if has_time {
            self.reserved_ms += wall_ms;
        }
        has_time
    }

    fn charge(&mut self, wall_ms: u64, began: Time, now: Time) {
        self.reserved_ms -= wall_ms;
        let payoff_ms = now.since_ms(began) * (DAY_MS / WITNESS_MS_A_DAY);
        self.paid_off = self.paid_off.max(began).after_ms(payoff_ms);
    }
}

/// Charges a task when it ends, also if its home cancels it.
struct RunningTask<'a> {
    worker: &'a Worker,
    party: PublicKey,
    wall_ms: u64,
    began: Time,
}

impl Drop for RunningTask<'_> {
    fn drop(&mut self) {
        let mut allowances = lock(&self.worker.witness_allowances);
        let now = self.worker.parts.clock.now();
        allowances.entry(self.party).or_default().charge(self.wall_ms, self.began, now);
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
        let now = self.parts.clock.now();
        if !lock(&self.witness_allowances).entry(party).or_default().admit(job.id(), now) {
            return Err("its submitter is quarantined, and has used up today's witness orders");
        }
        Ok(())
    }

    /// The party of a replica's home, if the home or the submitter is quarantined.
    pub(super) fn quarantined_party(&self, replica: &Replica) -> Option<PublicKey> {
        let keys = [replica.home, Job::submitter(&replica.order)];
        let is_quarantined = keys.iter().any(|key| self.parts.restrictions.of(key).is_excluded);
        is_quarantined.then(|| self.roster().party_of_node(&replica.home).unwrap_or(replica.home))
    }

    /// Runs a replica. Returns `Busy` if its quarantined party has no time left.
    pub(super) async fn outcome_within_allowance(
        &self,
        replica: &Replica,
    ) -> Result<Execution, NoResult> {
        let Some(party) = self.quarantined_party(replica) else {
            return self.outcome_of(replica).await;
        };
        let wall_ms = replica.order.payload.limits.wall_ms.min(WITNESS_MS_A_DAY);
        let began = self.parts.clock.now();
        if !lock(&self.witness_allowances).entry(party).or_default().reserve(wall_ms, began) {
            return Err(NoResult::Busy);
        }
        let _charged_when_dropped = RunningTask { worker: self, party, wall_ms, began };
        self.outcome_of(replica).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Cid, Codec};

    const HOUR_MS: u64 = DAY_MS / 24;

    #[test]
    fn a_quarantined_party_gets_32_witness_orders_a_day() {
        let mut allowance = Allowance::default();
        let mut admit = |job: u8, ms| allowance.admit(JobId(Cid::of(Codec::Raw, &[job])), Time(ms));
        assert_eq!((0..40).filter(|job| admit(*job, 0)).count(), 32);
        assert!(admit(0, 1), "an accepted order goes on");
        assert!(!admit(39, DAY_MS - 1));
        assert!(admit(39, DAY_MS));
    }

    #[test]
    fn running_tasks_count_with_their_limit_and_ended_ones_with_their_time() {
        let mut allowance = Allowance::default();
        assert_eq!((0..64).filter(|_| allowance.reserve(HOUR_MS, Time(0))).count(), 4);
        (0..4).for_each(|_| allowance.charge(HOUR_MS, Time(0), Time(0)));
        for second in 0..10_000 {
            let began = Time(second * 1_000);
            assert!(allowance.reserve(HOUR_MS, began), "a sweep of short tasks does not wait");
            allowance.charge(HOUR_MS, began, began.after_ms(1_000));
        }
    }

    #[test]
    fn endless_demand_gets_four_hours_a_day_even_in_tasks_of_a_day() {
        for task_hours in [1, 24] {
            let mut allowance = Allowance::default();
            let (mut hour, mut busy_hours) = (0, 0);
            while hour < 600 * 24 {
                let began = Time(hour * HOUR_MS);
                if allowance.reserve(task_hours * HOUR_MS, began) {
                    hour += task_hours;
                    busy_hours += task_hours;
                    allowance.charge(task_hours * HOUR_MS, began, Time(hour * HOUR_MS));
                } else {
                    hour += 1;
                }
            }
            assert!((600 * 4..=601 * 4 + task_hours).contains(&busy_hours), "{busy_hours}");
        }
    }
}
