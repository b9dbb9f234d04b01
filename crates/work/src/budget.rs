//! Budgets: a job stops when its agreed tasks have cost that much.
//!
//! Nobody pays for a task that is cut off, so the home starts only tasks that it expects to afford.

use crate::{JobRecord, Work, step::StepContext};
use identity::PublicKey;
use protocol::{JobId, NotAgreed, accounts::Amount};
use serde::{Deserialize, Serialize};

/// What the agreed tasks of a job with a price have cost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Spending {
    total: Amount,
    dearest_task: Amount,
}

impl JobRecord {
    pub fn spent(&self) -> Amount {
        self.spending.unwrap_or_default().total
    }

    pub(crate) fn has_spent_budget(&self) -> bool {
        self.order.payload.terms.budget.is_some_and(|budget| self.spent() >= budget)
    }

    /// Whether the budget covers the running tasks and one more, each at the highest cost so far.
    /// Until the first agreement a task counts with its fuel limit, but one may always run.
    pub(crate) fn affords_task(&self) -> bool {
        let job = &self.order.payload;
        let Some((price, budget)) = job.terms.price.zip(job.terms.budget) else { return true };
        let each = match self.spending {
            Some(spending) => spending.dearest_task,
            None => price.for_fuel(job.limits.fuel).times(self.replicas_per_task(), 1).min(budget),
        };
        let expected = each.times(u64::from(self.progress.running) + 1, 1);
        self.spent().saturating_add(expected) <= budget
    }
}

impl Work {
    /// Adds the cost of an agreed task. The submitter's own nodes cost nothing.
    pub(crate) fn charge(&mut self, job: &JobId, fuel: u64, executors: &[PublicKey]) {
        let Some(record) = self.jobs.get_mut(job) else { return };
        let Some(price) = record.order.payload.terms.price else { return };
        let roster = record.roster().and_then(|root| self.rosters.get(&root));
        let owner = |node: &PublicKey| Some(roster?.node(node)?.owner);
        let paid = executors.iter().filter(|node| owner(node) != Some(record.submitter()));
        // A worker can claim more, but no bill does.
        let fuel = fuel.min(record.order.payload.limits.fuel);
        let cost = price.for_fuel(fuel).times(paid.count() as u64, 1);
        let spending = record.spending.get_or_insert_default();
        spending.total = spending.total.saturating_add(cost);
        spending.dearest_task = spending.dearest_task.max(cost);
    }

    /// Ends the jobs whose budgets cover no further task.
    pub(crate) fn enforce_budgets(&mut self, step: &mut StepContext<'_>) {
        let must_stop = |record: &JobRecord| match record.progress.running {
            0 => record.progress.waiting > 0 && !record.affords_task(),
            _ => record.has_spent_budget(),
        };
        let changed = step.changed_jobs.union(&step.jobs_to_schedule).copied();
        let stopped: Vec<_> =
            changed.filter(|job| self.jobs.get(job).is_some_and(must_stop)).collect();
        for job in stopped {
            self.unsettle_all(job, &NotAgreed::OverBudget, step);
        }
    }
}
