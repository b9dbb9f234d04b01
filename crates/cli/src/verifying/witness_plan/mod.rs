//! Has the steps of a study repeated by other owners, after telling the author what they get.

mod listing;

use super::witnesses;
use crate::{
    context::Context,
    installing::{environment, packages},
    local_node::connect,
};
use client::{
    Exit, Failure, Session,
    data::DirOrigin,
    job::{layout, linux, script::notebook},
    publish::{PlannedStep, PublishPlan, WithheldReason},
    text,
    witness::{WitnessCost, WitnessOptions, WitnessSummary},
};
use protocol::{Genesis, accounts::Amount};
use serde::Serialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

const FOREIGN_LABS: &str = "the labs of a different network have confirmed the step";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audience {
    /// They repeat WebAssembly steps. A private one goes to the owners that its order names.
    Witnesses { gets_withheld: bool },
    /// They repeat the Linux steps that have neither withheld nor private data.
    Labs,
}

impl Default for Audience {
    fn default() -> Self {
        Self::Witnesses { gets_withheld: true }
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct WitnessTerms {
    pub(crate) price: Option<Amount>,
    pub(crate) timeout: Option<Duration>,
    pub(crate) wall: Option<Duration>,
}

#[derive(Default, Serialize)]
pub(crate) struct WitnessPlan {
    #[serde(flatten)]
    pub(crate) cost: WitnessCost,
    /// The inputs of the steps that are to be repeated.
    inputs: BTreeSet<String>,
    /// The steps that cannot be repeated, by reason.
    impossible: BTreeMap<String, Vec<String>>,
    /// The steps that are left out, each with its withheld files.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    withheld: BTreeMap<String, Vec<String>>,
    /// The first reason in `impossible`, with its advice.
    #[serde(skip)]
    pub(crate) refusal: Option<Failure>,
    /// The position of each other step, with its share of the cost.
    #[serde(skip)]
    steps: Vec<(usize, WitnessCost)>,
    #[serde(skip)]
    pub(crate) genesis: Option<Genesis>,
    #[serde(skip)]
    audience: Audience,
    #[serde(skip)]
    terms: WitnessTerms,
}

impl WitnessPlan {
    /// Needs a node only if some task has to be repeated.
    pub(crate) async fn new(
        plan: &PublishPlan,
        audience: Audience,
        mut terms: WitnessTerms,
        context: &Context<'_>,
    ) -> Result<Self, Failure> {
        // Lending is free.
        if audience == Audience::Labs {
            terms.price = None;
        }
        let mut this = Self { audience, terms, ..Self::default() };
        let mut session = None;
        for (at, step) in plan.steps.iter().enumerate() {
            let options = this.options_for(step);
            if options.tasks.as_ref().is_some_and(BTreeSet::is_empty) {
                if audience == Audience::Labs && has_foreign_labs(step, context)? {
                    let file = text::path(&layout::labs_file(&step.dir));
                    let refusal = Failure::new(Exit::Refused, FOREIGN_LABS)
                        .next(format!("to ask your own labs instead, move this file away: {file}"));
                    this.refuse(step, refusal);
                }
                continue;
            }
            let withheld = this.withheld_files(plan, step);
            if !withheld.is_empty() {
                this.withheld.insert(step.name.clone(), withheld);
                continue;
            }
            let data = context.data()?;
            let session = match &mut session {
                Some(session) => session,
                none => none.insert(Session::open(connect::node(&data)?, &data).await?),
            };
            match WitnessCost::estimate(session, &data, &step.dir, &options).await {
                Ok(cost) => {
                    if cost.tasks > 0 {
                        this.inputs.extend(step.inputs.keys().cloned());
                    }
                    this.cost.include(cost.clone());
                    this.steps.push((at, cost));
                }
                // An error of the API, such as a busy node, says nothing about the network.
                Err(failure) if failure.exit == Exit::Refused && failure.code.is_none() => {
                    this.refuse(step, failure);
                }
                Err(failure) => return Err(failure),
            }
        }
        this.genesis = session.map(|session| session.home.genesis);
        Ok(this)
    }

    fn refuse(&mut self, step: &PlannedStep, reason: Failure) {
        self.impossible.entry(reason.message.clone()).or_default().push(step.name.clone());
        self.refusal.get_or_insert(reason);
    }

    fn options_for(&self, step: &PlannedStep) -> WitnessOptions {
        let is_for_labs = self.audience == Audience::Labs;
        WitnessOptions {
            inputs: step.local_inputs.iter().cloned().collect(),
            price: self.terms.price,
            tasks: Some(if is_for_labs { &step.unconfirmed } else { &step.unwitnessed }.clone()),
            ..WitnessOptions::default()
        }
    }

    fn gets_withheld(&self) -> bool {
        self.audience == Audience::Witnesses { gets_withheld: true }
    }

    fn withheld_files(&self, plan: &PublishPlan, step: &PlannedStep) -> Vec<String> {
        let stays = |reason| match reason {
            WithheldReason::ByAuthor => !self.gets_withheld(),
            WithheldReason::Private => self.audience == Audience::Labs,
            WithheldReason::TooLarge => false,
        };
        let mut contents: BTreeSet<_> = step.inputs.values().collect();
        contents.extend(&step.results);
        let files = plan.files.iter().filter(|(_, file)| {
            file.withheld.is_some_and(stays) && file.cid.is_some_and(|cid| contents.contains(&cid))
        });
        files.map(|(path, _)| path.clone()).collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.steps.is_empty() && self.impossible.is_empty() && self.withheld.is_empty()
    }

    pub(crate) fn check_budget(&self, budget: Option<Amount>) -> Result<(), Failure> {
        let needed = self.cost.max_amount;
        if budget.is_some_and(|budget| budget < needed) {
            return Err(Failure::usage("the budget may not cover the witnesses")
                .next(format!("give --budget {needed}")));
        }
        Ok(())
    }

    /// Has the steps repeated one at a time. Stops after a step whose exit satisfies `stops_at`.
    pub(crate) async fn ask<'a>(
        &self,
        plan: &'a PublishPlan,
        started: Instant,
        stops_at: fn(Exit) -> bool,
        context: &Context<'_>,
    ) -> Result<Vec<(&'a PlannedStep, WitnessSummary)>, Failure> {
        let data = context.data()?;
        let mut summaries = Vec::new();
        for (at, cost) in &self.steps {
            let step = &plan.steps[*at];
            context.out.print_message(format!("Step {}:", text::escape(&step.name)));
            let mut options = self.options_for(step);
            // The author agreed to these owners, and to this amount, with or without --budget.
            options.labs = cost.owners.keys().copied().collect();
            options.budget = self.terms.price.map(|_| cost.max_amount);
            options.timeout = self.terms.timeout.map(|all| all.saturating_sub(started.elapsed()));
            let mut scripts = None;
            match &step.lock {
                Some(lock) if !linux::has_archives(lock, &connect::node(&data)?).await? => {
                    environment::fetch(lock.all_archives().collect(), context)?;
                    packages::send(lock, &data, context.out).await?;
                }
                Some(_) => {}
                None => scripts = notebook::scripts_below(&options.inputs)?,
            }
            options.inputs.extend(scripts.iter().map(|dir| dir.path().to_path_buf()));
            let summary =
                witnesses::ask(&step.dir, options, self.terms.wall, &data, context.out).await?;
            let exit = summary.exit;
            summaries.push((step, summary));
            if stops_at(exit) {
                break;
            }
        }
        Ok(summaries)
    }
}

/// Whether the user has joined a network, and the step's labs are not from it.
fn has_foreign_labs(step: &PlannedStep, context: &Context<'_>) -> Result<bool, Failure> {
    let Some(labs) = step.labs_network else { return Ok(false) };
    let data = context.data()?;
    let is_other = data.genesis()?.is_some_and(|genesis| genesis.network() != labs);
    Ok(is_other && data.origin() != DirOrigin::Embedded)
}
