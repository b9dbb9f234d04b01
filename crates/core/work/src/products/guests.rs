//! The jobs of guests, and what their grants have used.
//!
//! The step that agrees on a task also charges it, so the cluster counts each task exactly once.

use crate::{Work, step::StepContext};
use identity::{Digest, PublicKey};
use protocol::{DAY_MS, Job, JobId, NotAgreed, Time, accounts::Amount, pairs};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The minimum size that a block or an output counts as. This bounds their number.
pub const MIN_CHARGED_BYTES: u64 = 4 << 10;
/// Unfinished jobs below one grant of the owner.
const MAX_JOBS: usize = 16;
/// The tasks of those jobs.
const MAX_TASKS: u64 = 500_000;
/// Its finished jobs that stay. More would displace those of the owner.
const MAX_FINISHED_JOBS: usize = 100;
/// Grants that are derived from it and have ordered a job.
const MAX_DERIVED_GRANTS: usize = 1_024;
/// How long usage outlives its grant, so that a wrong clock does not refill a budget.
const RETENTION_MS: u64 = 400 * DAY_MS;

/// The limits of one grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Allowance {
    pub grant: Digest,
    pub budget: Option<Amount>,
    pub until: Time,
}

/// A guest, with the terms on which a node takes its jobs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Guest {
    pub holder: PublicKey,
    /// The grant that the owner signed.
    pub root: Allowance,
    /// The grants that lead from there to the holder.
    pub derived: Vec<Allowance>,
    /// The minimum price of a billion units of fuel.
    pub price: Amount,
    /// For all holders below `root` together.
    pub storage_bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum GuestInput {
    /// Comes before the order of the job.
    Job {
        job: JobId,
        guest: Guest,
    },
    /// Counts uploads, task tables or outputs.
    Stored {
        root: Allowance,
        bytes: u64,
    },
    Revoked {
        grant: Digest,
    },
}

