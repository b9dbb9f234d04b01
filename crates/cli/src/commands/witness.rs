//! `polity witness`: has the owners of most validators repeat the tasks of a job or a study.

use crate::{
    context::Context,
    terminal::{confirm::confirmed, out},
    verifying::{
        rerun_files,
        witness_plan::{Audience, WitnessPlan, WitnessTerms},
        witnesses,
    },
};
use client::{
    Exit, Failure,
    job::{layout, script::notebook},
    publish::{PublishOptions, PublishPlan},
    record::root_of_step,
    text,
    verify::study::{Study, project_of},
    witness::{WitnessOptions, WitnessSummary},
};
use protocol::accounts::Amount;
use serde_json::json;
use std::{
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

const AFTER: &str = "\
An author's node can choose who runs a job, but not who the validators are.
A result is witnessed when the owners of more than half of the validators have
computed it. The command asks as few as are missing, and others if one fails.
It saves their receipts in DIR/witnesses.polity, for 'polity verify'.

Any member can do this, even long after the job. After Ctrl-C or --timeout the
witnesses continue, and the same command collects their results.

Linux steps, recorded or from 'polity run', go to the labs that lend to you: the
owners of validators who have typed 'polity lend'. The steps may have run on a
laptop without a network. If most labs get the same bytes, readers who know the
network's hash see CONFIRMED. A difference refutes nobody.

For a study or a Linux step, the command first lists what other owners would
get, and asks you. Steps that already have a majority are not repeated.

Exit codes:
  0    every result has its majority, or is withheld
  2    labs got different results for a Linux step
  120  too few owners computed the tasks
  121  this job cannot be witnessed in this network, or too few labs lend to you
  123  witnesses got different results, or a receipt does not verify
  124  --timeout expired
  125  the program or an input is missing, or --budget is too small

Examples:
  polity witness out/
  polity witness . --withhold data/patients
  polity witness out/ --inputs fit.py data/ --timeout 10m
  polity witness out/ --price 20 --budget 500";

/// `polity witness`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct Args {
    /// A directory of results, a receipt, a study, or a result of a recorded step
    #[arg(value_name = "DIR")]
    results: PathBuf,
    /// The program and the inputs, or directories that contain them, if no node has them
    #[arg(long, value_name = "PATH", num_args = 1..)]
    inputs: Vec<PathBuf>,
    /// How long to wait: 90s, 10m, 2h. Default: 1d
    #[arg(long, value_name = "T", value_parser = text::parse_duration)]
    timeout: Option<Duration>,
    /// How long a task may run on a witness's node: 30m, 6h. Default: twice the job's limit, and
    /// no limit for Linux tasks
    #[arg(long, value_name = "T", value_parser = text::parse_duration)]
    wall: Option<Duration>,
    /// What you pay other owners for a billion units of fuel. Nodes with a higher price decline
    #[arg(long, value_name = "AMOUNT", allow_negative_numbers = true)]
    price: Option<Amount>,
    /// Order nothing unless this pays for all owners that may have to be asked. Needs --price
    #[arg(long, value_name = "AMOUNT", allow_negative_numbers = true, requires = "price")]
    budget: Option<Amount>,
    /// Leave out the steps that read or write these files or directories
    #[arg(long, value_name = "PATH", num_args = 1..)]
    withhold: Vec<PathBuf>,
    /// Only list what other owners would get
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let results = &args.results;
    let dir = if results.ends_with(layout::RECEIPT) { disk::parent_dir(results) } else { results };
    if let Some(root) = study_root(dir, &args)? {
        return run_steps(dir, &root, &args, context).await;
    }
    let Args { results, mut inputs, timeout, wall, price, budget, .. } = args;
    let scripts = notebook::scripts_below(&inputs)?;
    inputs.extend(scripts.iter().map(|dir| dir.path().to_path_buf()));
    inputs.extend(Some(rerun_files::saved_in(&results)).filter(|dir| dir.is_dir()));
    let options = WitnessOptions { inputs, price, budget, timeout, ..WitnessOptions::default() };
    let (data, out) = (context.data()?, context.out);
    let summary = witnesses::ask(&results, options, wall, &data, out).await?;
    witnesses::print_advice(&summary, Some(&results), out);
    out.data(&summary, || table(&summary))?;
    Ok(summary.exit)
}

