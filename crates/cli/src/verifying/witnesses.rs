//! Asks witnesses to repeat the tasks of a job, and reports what they found.

use crate::{content::bar::Bar, local_node::connect, terminal::out::Out};
use client::{
    DataDir, Exit, Failure, Session,
    job::follow::Observer,
    text,
    witness::{self, Dissent, WitnessObserver, WitnessOptions, WitnessSummary},
};
use futures::FutureExt;
use identity::PublicKey;
use protocol::Doubt;
use std::{path::Path, time::Duration};

/// The maximum number of lines about dissent.
const LISTED: usize = 10;

/// Has results witnessed, and says on stderr how that went. `wall` is a witness's time for a task.
pub(crate) async fn ask(
    results: &Path,
    options: WitnessOptions,
    wall: Option<Duration>,
    data: &DataDir,
    out: Out,
) -> Result<WitnessSummary, Failure> {
    let session = Session::open(connect::node(data)?, data).await?;
    let interrupted = tokio::signal::ctrl_c().map(drop);
    let mut display = WitnessDisplay { bar: Bar::of_tasks(out), out };
    let asking = witness::witness_with_wall(
        &session,
        data,
        results,
        options,
        wall,
        interrupted,
        &mut display,
    );
    let summary = Box::pin(asking).await;
    display.bar.close();
    let summary = summary?;
    print_dissent(&summary, out);
    print_ending(&summary, out);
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

fn print_dissent(summary: &WitnessSummary, out: Out) {
    let named =
        |(name, key): &(String, PublicKey)| format!("{} (…{})", text::escape(name), key.short());
    for dissent in summary.dissent.iter().take(LISTED) {
        let Dissent { task, signers, witness, outvoted, differs_in, .. } = dissent;
        let signers = signers.iter().map(named).collect::<Vec<_>>().join(", ");
        let note = if *outvoted { ", and is outvoted" } else { "" };
        let (task, witness) = (text::escape(task), named(witness));
        out.print_message(match differs_in {
            Some(parts) => format!("{task}: the result of {witness} differs in {parts}{note}"),
            None => format!("{task}: {witness} disagrees with {signers}{note}"),
        });
    }
    if summary.dissent.len() > LISTED {
        out.print_message(format!(
            "… and {} more; --json lists all",
            summary.dissent.len() - LISTED
        ));
    }
    let differing = summary.owners.iter().filter(|row| row.missing == 0).find_map(|row| row.job);
    if let Some(job) = differing.map(text::short_id) {
        out.print_advice(format!(
            "Get a lab's files and messages with: polity job get {job} -o DIR"
        ));
    }
    if summary.disputes > 0 {
        out.print_advice("The validators will decide who lied. See: polity ledger disputes");
    }
}

pub(crate) fn print_ending(summary: &WitnessSummary, out: Out) {
    let (done_word, failed_word) = match summary.confirmed {
        Some(_) => ("Confirmed", "Not confirmed"),
        None => ("Witnessed", "Not witnessed"),
    };
    let tasks = text::plural(summary.tasks, "task");
    if summary.exit == Exit::Success {
        let done = format!("owners of most validators have the same results for {tasks}");
        let caveat = match summary.doubt {
            None => return out.print_message(format!("{done_word}: the {done}.")),
            Some(Doubt::OneOwner(_)) => "one owner alone could choose these validators",
            Some(Doubt::Recovered) => "a recovery of the ledger chose these validators",
            Some(Doubt::UnknownOwners) => "the owners of some validators are unknown",
        };
        return out.print_message(format!(
            "The {done}, but {caveat}. Reviewers must ask these owners for the keys of their nodes."
        ));
    }
    if summary.exit == Exit::Interrupted {
        out.print_message(format!("Interrupted, with {} of {tasks} left.", summary.missing));
        for row in summary.owners.iter().filter(|row| row.missing > 0) {
            let Some(job) = row.job.map(text::short_id) else { continue };
            let name = text::escape(&row.name);
            out.print_advice(format!("  To stop {name}, run: polity job cancel {job}"));
        }
        return;
    }
    out.print_message(format!("{failed_word}: no majority for {} of {tasks}.", summary.missing));
    for row in summary.owners.iter().filter(|row| row.missing > 0) {
        let why = row.trouble.map(|why| format!(": it {why}")).unwrap_or_default();
        let missing = text::plural(row.missing, "task");
        out.print_message(format!("  {} has not computed {missing}{why}", text::escape(&row.name)));
        if let Some(job) = row.job {
            out.print_advice(format!("  See why with: polity job explain {}", text::short_id(job)));
        }
    }
}

/// Without `results`, the user has to repeat the command with all its options.
pub(crate) fn print_advice(summary: &WitnessSummary, results: Option<&Path>, out: Out) {
    let command = results.map_or("the same command".into(), |results| {
        format!("polity witness {}", text::shell_quote(&text::path(results)))
    });
    let colon = if results.is_some() { ":" } else { "" };
    out.print_advice(match summary.exit {
        Exit::Success => return,
        Exit::Unverified => "Do not rely on these results. Run the job again with --fresh.".into(),
        Exit::NotComparable => "A difference does not mean that anybody lied. Labs run tasks \
            under gVisor, where memory addresses are random. Remove whatever varies between runs, \
            or mark the file with --log, and run the step again."
            .into(),
        Exit::NotAgreed => format!("When these owners can do the work, run{colon} {command}"),
        _ if summary.confirmed.is_some() => {
            format!("The labs finish this step. Collect their results with{colon} {command}")
        }
        _ => format!("The witnesses continue. Collect their results with{colon} {command}"),
    });
}
