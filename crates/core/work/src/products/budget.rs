//! Budgets: a job stops when its agreed tasks have cost that much.
//!
//! Nobody pays for a task that is cut off, so the home starts only tasks that it expects to afford.

use crate::{JobRecord, Work, step::StepContext};
use identity::PublicKey;
use protocol::{JobId, NotAgreed, TaskIndex, accounts::Amount};
use serde::{Deserialize, Serialize};

/// What the agreed tasks of a job with a price have cost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Spending {
    total: Amount,
    dearest_task: Amount,
}

/// The replicas of one task that a budget pays for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ReplicaCount {
    /// A guest pays for all.
    pub(crate) all: u64,
    /// The submitter pays for those of other owners.
    pub(crate) foreign: u64,
}

impl ReplicaCount {
    pub(crate) fn beyond(self, charged: Option<Self>) -> Self {
        let Self { all, foreign } = charged.unwrap_or_default();
        Self { all: self.all.saturating_sub(all), foreign: self.foreign.saturating_sub(foreign) }
    }
}

impl JobRecord {
    pub fn spent(&self) -> Amount {
        self.spending.unwrap_or_default().total
    }

    pub(crate) fn has_spent_budget(&self) -> bool {
        self.order.payload.terms.budget.is_some_and(|budget| self.spent() >= budget)
    }

    /// Whether a budget has anything left to stop. Reopened tasks are paid already.
    pub(crate) fn has_unpaid_tasks(&self) -> bool {
        let reopened = self.withdrawn.keys().filter(|task| self.attempts(**task).is_some());
        self.open || self.progress.waiting > 0 || self.progress.running as usize > reopened.count()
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
    pub(crate) fn count_executors(&self, record: &JobRecord, nodes: &[PublicKey]) -> ReplicaCount {
        let roster = record.roster().and_then(|root| self.rosters.get(&root));
        let owner = |node: &PublicKey| roster?.owner_of(node);
        let foreign = nodes.iter().filter(|node| owner(node) != Some(record.submitter()));
        ReplicaCount { all: nodes.len() as u64, foreign: foreign.count() as u64 }
    }

    /// Whether the budgets of the job and its guest cover a task that has more replicas than
    /// planned, after a contest or a reopening.
    pub(crate) fn affords_replicas(
        &self,
        record: &JobRecord,
        task: TaskIndex,
        fuel: u64,
        replicas: ReplicaCount,
    ) -> bool {
        let order = &record.order.payload;
        let charged = record.attempts(task).and_then(|attempts| attempts.charged);
        let is_unplanned = match charged {
            Some(charged) => replicas.all > charged.all,
            None => record.has_contest(task) && replicas.all > u64::from(order.verification.n),
        };
        let Some(price) = order.terms.price.filter(|_| is_unplanned) else { return true };
        let each = price.for_fuel(fuel.min(order.limits.fuel));
        let added = replicas.beyond(charged);
        let job_left = order.terms.budget.map(|budget| budget.saturating_sub(record.spent()));
        let guest = self.guests.of_job(&record.id);
        let guest_left = guest.and_then(|guest| self.guests.budget_left(guest));
        job_left.is_none_or(|left| each.times(added.foreign, 1) <= left)
            && guest_left.is_none_or(|left| each.times(added.all, 1) <= left)
    }

    /// Adds the cost of this many replicas of an agreed task.
    pub(crate) fn charge(&mut self, job: &JobId, fuel: u64, replicas: u64) {
        let Some(record) = self.jobs.get_mut(job) else { return };
        let Some(price) = record.order.payload.terms.price else { return };
        // A worker can claim more, but no bill does.
        let fuel = fuel.min(record.order.payload.limits.fuel);
        let cost = price.for_fuel(fuel).times(replicas, 1);
        let spending = record.spending.get_or_insert_default();
        spending.total = spending.total.saturating_add(cost);
        spending.dearest_task = spending.dearest_task.max(cost);
    }

    /// Ends the jobs whose budgets cover no further task.
    pub(crate) fn enforce_budgets(&mut self, step: &mut StepContext<'_>) {
        let must_stop = |record: &JobRecord| match record.progress.running {
            0 => record.progress.waiting > 0 && !record.affords_task(),
            _ => record.has_spent_budget() && record.has_unpaid_tasks(),
        };
        let changed = step.changed_jobs.union(&step.jobs_to_schedule).copied();
        let stopped: Vec<_> =
            changed.filter(|job| self.jobs.get(job).is_some_and(must_stop)).collect();
        for job in stopped {
            self.unsettle_all(job, &NotAgreed::OverBudget, step);
        }
    }
}