/// `None` for a single WebAssembly job, which needs no list and no question.
fn study_root(dir: &Path, args: &Args) -> Result<Option<PathBuf>, Failure> {
    let real = dir.canonicalize().map_err(|error| Failure::file(dir, &error))?;
    let has_receipt =
        real.join(layout::RECEIPT).exists() || real.extension() == Some("polity".as_ref());
    if let Some(project) = project_of(&real)
        && (!has_receipt || root_of_step(&real).is_some())
    {
        return Ok(Some(project.into()));
    }
    let is_linux = layout::environment_lock(dir).exists();
    let is_study = dir.is_dir() && Study::is_at(dir);
    Ok((is_linux || is_study || args.dry_run || !args.withhold.is_empty()).then_some(real))
}

/// Covers the steps below `root` that lead to `results`.
async fn run_steps(
    results: &Path,
    root: &Path,
    args: &Args,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let out = context.out;
    let study = PublishPlan::for_witnesses(&PublishOptions {
        inputs: args.inputs.clone(),
        withhold: args.withhold.clone(),
        ..PublishOptions::new(vec![results.into()], root.into(), statistics::check_sum)
    })?;
    let terms = WitnessTerms { price: args.price, timeout: args.timeout, wall: args.wall };
    let witnesses =
        WitnessPlan::new(&study, Audience::Witnesses { gets_withheld: false }, terms, context)
            .await?;
    let labs = WitnessPlan::new(&study, Audience::Labs, terms, context).await?;
    let mut report = json!({ "witnesses": witnesses, "labs": labs, "steps": [] });
    let plans = [&witnesses, &labs];
    let refusal = plans.iter().find_map(|plan| plan.refusal.clone());
    let has_work = plans.iter().any(|plan| plan.cost.tasks > 0);
    if !has_work && let Some(refusal) = refusal {
        return Err(refusal);
    }
    let texts = plans.iter().filter(|plan| !plan.is_empty()).map(|plan| plan.text(&study));
    let listing = match String::from_iter(texts) {
        listing if listing.is_empty() => "No step is left that other owners could repeat.".into(),
        listing => listing.trim_start().to_owned(),
    };
    witnesses.check_budget(args.budget)?;
    if args.dry_run {
        return out.data(&report, || listing).map(|()| Exit::Success);
    }
    out.print_lines(&listing);
    let sends_files = plans.iter().any(|plan| !plan.cost.owners.is_empty());
    if sends_files && !confirmed(args.yes, "Send these files?", out)? {
        return Err(Failure::usage("nothing was sent"));
    }
    let is_cut_short = |exit: Exit| matches!(exit, Exit::Interrupted | Exit::Timeout);
    let started = Instant::now();
    let mut summaries = witnesses.ask(&study, started, is_cut_short, context).await?;
    if !summaries.last().is_some_and(|(_, last)| is_cut_short(last.exit)) {
        summaries.extend(labs.ask(&study, started, is_cut_short, context).await?);
    }
    let named =
        summaries.iter().map(|(step, summary)| json!({ "step": step.name, "summary": summary }));
    report["steps"] = named.collect();
    out.data(&report, String::new)?;
    let failed = summaries.iter().rfind(|(_, summary)| summary.exit != Exit::Success);
    match (failed, refusal) {
        (Some((_, summary)), _) => {
            witnesses::print_advice(summary, None, out);
            Ok(summary.exit)
        }
        (None, Some(refusal)) => Err(refusal),
        (None, None) => Ok(Exit::Success),
    }
}

fn table(summary: &WitnessSummary) -> String {
    let rows = summary.owners.iter().map(|row| {
        let disputed = summary.dissent.iter().filter(|other| other.witness.1 == row.owner).count();
        let confirmed = match (row.confirmed, disputed) {
            (0, 0) if row.missing == 0 => "not needed".to_string(),
            (count, _) => format!("{count} of {}, disagrees on {disputed}", summary.tasks),
        };
        vec![text::short_id(row.owner), row.name.clone(), row.validators.to_string(), confirmed]
    });
    out::table(&["OWNER", "NAME", "VALIDATORS", "MATCHED"], &rows.collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_owner_that_computed_nothing_does_not_seem_to_disagree() {
        let row = |missing| client::witness::WitnessOwner {
            owner: identity::SecretKey::from_seed([1; 32]).public(),
            name: "Lab C".into(),
            validators: 1,
            confirmed: 0,
            missing,
            trouble: None,
            job: None,
        };
        let text = table(&WitnessSummary {
            witnessed: false,
            confirmed: None,
            doubt: None,
            tasks: 2,
            missing: 2,
            owners: vec![row(0), row(2)],
            dissent: Vec::new(),
            disputes: 0,
            exit: Exit::NotAgreed,
        });
        assert!(text.contains("not needed") && text.contains("disagrees on 0"), "{text}");
    }
}
