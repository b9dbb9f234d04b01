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

/// Has results witnessed, and says on stderr how that went.
pub(crate) async fn ask(
    results: &Path,
    options: WitnessOptions,
    data: &DataDir,
    out: Out,
) -> Result<WitnessSummary, Failure> {
    ask_with_wall(results, options, None, data, out).await
}

/// As [`ask`], with the time that a witness gets for one task.
pub(crate) async fn ask_with_wall(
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

pub(crate) fn print_ending(summary: &WitnessSummary, results: &Path, out: Out) {
    let tasks = text::plural(summary.tasks, "task");
    if summary.exit == Exit::Success {
        let done = format!("owners of most validators have the same results for {tasks}");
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
