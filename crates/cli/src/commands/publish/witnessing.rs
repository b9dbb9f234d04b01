//! Asks the witnesses and labs of a publication, as far as its author agrees.

use crate::{
    context::Context,
    terminal::confirm::confirmed,
    verifying::{
        witness_plan::{Audience, WitnessPlan, WitnessTerms},
        witnesses,
    },
};
use client::{Exit, Failure, data::DirOrigin, publish::PublishPlan, text};
use protocol::accounts::Amount;
use std::{
    io::{self, IsTerminal},
    time::{Duration, Instant},
};

#[derive(Debug, Default, clap::Args)]
pub(super) struct WitnessArgs {
    /// Ask no witnesses, and publish the receipts as they are
    #[arg(long, conflicts_with_all = ["price", "timeout", "wall", "labs"])]
    no_witness: bool,
    /// Also send the Linux steps, with their data, to the labs that lend to you
    #[arg(long)]
    labs: bool,
    /// What you pay witnesses for a billion units of fuel
    #[arg(long, value_name = "AMOUNT", allow_negative_numbers = true)]
    price: Option<Amount>,
    /// Order nothing unless this pays for the witnesses of all steps. Needs --price
    #[arg(long, value_name = "AMOUNT", allow_negative_numbers = true, requires = "price")]
    pub(super) budget: Option<Amount>,
    /// How long to wait for witnesses: 90s, 10m, 2h. Default: 1d for each step
    #[arg(long, value_name = "T", value_parser = text::parse_duration)]
    timeout: Option<Duration>,
    /// How long a task may run on a witness's node: 30m, 6h. Default: twice the job's limit
    #[arg(long, value_name = "T", value_parser = text::parse_duration)]
    wall: Option<Duration>,
}

impl WitnessArgs {
    fn terms(&self) -> WitnessTerms {
        WitnessTerms { price: self.price, timeout: self.timeout, wall: self.wall }
    }

    pub(super) async fn witnesses(
        &self,
        plan: &PublishPlan,
        context: &Context<'_>,
    ) -> Result<WitnessPlan, Failure> {
        if self.no_witness {
            return Ok(WitnessPlan::default());
        }
        WitnessPlan::new(plan, Audience::Witnesses { gets_withheld: true }, self.terms(), context)
            .await
            .map_err(|failure| {
                let advice =
                    failure.next.as_deref().unwrap_or("use a node in this study's network");
                let advice = format!("add --no-witness, or {advice}");
                failure.next(advice)
            })
    }

    /// `None` without `--labs`.
    pub(super) async fn labs(
        &self,
        plan: &PublishPlan,
        context: &Context<'_>,
    ) -> Result<Option<WitnessPlan>, Failure> {
        if !self.labs {
            return Ok(None);
        }
        let mut labs = WitnessPlan::new(plan, Audience::Labs, self.terms(), context).await?;
        match labs.refusal.take() {
            Some(refusal) => Err(refusal),
            None => Ok(Some(labs)),
        }
    }

    /// Offers labs to a user at a terminal. Only a typed answer accepts them.
    pub(super) async fn offer_labs(
        &self,
        plan: &PublishPlan,
        context: &Context<'_>,
    ) -> Result<Option<WitnessPlan>, Failure> {
        let has_network = context.data()?.origin() != DirOrigin::Embedded;
        if self.no_witness || !has_network || !io::stdin().is_terminal() {
            return Ok(None);
        }
        let out = context.out;
        match WitnessPlan::new(plan, Audience::Labs, self.terms(), context).await {
            Ok(labs) if !labs.cost.owners.is_empty() => {
                out.print_lines(&labs.text(plan));
                Ok(confirmed(false, "Send these files to the labs?", out)?.then_some(labs))
            }
            Ok(_) => Ok(None),
            Err(failure) => {
                out.print_message(format!("Polity cannot ask any labs: {}.", failure.message));
                Ok(None)
            }
        }
    }
}

/// Asks the witnesses or labs, and adds their receipts to `plan`. `fallback` says how to publish
/// without them.
pub(super) async fn ask(
    repeaters: &WitnessPlan,
    plan: &mut PublishPlan,
    fallback: &str,
    started: Instant,
    context: &Context<'_>,
) -> Result<(), Failure> {
    let summaries = repeaters.ask(plan, started, |exit| exit != Exit::Success, context).await?;
    if let Some((step, summary)) = summaries.last()
        && summary.exit != Exit::Success
    {
        let done = if summary.confirmed.is_some() { "confirmed" } else { "witnessed" };
        let name = text::escape(&step.name);
        let failure = Failure::new(
            summary.exit,
            format!("nothing was published, because {name} is not {done}"),
        );
        if matches!(summary.exit, Exit::Unverified | Exit::NotComparable) {
            witnesses::print_advice(summary, None, context.out);
            return Err(failure);
        }
        return Err(failure.next(format!("run the same command again later, or {fallback}")));
    }
    let dirs: Vec<_> = summaries.iter().map(|(step, _)| step.dir.clone()).collect();
    // Readers need the network of the labs, and not that of the author's laptop.
    if !dirs.is_empty()
        && plan.steps.iter().all(|step| step.lock.is_some())
        && let Some(genesis) = &repeaters.genesis
    {
        plan.genesis = genesis.clone();
    }
    dirs.iter().try_for_each(|dir| plan.add_witnesses(dir))
}
