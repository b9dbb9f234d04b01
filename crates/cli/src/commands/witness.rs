//! `polity witness`: has the owners of most validators repeat the tasks of a job.

use crate::{
    content::bar::Bar,
    context::Context,
    local_node::connect,
    terminal::out::{self, Out},
    verifying::rerun_files,
};
use client::{
    DataDir, Exit, Failure, Session,
    job::{follow::Observer, script::notebook},
    text,
    witness::{self, Dissent, WitnessObserver, WitnessOptions, WitnessSummary},
};
use futures::FutureExt;
use identity::PublicKey;
use protocol::{Doubt, accounts::Amount};
use std::{
    path::{Path, PathBuf},
    time::Duration,
};

/// The maximum number of lines about dissent.
const LISTED: usize = 10;

const AFTER: &str = "\
An author's node can choose who runs a job, but not who the validators are.
A result is witnessed when the owners of more than half of the validators have
computed it. The command asks as few as are missing, and others if one fails.
It saves their receipts in DIR/witnesses.polity, for 'polity verify'.

Any member can do this, even long after the job. After Ctrl-C or --timeout the
witnesses continue, and the same command collects their results.

Exit codes:
  0    every result has its majority
  120  too few owners computed the tasks
  121  this job cannot be witnessed in this network
  123  witnesses got different results, or a receipt does not verify
  124  --timeout expired
  125  the program or an input is missing, or --budget is too small

Examples:
  polity witness out/
  polity witness out/ --inputs fit.py data/ --timeout 10m
  polity witness out/ --price 20 --budget 500";

/// `polity witness`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct Args {
    /// A directory of results, or a receipt
    #[arg(value_name = "DIR")]
    results: PathBuf,
    /// The program and the inputs, or directories that contain them, if no node has them
    #[arg(long, value_name = "PATH", num_args = 1..)]
    inputs: Vec<PathBuf>,
    /// How long to wait: 90s, 10m, 2h. Default: 1d
    #[arg(long, value_name = "T", value_parser = text::parse_duration)]
    timeout: Option<Duration>,
    /// What you pay other owners for a billion units of fuel. Nodes with a higher price decline
    #[arg(long, value_name = "AMOUNT", allow_negative_numbers = true)]
    price: Option<Amount>,
    /// Order nothing unless this pays for all owners that may have to be asked. Needs --price
    #[arg(long, value_name = "AMOUNT", allow_negative_numbers = true, requires = "price")]
    budget: Option<Amount>,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let Args { results, mut inputs, timeout, price, budget } = args;
    let scripts = notebook::scripts_below(&inputs)?;
    inputs.extend(scripts.iter().map(|dir| dir.path().to_path_buf()));
    inputs.extend(Some(rerun_files::saved_in(&results)).filter(|dir| dir.is_dir()));
    let options = WitnessOptions { inputs, price, budget, timeout };
    let summary = ask(&results, options, &context.data()?, context.out).await?;
    context.out.data(&summary, || table(&summary))?;
    Ok(summary.exit)
}

/// Has results witnessed, and says on stderr how that went.
pub(crate) async fn ask(
    results: &Path,
    options: WitnessOptions,
    data: &DataDir,
    out: Out,
) -> Result<WitnessSummary, Failure> {
    let session = Session::open(connect::node(data)?, data).await?;
    let interrupted = tokio::signal::ctrl_c().map(drop);
    let mut display = WitnessDisplay { bar: Bar::of_tasks(out), out };
    let asking = witness::witness(&session, data, results, options, interrupted, &mut display);
    let summary = Box::pin(asking).await;
    display.bar.close();
    let summary = summary?;
    print_dissent(&summary, out);
    print_ending(&summary, results, out);
    Ok(summary)
}

struct WitnessDisplay {
    bar: Bar,
    out: Out,
}

impl Observer for WitnessDisplay {
    fn message(&mut self, text: &str) {
        self.bar.hide_during(|| self.out.print_message(text));
    }
}

impl WitnessObserver for WitnessDisplay {
    fn progress(&mut self, done: usize, asked: usize) {
        self.bar.set(done as u64, Some(asked as u64));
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
    out::table(&["OWNER", "NAME", "VALIDATORS", "CONFIRMED"], &rows.collect::<Vec<_>>())
}

fn print_dissent(summary: &WitnessSummary, out: Out) {
    let named =
        |(name, key): &(String, PublicKey)| format!("{} (…{})", text::escape(name), key.short());
    for Dissent { task, signers, witness, outvoted, .. } in summary.dissent.iter().take(LISTED) {
        let signers = signers.iter().map(named).collect::<Vec<_>>().join(", ");
        let note = if *outvoted { ", and is outvoted" } else { "" };
        out.print_message(format!("{task}: {} disagrees with {signers}{note}", named(witness)));
    }
    if summary.dissent.len() > LISTED {
        out.print_message(format!(
            "… and {} more; --json lists all",
            summary.dissent.len() - LISTED
        ));
    }
    if summary.disputes > 0 {
        out.print_advice("The validators will decide who lied. See: polity ledger disputes");
    }
}

fn print_ending(summary: &WitnessSummary, results: &Path, out: Out) {
    let tasks = text::plural(summary.tasks, "task");
    if summary.exit == Exit::Success {
        let done = format!("owners of most validators confirm the receipt for {tasks}");
        let caveat = match summary.doubt {
            None => return out.print_message(format!("Witnessed: the {done}.")),
            Some(Doubt::OneOwner(_)) => "one owner alone could choose these validators",
            Some(Doubt::Recovered) => "a recovery of the ledger chose these validators",
            Some(Doubt::UnknownOwners) => "the owners of some validators are unknown",
        };
        return out.print_message(format!(
            "The {done}, but {caveat}. Reviewers must ask these owners for the keys of their nodes."
        ));
    }
    out.print_message(format!("Not witnessed: no majority for {} of {tasks}.", summary.missing));
    for row in summary.owners.iter().filter(|row| row.missing > 0) {
        let why = row.trouble.map(|why| format!(": it {why}")).unwrap_or_default();
        let missing = text::plural(row.missing, "task");
        out.print_message(format!("  {} has not computed {missing}{why}", text::escape(&row.name)));
        if let Some(job) = row.job {
            out.print_advice(format!("  See why with: polity job explain {}", text::short_id(job)));
        }
    }
    let again = format!("polity witness {}", text::shell_quote(&text::path(results)));
    out.print_advice(match summary.exit {
        Exit::Unverified => "Do not rely on these results. Run the job again with --fresh.".into(),
        Exit::NotAgreed => format!("When these owners can do the work, run: {again}"),
        _ => format!("The witnesses continue. Collect their results with: {again}"),
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_owner_that_computed_nothing_does_not_seem_to_disagree() {
        let row = |missing| witness::WitnessOwner {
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
