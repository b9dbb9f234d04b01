//! `polity witness`: has the owners of most validators repeat the tasks of a job.

use crate::{
    context::Context,
    terminal::out,
    verifying::{rerun_files, witnesses},
};
use client::{
    Exit, Failure,
    job::script::notebook,
    text,
    verify::study::Study,
    witness::{WitnessOptions, WitnessSummary},
};
use protocol::accounts::Amount;
use std::{path::PathBuf, time::Duration};

const AFTER: &str = "\
An author's node can choose who runs a job, but not who the validators are.
A result is witnessed when the owners of more than half of the validators have
computed it. The command asks as few as are missing, and others if one fails.
It saves their receipts in DIR/witnesses.polity, for 'polity verify'.

Any member can do this, even long after the job. After Ctrl-C or --timeout the
witnesses continue, and the same command collects their results.

This command covers one step. For all steps of a study, use 'polity publish'.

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
    /// How long a task may run on a witness's node: 30m, 6h. Default: twice the job's limit
    #[arg(long, value_name = "T", value_parser = text::parse_duration)]
    wall: Option<Duration>,
    /// What you pay other owners for a billion units of fuel. Nodes with a higher price decline
    #[arg(long, value_name = "AMOUNT", allow_negative_numbers = true)]
    price: Option<Amount>,
    /// Order nothing unless this pays for all owners that may have to be asked. Needs --price
    #[arg(long, value_name = "AMOUNT", allow_negative_numbers = true, requires = "price")]
    budget: Option<Amount>,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let Args { results, mut inputs, timeout, wall, price, budget } = args;
    if results.is_dir() && Study::is_at(&results) {
        let message = format!("{} is a study, not the results of one step", text::path(&results));
        return Err(Failure::usage(message)
            .next("name each step's results in turn, or run: polity publish RESULTS -o PATH"));
    }
    let scripts = notebook::scripts_below(&inputs)?;
    inputs.extend(scripts.iter().map(|dir| dir.path().to_path_buf()));
    inputs.extend(Some(rerun_files::saved_in(&results)).filter(|dir| dir.is_dir()));
    let options = WitnessOptions { inputs, price, budget, timeout, tasks: None };
    let summary =
        witnesses::ask_with_wall(&results, options, wall, &context.data()?, context.out).await?;
    context.out.data(&summary, || table(&summary))?;
    Ok(summary.exit)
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