/// Why a guest's job cannot start or continue.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GuestRefusal {
    #[error("the budget of your grant is used up")]
    Budget,
    #[error("at this price one task can cost {cost}, and your grant has {left} left")]
    TaskCost { cost: Amount, left: Amount, fuel: u64 },
    #[error("only a grant with a budget can offer a price")]
    PriceWithoutBudget,
    #[error("your uploads and results would exceed the {0} bytes that this node allows a grant")]
    Storage(u64),
    #[error("your grant has ended")]
    Ended,
    #[error("a grant can have {MAX_JOBS} unfinished jobs, with {MAX_TASKS} tasks in all")]
    Queue,
    #[error("{MAX_DERIVED_GRANTS} grants that are derived from the same one have ordered jobs")]
    DerivedGrants,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Usage {
    root: Digest,
    until: Time,
    spent: Amount,
    stored_bytes: u64,
    is_revoked: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Guests {
    #[serde(with = "pairs")]
    usage: BTreeMap<Digest, Usage>,
    /// Each job with the time of its [`GuestInput::Job`].
    #[serde(with = "pairs")]
    jobs: BTreeMap<JobId, (Time, Guest)>,
}

impl Guest {
    fn allowances(&self) -> impl Iterator<Item = &Allowance> {
        std::iter::once(&self.root).chain(&self.derived)
    }
}

impl Guests {
    /// How long an order may take to follow its [`GuestInput::Job`]. Proposals time out much
    /// sooner.
    const ORDER_WAIT_MS: u64 = 3_600_000;

    pub(crate) fn is_unused(&self) -> bool {
        self.usage.is_empty() && self.jobs.is_empty()
    }

    pub fn of_job(&self, job: &JobId) -> Option<&Guest> {
        self.jobs.get(job).map(|(_, guest)| guest)
    }

    pub fn has_ordered(&self, holder: &PublicKey, job: &JobId) -> bool {
        self.of_job(job).is_some_and(|guest| guest.holder == *holder)
    }

    /// `None` for a grant that was never used.
    pub fn spent(&self, grant: &Digest) -> Option<Amount> {
        self.usage.get(grant).map(|usage| usage.spent)
    }

    /// The smallest remaining budget of its grants; `None` if none has a budget.
    pub fn budget_left(&self, guest: &Guest) -> Option<Amount> {
        let left = |it: &Allowance| {
            Some(it.budget?.saturating_sub(self.spent(&it.grant).unwrap_or_default()))
        };
        guest.allowances().filter_map(left).min()
    }

    pub fn storage_left_bytes(&self, guest: &Guest) -> u64 {
        let stored = self.usage.get(&guest.root.grant).map_or(0, |usage| usage.stored_bytes);
        guest.storage_bytes.saturating_sub(stored)
    }

    /// Checks that the guest can pay for one more task of a job. A price makes the owner a debtor,
    /// so such a task must fit into the budget even if it uses all its fuel.
    ///
    /// # Errors
    /// The limit that is reached.
    pub fn check_task(&self, guest: &Guest, job: &Job, now: Time) -> Result<(), GuestRefusal> {
        let has_ended = |it: &Allowance| {
            it.until < now || self.usage.get(&it.grant).is_some_and(|usage| usage.is_revoked)
        };
        let cost = task_cost(
            job.terms.price.unwrap_or_default(),
            job.limits.fuel,
            job.verification.n.into(),
        );
        Err(match self.budget_left(guest) {
            _ if guest.allowances().any(has_ended) => GuestRefusal::Ended,
            // A holder could derive a grant with any budget from one without.
            _ if guest.root.budget.is_none() && !cost.is_zero() => GuestRefusal::PriceWithoutBudget,
            Some(left) if left.is_zero() => GuestRefusal::Budget,
            Some(left) if cost > left => {
                GuestRefusal::TaskCost { cost, left, fuel: affordable_fuel(job, left) }
            }
            _ if self.storage_left_bytes(guest) == 0 => GuestRefusal::Storage(guest.storage_bytes),
            _ => return Ok(()),
        })
    }

    fn usage_mut(&mut self, root: Digest, allowance: &Allowance) -> &mut Usage {
        let unused = Usage { root, until: allowance.until, ..Usage::default() };
        self.usage.entry(allowance.grant).or_insert(unused)
    }

    fn is_below(&self, root: Digest, job: &JobId) -> bool {
        self.of_job(job).is_some_and(|guest| guest.root.grant == root)
    }
}

fn task_cost(price: Amount, fuel: u64, replicas: u64) -> Amount {
    price.for_fuel(fuel).times(replicas, 1)
}

/// A round limit at which one task takes at most half of `left`, so that others can follow it. 0 if
/// there is none.
fn affordable_fuel(job: &Job, left: Amount) -> u64 {
    let price = job.terms.price.unwrap_or_default();
    let replicas = u64::from(job.verification.n);
    let mut limits =
        (0..19).rev().flat_map(|power| [5, 2, 1].map(|digit| digit * 10_u64.pow(power)));
    limits.find(|fuel| task_cost(price, *fuel, replicas) <= left.times(1, 2)).unwrap_or(0)
}

impl Work {
    pub fn guests(&self) -> &Guests {
        &self.guests
    }

    /// Checks that the queue has room for this many further jobs and tasks of a guest.
    ///
    /// # Errors
    /// The limit that is reached.
    pub fn check_guest_room(
        &self,
        guest: &Guest,
        jobs: usize,
        tasks: u64,
    ) -> Result<(), GuestRefusal> {
        let (root, usage) = (guest.root.grant, &self.guests.usage);
        let live = self.jobs.iter().filter(|(job, _)| self.guests.is_below(root, job));
        let live: Vec<u64> = live.map(|(_, record)| record.task_count().into()).collect();
        if live.len() + jobs > MAX_JOBS || live.iter().sum::<u64>() + tasks > MAX_TASKS {
            return Err(GuestRefusal::Queue);
        }
        if guest.derived.iter().any(|it| !usage.contains_key(&it.grant))
            && usage.values().filter(|it| it.root == root).count() > MAX_DERIVED_GRANTS
        {
            return Err(GuestRefusal::DerivedGrants);
        }
        Ok(())
    }

    pub(crate) fn on_guest(&mut self, input: GuestInput) {
        match input {
            // Nobody takes over a job by ordering it again.
            GuestInput::Job { job, .. } if self.knows(&job) => self.counts.repeated += 1,
            GuestInput::Job { job, guest } => {
                self.prune_guests(guest.root.grant);
                for allowance in guest.allowances() {
                    self.guests.usage_mut(guest.root.grant, allowance);
                }
                self.guests.jobs.entry(job).or_insert((self.now, guest)).0 = self.now;
            }
            GuestInput::Stored { root, bytes } => {
                let usage = self.guests.usage_mut(root.grant, &root);
                usage.stored_bytes = usage.stored_bytes.saturating_add(bytes);
            }
            GuestInput::Revoked { grant } => {
                self.guests.usage.entry(grant).and_modify(|usage| usage.is_revoked = true);
            }
        }
    }

    /// Forgets the oldest finished jobs below a grant, and the entries that nothing needs.
    fn prune_guests(&mut self, root: Digest) {
        let finished = self.finished.iter().rev().map(|summary| summary.job);
        let finished = finished.filter(|job| self.guests.is_below(root, job));
        for job in finished.skip(MAX_FINISHED_JOBS).collect::<Vec<_>>() {
            self.finished.retain(|summary| summary.job != job);
            self.guests.jobs.remove(&job);
        }
        let (now, mut jobs) = (self.now, std::mem::take(&mut self.guests.jobs));
        jobs.retain(|job, (since, _)| {
            now.since_ms(*since) < Guests::ORDER_WAIT_MS || self.knows(job)
        });
        self.guests.jobs = jobs;
        self.guests.usage.retain(|_, usage| now.since_ms(usage.until) < RETENTION_MS);
    }

    /// Charges an agreed task to every grant of its guest, if it has one.
    pub(crate) fn charge_guest(
        &mut self,
        job: JobId,
        fuel: u64,
        replicas: u64,
        step: &mut StepContext<'_>,
    ) {
        let Some(guest) = self.guests.of_job(&job).cloned() else { return };
        let Some(order) = self.jobs.get(&job).map(|record| &record.order.payload) else { return };
        let price = order.terms.price.unwrap_or_default().max(guest.price);
        let cost = task_cost(price, fuel.min(order.limits.fuel), replicas);
        for allowance in guest.allowances() {
            let usage = self.guests.usage_mut(guest.root.grant, allowance);
            usage.spent = usage.spent.saturating_add(cost);
        }
        // The same input may have the outcomes of further tasks.
        self.stop_guests_at_limits(step);
    }

    /// Ends the remaining tasks of the jobs whose guests cannot pay for another one.
    pub(crate) fn stop_guests_at_limits(&mut self, step: &mut StepContext<'_>) {
        if self.guests.is_unused() {
            return;
        }
        let active = self
            .jobs
            .iter()
            .filter(|(_, it)| it.open || it.progress.waiting + it.progress.running > 0);
        let stopped = active.filter_map(|(job, record)| {
            let checked =
                self.guests.check_task(self.guests.of_job(job)?, &record.order.payload, self.now);
            match checked.err()? {
                GuestRefusal::Budget | GuestRefusal::TaskCost { .. } => {
                    record.has_unpaid_tasks().then_some((*job, NotAgreed::OverBudget))
                }
                _ => Some((*job, NotAgreed::Cancelled)),
            }
        });
        for (job, why) in stopped.collect::<Vec<_>>() {
            self.unsettle_all(job, &why, step);
        }
    }
}
