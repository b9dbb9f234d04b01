//! What a job has used on whose machines, and what it will cost.

use client::{
    job::{known::KnownResults, names::OwnerNames, runs::short_count},
    run::RunRequest,
    text,
};
use identity::PublicKey;
use protocol::{
    Receipt, Report,
    accounts::{Amount, Sum},
};
use serde::Serialize;
use std::{cmp::Reverse, collections::BTreeMap};

/// The maximum number of owners in the closing line.
const NAMED: usize = 5;

/// The agreed replicas of a job on the machines of one owner.
#[derive(Serialize)]
pub(crate) struct OwnerUsage {
    owner: PublicKey,
    tasks: u64,
    fuel: u64,
    cost: Sum,
    #[serde(skip)]
    pub(crate) is_submitter: bool,
}

/// The owner with the most fuel comes first, and the submitter before those who used as much.
pub(crate) fn usage(receipt: &Receipt, report: &Report) -> Vec<OwnerUsage> {
    let price = receipt.body.order.payload.terms.price.unwrap_or_default();
    let mut by_owner = BTreeMap::new();
    for outcome in &receipt.body.outcomes {
        // A worker can claim more, but no bill does.
        let fuel = outcome.fuel.min(receipt.body.order.payload.limits.fuel);
        for &(_, owner) in report.settled.get(&outcome.task).iter().flat_map(|task| &task.executors)
        {
            let usage = by_owner.entry(owner).or_insert(OwnerUsage {
                owner,
                tasks: 0,
                fuel: 0,
                cost: Sum::ZERO,
                is_submitter: owner == report.submitter,
            });
            usage.tasks += 1;
            usage.fuel = usage.fuel.saturating_add(fuel);
            if owner != report.submitter {
                usage.cost += price.for_fuel(fuel);
            }
        }
    }
    let mut all: Vec<_> = by_owner.into_values().collect();
    all.sort_by_cached_key(|usage| Reverse((usage.fuel, usage.tasks, usage.is_submitter)));
    all
}

/// What remains of a budget.
pub(crate) fn remainder(budget: Amount, usage: &[OwnerUsage]) -> Amount {
    let spent: i128 = usage.iter().map(|owner| owner.cost.0).sum();
    budget.saturating_sub(Amount::from_millionths(u64::try_from(spent).unwrap_or(u64::MAX)))
}

pub(crate) fn usage_line(usage: &[OwnerUsage], names: &OwnerNames) -> String {
    // Native tasks use no fuel.
    let has_fuel = usage.iter().any(|owner| owner.fuel > 0);
    let part = |used: &OwnerUsage| {
        let name = names
            .owner_name(&used.owner)
            .map_or_else(|| text::short_id(used.owner), |name| text::escape(name).into());
        let whose = if used.is_submitter { "your".into() } else { format!("{name}'s") };
        let amount =
            if has_fuel { short_count(used.fuel) } else { text::format_number(used.tasks) };
        format!("{amount} on {whose} nodes")
    };
    let mut parts: Vec<_> = usage.iter().take(NAMED).map(part).collect();
    if usage.len() > NAMED {
        parts.push(format!(
            "and more on those of {}",
            text::plural(usage.len() - NAMED, "other owner")
        ));
    }
    match usage.iter().map(|owner| owner.cost).sum() {
        _ if !has_fuel => format!("Accepted results: {}", parts.join(", ")),
        Sum::ZERO => format!("Fuel used: {}", parts.join(", ")),
        cost => format!("Fuel used: {}; cost {cost}", parts.join(", ")),
    }
}

/// The cost of the tasks without known results, if other owners run all their replicas.
#[derive(Serialize)]
pub(crate) struct CostEstimate {
    /// If they need as much fuel as the known ones.
    expected: Option<Sum>,
    /// If N replicas of each task reach the fuel limit. A contest can have more.
    maximum: Sum,
    budget: Option<Amount>,
}

impl CostEstimate {
    /// `None` without a price.
    pub(crate) fn of(
        RunRequest { plan, options, .. }: &RunRequest,
        known: &KnownResults,
    ) -> Option<Self> {
        let price = options.scheduling.price?;
        let tasks = plan.table.len().saturating_sub(known.count()) as i128;
        let all = |each: i128, replicas: u16| Sum(each * tasks * i128::from(replicas));
        let outcomes = known.parts.iter().flat_map(|part| &part.tasks);
        let of_known: Sum = outcomes.map(|(.., outcome)| price.for_fuel(outcome.fuel)).sum();
        let mean = of_known.0.checked_div(known.count() as i128);
        Some(Self {
            expected: mean.map(|mean| all(mean, options.verification.k)),
            maximum: all(
                price.for_fuel(plan.limits.fuel).millionths().into(),
                options.verification.n,
            ),
            budget: options.scheduling.budget,
        })
    }

    pub(crate) fn text(&self) -> String {
        let maximum = format!("at most {} by the fuel limit, unless nodes disagree", self.maximum);
        let stop =
            self.budget.map(|budget| format!(" The job stops at {budget}.")).unwrap_or_default();
        match self.expected {
            Some(expected) => format!(
                "Cost: about {expected}, judging by the known results, and {maximum}.{stop} Replicas on \
                 your own machines lower it."
            ),
            None => format!(
                "Cost: {maximum}.{stop} For an estimate, run a few tasks with a small --budget \
                 first."
            ),
        }
    }
}
