//! Has the tasks behind a publication witnessed, after telling the author what that costs.

use crate::{context::Context, local_node::connect, verifying::witnesses};
use client::{
    Exit, Failure, Session,
    job::script::notebook,
    publish::{PlannedStep, PublishPlan},
    text,
    witness::{WitnessCost, WitnessOptions},
};
use protocol::accounts::Amount;
use serde::Serialize;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

#[derive(Debug, Default, clap::Args)]
pub(super) struct WitnessArgs {
    /// Ask no witnesses, and publish the receipts as they are
    #[arg(long, conflicts_with_all = ["price", "timeout", "wall"])]
    no_witness: bool,
    /// What you pay witnesses for a billion units of fuel
    #[arg(long, value_name = "AMOUNT", allow_negative_numbers = true)]
    price: Option<Amount>,
    /// Order nothing unless this pays for the witnesses of all steps. Needs --price
    #[arg(long, value_name = "AMOUNT", allow_negative_numbers = true, requires = "price")]
    budget: Option<Amount>,
    /// How long to wait for witnesses: 90s, 10m, 2h. Default: 1d for each step
    #[arg(long, value_name = "T", value_parser = text::parse_duration)]
    timeout: Option<Duration>,
    /// How long a task may run on a witness's node: 30m, 6h. Default: twice the job's limit
    #[arg(long, value_name = "T", value_parser = text::parse_duration)]
    wall: Option<Duration>,
}

#[derive(Default, Serialize)]
pub(super) struct WitnessPlan {
    #[serde(flatten)]
    cost: WitnessCost,
    /// The steps that cannot be witnessed, by reason.
    impossible: BTreeMap<String, Vec<String>>,
    /// The position of each other step, with its share of the cost.
    #[serde(skip)]
    steps: Vec<(usize, Amount)>,
    #[serde(skip)]
    args: WitnessArgs,
}

impl WitnessPlan {
    /// Needs a node only if some task lacks witnesses.
    pub(super) async fn new(
        plan: &PublishPlan,
        args: WitnessArgs,
        context: &Context<'_>,
    ) -> Result<Self, Failure> {
        let mut witnesses = Self { args, ..Self::default() };
        if !witnesses.args.no_witness && plan.steps.iter().any(|step| !step.unwitnessed.is_empty())
        {
            witnesses.estimate(plan, context).await.map_err(|failure| {
                let advice =
                    failure.next.as_deref().unwrap_or("use a node in this study's network");
                let advice = format!("add --no-witness, or {advice}");
                failure.next(advice)
            })?;
        }
        Ok(witnesses)
    }

    async fn estimate(&mut self, plan: &PublishPlan, context: &Context<'_>) -> Result<(), Failure> {
        let data = context.data()?;
        let session = Session::open(connect::node(&data)?, &data).await?;
        for (at, step) in
            plan.steps.iter().enumerate().filter(|(_, step)| !step.unwitnessed.is_empty())
        {
            let options = self.options_for(step);
            match WitnessCost::estimate(&session, &data, &step.dir, &options).await {
                Ok(cost) => {
                    self.steps.push((at, cost.max_amount));
                    self.cost.include(cost);
                }
                // An error of the API, such as a busy node, says nothing about the network.
                Err(failure) if failure.exit == Exit::Refused && failure.code.is_none() => {
                    self.impossible.entry(failure.message).or_default().push(step.path.clone());
                }
                Err(failure) => return Err(failure),
            }
        }
        Ok(())
    }

    fn options_for(&self, step: &PlannedStep) -> WitnessOptions {
        WitnessOptions {
            inputs: step.local_inputs.iter().cloned().collect(),
            price: self.args.price,
            tasks: Some(step.unwitnessed.clone()),
            ..WitnessOptions::default()
        }
    }

    pub(super) fn text(&self) -> String {
        let mut sentences = Vec::new();
        for (reason, steps) in &self.impossible {
            sentences.push(format!("No witnesses for {}: {reason}.", steps.join(", ")));
        }
        let WitnessCost { tasks, fuel, owners, max_amount } = &self.cost;
        if *tasks > 0 {
            let tasks = text::plural(*tasks, "task");
            let fuel = text::format_number(*fuel);
            let mut owners: Vec<_> = owners.values().map(String::as_str).collect();
            owners.sort_unstable();
            sentences.push(format!(
                "Witnesses will repeat {tasks}, for up to {fuel} units of fuel per owner. As \
                 few as needed of these owners get the inputs, even withheld ones: {}.",
                owners.join(", ")
            ));
            sentences.push(match self.args.price {
                Some(_) => format!("If all are needed, you pay {max_amount}."),
                None => "You pay nothing; nodes that charge will decline.".into(),
            });
            sentences.push("Their receipts are published too.".into());
        } else if sentences.is_empty() {
            sentences.push("No witness will be asked.".into());
        }
        let lines = text::wrap_words(&text::escape(&sentences.join(" ")), text::COLUMNS);
        format!("\n{}\n", lines.join("\n"))
    }

    pub(super) fn check_budget(&self) -> Result<(), Failure> {
        let needed = self.cost.max_amount;
        if self.args.budget.is_some_and(|budget| budget < needed) {
            return Err(Failure::usage("the budget may not cover the witnesses")
                .next(format!("give --budget {needed}")));
        }
        Ok(())
    }

    pub(super) async fn ask(
        &self,
        plan: &mut PublishPlan,
        context: &Context<'_>,
    ) -> Result<(), Failure> {
        let started = Instant::now();
        for (at, share) in &self.steps {
            let step = &plan.steps[*at];
            let name = text::escape(&step.path);
            context.out.print_message(format!("Step {name}:"));
            let mut options = self.options_for(step);
            // The author agreed to this amount, with or without --budget.
            options.budget = self.args.price.map(|_| *share);
            options.timeout = self.args.timeout.map(|all| all.saturating_sub(started.elapsed()));
            let scripts = notebook::scripts_below(&options.inputs)?;
            options.inputs.extend(scripts.iter().map(|dir| dir.path().to_path_buf()));
            let dir = step.dir.clone();
            let data = context.data()?;
            let asking =
                witnesses::ask_with_wall(&dir, options, self.args.wall, &data, context.out);
            let exit = asking.await?.exit;
            if exit != Exit::Success {
                let failure = Failure::new(
                    exit,
                    format!("nothing was published, because {name} is not witnessed"),
                );
                return Err(match exit {
                    Exit::Unverified => failure,
                    _ => failure.next("run the same command again later, or add --no-witness"),
                });
            }
            plan.add_witnesses(&dir)?;
        }
        Ok(())
    }
}
