//! `polity job diff`: shows whether two runs of a box gave the same results.

use crate::{
    context::Context, local_node::connect, ordering::job::select,
    verifying::trusted_networks::load_pins,
};
use api::NodeApi;
use client::{
    Exit, Failure,
    job::{comparison::JobComparison, layout},
    text,
    verify::{self, NetworkPins},
    whole_file,
};
use protocol::{Receipt, Report, limits};
use std::path::Path;

const AFTER: &str = "\
The command compares the exit code, stdout and files of each task, as the two
receipts have them. It ignores stderr. A difference counts against nobody.
It exits with 120 if results differ, or else with 2 if it skipped a task.

Examples:
  polity rerun --node gpu2 -o again/
  polity job diff out/ again/
  polity job diff last theirs/receipt.polity";

/// `polity job diff`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// A job of your node, or any member's receipt or directory of results
    #[arg(value_name = "JOB|PATH")]
    first: String,
    /// Another job of the same box
    #[arg(value_name = "JOB|PATH")]
    second: String,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let pins = NetworkPins { refuse_others: false, ..load_pins(None, context)? };
    let first = load(&args.first, &pins, context).await?;
    let second = load(&args.second, &pins, context).await?;
    let comparison = JobComparison::of(&first, &second)?;
    context.out.data(&comparison, || report(&comparison))?;
    if comparison.equal_on_same_node > 0 {
        context.out.print_advice(format!(
            "{} ran on the same node both times. Try another with: polity rerun --node NODE",
            text::plural(comparison.equal_on_same_node, "task")
        ));
    }
    Ok(comparison.exit())
}

/// Verifies the receipt that the user names. A path takes precedence.
async fn load(
    typed: &str,
    pins: &NetworkPins,
    context: &Context<'_>,
) -> Result<(Receipt, Report), Failure> {
    let path = Path::new(typed);
    let bytes = if path.exists() || typed.contains(['/', '.']) {
        let file = if path.is_dir() { path.join(layout::RECEIPT) } else { path.into() };
        let bytes = whole_file::read_bounded(&file, limits::RECEIPT_BYTES as u64);
        bytes.map_err(|error| Failure::file(&file, &error))?.into()
    } else {
        let data = context.data()?;
        let node = connect::node(&data)?;
        node.receipt(select::job(&node, &data, typed).await?).await?
    };
    let (receipt, report, pinned_by) = verify::verify_receipt(&bytes, pins).map_err(|error| {
        Failure::new(Exit::Unverified, format!("{}: {error}", text::path(path)))
            .next("name a job, its receipt or its directory of results")
    })?;
    if pinned_by.is_none() {
        context.out.print_message(format!(
            "{} is from the unknown network {}, so anybody could have made it.",
            text::path(path),
            report.network
        ));
    }
    Ok((receipt, report))
}

fn report(JobComparison { equal, different, not_compared, .. }: &JobComparison) -> String {
    let tasks = text::plural(equal + different.len() + not_compared.len(), "task");
    let different =
        different.iter().map(|(task, parts)| format!("{task}: differs in {}", parts.join(", ")));
    let skipped = not_compared.iter().map(|(task, why)| format!("{task}: skipped, because {why}"));
    let mut lines: Vec<_> =
        different.chain(skipped).map(|line| text::escape(&line).into_owned()).collect();
    lines.push(format!("{} of {tasks} gave equal results.", text::format_number(*equal as u64)));
    lines.join("\n")
}
