//! The steps of a replica that concern its submitter's account.
//!
//! The lock on the replicas covers each change of a reservation, so no outcome can be revealed
//! without one.

use super::{Execution, Replica, Worker, statement_sender};
use crate::accounting::Bookkeeper;
use identity::{PublicKey, Signed};
use protocol::{Job, JobId, NoResult, Outcome, Reveal, TaskIndex, Time};
use std::sync::Arc;

/// The minimum time between two searches for expired replicas.
const SWEEP_MS: u64 = 10_000;

impl Worker {
    fn accounts(&self) -> Option<&Arc<dyn Bookkeeper>> {
        self.parts.accounting.as_ref()?.get()
    }

    pub(super) fn check_account(&self, order: &Signed<Job>) -> Result<(), NoResult> {
        // Lending has no price, and uses no credit.
        let accounts = self.accounts().filter(|_| !order.payload.terms.borrows);
        accounts.map_or(Ok(()), |accounts| accounts.admit(order))
    }

    /// Commits to an outcome, if the submitter's credit covers it.
    pub(super) fn finish(&self, replica: Replica, execution: Execution) {
        let Execution { outcome, hidden_blocks } = execution;
        let salt = statement_sender::salt(&self.parts.key, &replica);
        let mut replicas = self.lock();
        if let Some((accounts, home)) = self.accounts().zip(replicas.home(&replica.id()))
            && let Err(reason) = accounts.reserve(&replica.order, &outcome)
        {
            drop(replicas);
            self.parts.unrevealed.withdraw(&hidden_blocks);
            return self.decline_all(home, replica.job, vec![replica], reason);
        }
        let committed =
            replicas.finish(&replica.id(), &replica.order.payload, outcome, salt, hidden_blocks);
        drop(replicas);
        match committed {
            Ok((home, commitment)) => self.commit(home, replica, commitment),
            Err(blocks) => self.parts.unrevealed.withdraw(&blocks),
        }
    }

    /// Returns whether the outcomes may be revealed.
    pub(super) fn record_reveals(
        &self,
        home: PublicKey,
        job: JobId,
        reveals: &[(Reveal, Outcome)],
    ) -> bool {
        let Some(Err(error)) = self.accounts().map(|accounts| accounts.deliver(job, reveals))
        else {
            return true;
        };
        tracing::error!(%job, %error, "outcomes with a price stay hidden");
        let failed = reveals.iter().map(|(it, _)| (it.task, it.attempt, NoResult::HostFailure));
        self.decline(home, job, failed.collect());
        false
    }

    /// Frees the credit of outcomes that nobody asked for in time. A home sends no `Close` to a
    /// worker that it cannot reach. Call this only between messages, so that no reveal is in
    /// progress.
    pub(super) fn close_expired(&self, swept: &mut Time) {
        let now = self.parts.clock.now();
        if now.0.abs_diff(swept.0) < SWEEP_MS {
            return;
        }
        *swept = now;
        let expired = self.lock().expired_unrevealed(now);
        for (job, task, _) in expired {
            self.close(&|_| true, job, vec![task]);
        }
    }

    pub(super) fn close(
        &self,
        acts_for: &dyn Fn(&PublicKey) -> bool,
        job: JobId,
        mut tasks: Vec<TaskIndex>,
    ) {
        let mut replicas = self.lock();
        let blocks = replicas.close(acts_for, &job, &tasks);
        if let Some(accounts) = self.accounts() {
            tasks.retain(|task| !replicas.has_task(job, *task));
            accounts.release(job, &tasks);
        }
        drop(replicas);
        self.parts.unrevealed.withdraw(&blocks);
    }
}
