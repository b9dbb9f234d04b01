//! Decides whether the worker runs the replicas of an order.

use super::{Worker, acts_for};
use concurrency::lock;
use identity::{PublicKey, Signed};
use protocol::{Job, Roster, port::Offence};

impl Worker {
    /// Checks an order independently of the home that sent it.
    pub(super) fn admit(&self, from: PublicKey, order: &Signed<Job>) -> Result<(), &'static str> {
        let ledger = self.parts.chain.ledger();
        let mut checked_order = lock(&self.checked_order);
        if checked_order.as_ref() != Some(order) {
            Job::check(order, self.parts.chain.network()).map_err(|error| {
                self.parts.streams.penalise(from, Offence::BadSignature);
                let job = order.payload.id();
                tracing::debug!(%job, %error, "the order is invalid");
                "its signature or content is invalid"
            })?;
            *checked_order = Some(order.clone());
        }
        let roster = ledger.roster();
        if !acts_for(roster, &from, &order.payload.home) {
            return Err("its sender and its home have different owners");
        }
        if roster.node(&from).is_none() {
            return Err("its home is not admitted");
        }
        if [from, self.parts.key.public()].iter().any(|node| !Job::is_open_to(order, roster, node))
        {
            return Err("it is private, and closed to this node or to its home");
        }
        if roster.owner_of(&self.parts.key.public()) != Some(Job::submitter(order)) {
            self.admit_from_other_owner(order, roster)?;
        }
        if ledger.check_order_is_live(order).is_err() {
            return Err("its submitter's key is unknown or replaced, or its home is not allowed");
        }
        if order.payload.expires <= self.parts.clock.now() {
            return Err("it has expired");
        }
        self.check_quarantine(from, order)
    }

    fn admit_from_other_owner(
        &self,
        order: &Signed<Job>,
        roster: &Roster,
    ) -> Result<(), &'static str> {
        let job = &order.payload;
        if self.parts.control.serves_only_owner() {
            return Err("this node runs jobs only for its owner");
        }
        if job.kind.is_linux_or_image() {
            // An offer bounds the time, in place of `max_task_ms`.
            let is_from_borrower = roster.owner_of(&job.home) == Some(Job::submitter(order));
            let is_lent = is_from_borrower && self.parts.executor.lent_runtime(job).is_ok();
            return if is_lent { Ok(()) } else { Err("this node does not lend to it now") };
        }
        if job.limits.wall_ms > self.parts.control.max_task_ms() {
            return Err("its tasks may take longer than max_task_ms allows");
        }
        Ok(())
    }
}
