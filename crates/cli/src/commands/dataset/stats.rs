//! `polity dataset stats`

use super::{
    dataset_name, question::QuestionOptions, show::names, site_options::SiteOptions, table,
};
use crate::{context::Context, local_node::connect, options::local_path, terminal::out};
use api::{
    datasets::{Participants, SiteChoice, StatisticsAnswer},
    request::{call, list::AskStatistics},
};
use client::{exit::Exit, failure::Failure, job::layout::RECEIPT, text};
use protocol::datasets::{question::Decimal, receipt::QuestionReceipt};
use statistics::{Estimates, Layout};
use std::{
    fs,
    path::{Path, PathBuf},
};

const AFTER: &str = "\
Every site spends the question's epsilon from its budget. If one site refuses,
none spends anything. Your node keeps the answer, and repeats it at no cost when
you ask the same again.

With --epsilon, each number gets its own noise. So the n of a mean can be larger
than the count of the same group.

Examples:
  polity dataset stats patients --mean age:0..110 --epsilon 0.5 --dry-run
  polity dataset stats patients --histogram stage=I,II,III --epsilon 0.5 -o out
  polity dataset stats patients --count --where 'age>=65' --epsilon 0.1
  polity dataset stats patients --count --by sex=F,M --epsilon 0.1 --checked";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// The name of the dataset
    #[arg(value_name = "NAME", value_parser = dataset_name)]
    dataset: String,
    /// Write the table and its receipt into this directory
    #[arg(short, long, value_name = "DIR", value_parser = local_path::parser())]
    output: Option<PathBuf>,
    /// Show the sites and the expected noise, and spend nothing
    #[arg(long)]
    dry_run: bool,
    /// Ask the sites again, at full cost, even if your node has kept an answer
    #[arg(long)]
    fresh: bool,
    /// Compute the total under encryption, so that 'polity verify' can check it; slower
    #[arg(long)]
    checked: bool,
    #[command(flatten)]
    sites: SiteOptions,
    /// Continue without sites that refuse or are offline
    #[arg(long, help_heading = "Sites")]
    partial: bool,
    #[command(flatten)]
    question: QuestionOptions,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let Args { dataset, output, dry_run, fresh, checked, .. } = args;
    let query = args.question.query()?;
    let layout = Layout::new(&query, checked).map_err(|error| Failure::usage(error.to_string()))?;
    let (epsilon, output) = (query.epsilon, output.filter(|_| !dry_run));
    output.iter().try_for_each(|dir| check_output(dir))?;
    let choice = SiteChoice { partial: args.partial, ..args.sites.choice() };
    let node = connect::node(&context.data()?)?;
    let answer =
        call(&node, AskStatistics { dataset, query, choice, checked, fresh, dry_run }).await?;

    let Participants { sites, aggregators, left_out } = &answer.participants;
    let mut fields = vec![("sites", names(sites)), ("aggregators", names(aggregators))];
    fields
        .extend(left_out.iter().map(|it| ("left out", format!("{}: {}", it.site.name, it.cause))));
    fields.push(("cost", cost(&answer, epsilon, dry_run)));
    let mut whole = serde_json::json!({
        "sites": sites, "aggregators": aggregators, "left_out": left_out, "notes": answer.notes,
        "epsilon": epsilon, "epsilon_left": answer.epsilon_left, "repeated": answer.repeated,
        "time": answer.time,
    });
    if dry_run {
        let notes: Vec<_> =
            answer.notes.iter().flat_map(|it| text::wrap_words(it, text::COLUMNS)).collect();
        context.out.data(&whole, || format!("{}\n{}", out::fields(&fields), notes.join("\n")))?;
        return Ok(Exit::Success);
    }
    let totals: Result<Vec<i128>, _> = answer.totals.iter().map(|total| total.parse()).collect();
    let estimates =
        layout.estimate(&totals.map_err(Failure::internal)?, sites.len(), aggregators.len());
    let estimates =
        Estimates { notes: answer.notes.clone(), ..estimates.map_err(Failure::internal)? };
    whole["rows"] = serde_json::json!(estimates.rows);
    context.out.data(&whole, || table::render(&estimates))?;
    if let Some(dir) = output {
        let (result, receipt) = (table::write(&dir, &estimates)?, dir.join(RECEIPT));
        fs::write(&receipt, &answer.receipt.0).map_err(|error| Failure::file(&receipt, &error))?;
        fields.extend([("table", text::path(&result)), ("receipt", text::path(&receipt))]);
    }
    context.out.print_lines(&format!("\n{}", out::fields(&fields).trim_end()));
    Ok(Exit::Success)
}

/// Fails before any budget is spent. Only an earlier answer may be replaced.
fn check_output(dir: &Path) -> Result<(), Failure> {
    let (receipt, result) = (dir.join(RECEIPT), dir.join(statistics::RESULT_FILE));
    let earlier =
        disk::if_present(fs::read(&receipt)).map_err(|error| Failure::file(dir, &error))?;
    if earlier.map_or_else(|| result.exists(), |bytes| !QuestionReceipt::has_magic(&bytes)) {
        return Err(Failure::usage(format!(
            "{} has other results, which would be replaced",
            text::path(dir)
        ))
        .next("name another directory with -o"));
    }
    Ok(())
}

fn cost(answer: &StatisticsAnswer, epsilon: Option<Decimal>, dry_run: bool) -> String {
    let left = answer.epsilon_left;
    match epsilon {
        _ if answer.repeated => format!(
            "none: your node has kept the answer of {}; --fresh asks the sites again",
            text::format_time(answer.time)
        ),
        None => "none: exact answers spend no budget".into(),
        Some(epsilon) if dry_run => format!(
            "none yet; it would be epsilon {epsilon} at each site, and leave at least {left}"
        ),
        Some(epsilon) => format!("epsilon {epsilon} at each site, which leaves at least {left}"),
    }
}
