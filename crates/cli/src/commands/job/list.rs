//! `polity job list`: lists the jobs of the node.

use crate::{
    context::Context, fleet, local_node::connect, ordering::job::program_names::ProgramNames,
    terminal::out,
};
use api::{Code, JobState, JobSummary, NodeApi};
use client::{exit::Exit, failure::Failure, machine, text};
use protocol::{JobId, Priority, Time};
use serde_json::json;
use std::{collections::BTreeSet, time::Duration};

const AFTER: &str = "\
Examples:
  polity job list --limit 10
  polity job list --state running,paused
  polity job list --state failed --json";

/// `polity job list`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// List only jobs in these states
    #[arg(long, value_name = "STATE", value_delimiter = ',')]
    #[arg(value_parser = ["running", "open", "paused", "finished", "failed", "cancelled"])]
    state: Vec<String>,
    /// List only the newest N jobs
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
}

impl Args {
    /// The jobs to list. Their order in `all` decides between those of the same age.
    fn select<'a>(&self, all: impl Iterator<Item = &'a JobSummary>) -> BTreeSet<JobId> {
        let has_state = |job: &&JobSummary| {
            self.state.is_empty() || self.state.iter().any(|state| state == state_word(job))
        };
        let mut jobs: Vec<_> = all.filter(has_state).collect();
        jobs.sort_by_key(|job| std::cmp::Reverse(job.issued));
        jobs.iter().take(self.limit.unwrap_or(usize::MAX)).map(|job| job.job).collect()
    }
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let mut commands = client::fleet::list(&node, true).await?;
    let mut jobs = match node.jobs().await {
        // Commands need no leader of the cluster.
        Err(error) if error.code == Code::Unavailable && !commands.is_empty() => {
            context.out.print_message(format!("Only commands to devices are listed: {error}."));
            Vec::new()
        }
        jobs => jobs?,
    };
    let (programs, now) = (ProgramNames::fetch(&node).await?, machine::now());
    let as_jobs: Vec<_> = commands.iter().map(|command| command.as_job(now)).collect();
    let selected = args.select(jobs.iter().chain(&as_jobs));
    jobs.retain(|job| selected.contains(&job.job));
    commands.retain(|command| selected.contains(&command.job));
    let mut entries: Vec<_> = jobs.iter().map(|it| programs.add_to(&it.job, json!(it))).collect();
    entries.extend(commands.iter().map(|it| programs.add_to(&it.job, fleet::list_entry(it))));
    if !commands.is_empty() {
        entries.sort_by_key(|entry| std::cmp::Reverse(entry["issued"].as_u64()));
    }
    context.out.data(&entries, || match (jobs.is_empty(), commands.is_empty()) {
        (_, true) => table(&jobs, &programs, now),
        (true, false) => fleet::list_table(&commands, &programs),
        (false, false) => {
            table(&jobs, &programs, now) + "\n" + &fleet::list_table(&commands, &programs)
        }
    })?;
    Ok(Exit::Success)
}

pub(in crate::commands) fn table(
    jobs: &[JobSummary],
    programs: &ProgramNames,
    now: Time,
) -> String {
    let rows = jobs.iter().map(|job| row(job, programs, now)).collect();
    let head = ["JOB", "PROGRAM", "STARTED", "TIME", "STATE", "FINAL", "FAILED"];
    out::table_shortening(1, &head, rows)
}

fn row(job: &JobSummary, programs: &ProgramNames, now: Time) -> Vec<String> {
    let is_running = job.state == JobState::Running;
    let end = if is_running { Some(now) } else { job.finished };
    let time = end.map(|end| Duration::from_millis(end.since_ms(job.issued)));
    // A node counts the programs that failed only when the job is finished.
    let failed = match job.failed + if job.cancelled { 0 } else { job.unsettled } {
        0 if is_running => "-".into(),
        count => count.to_string(),
    };
    vec![
        text::short_id(job.job),
        programs.cell(&job.job),
        out::minute(job.issued),
        time.map_or("-".into(), text::format_duration),
        state(job),
        format!("{}/{}", job.settled, job.tasks),
        failed,
    ]
}

fn state_word(job: &JobSummary) -> &'static str {
    match job.state {
        JobState::Running if job.paused => "paused",
        JobState::Running if job.open => "open",
        JobState::Running => "running",
        JobState::Finished if job.cancelled => "cancelled",
        JobState::Finished if job.failed + job.unsettled > 0 => "failed",
        JobState::Finished => "finished",
    }
}

fn state(job: &JobSummary) -> String {
    let state = state_word(job);
    if job.private {
        format!("{state} (private)")
    } else if job.priority != Priority::default() {
        format!("{state} ({})", job.priority)
    } else {
        state.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::tests::values;
    use objects::{Cid, Codec};

    #[test]
    fn a_row_has_the_program_the_duration_and_the_state() {
        let job = |unsettled, failed, cancelled| JobSummary {
            job: JobId(Cid::of(Codec::DagCbor, b"job")),
            submitter: identity::PublicKey([1; 32]),
            issued: protocol::Time(0),
            state: JobState::Finished,
            tasks: 9,
            agreed: 9 - unsettled,
            settled: 9 - unsettled,
            unsettled,
            failed,
            cancelled,
            ..values::summary()
        };
        let states = [job(0, 0, false), job(0, 1, false), job(1, 0, false), job(7, 1, true)]
            .map(|job| state(&job));
        assert_eq!(states, ["finished", "failed", "failed", "cancelled"]);
        let id = |n: u8| JobId(Cid::of(Codec::DagCbor, &[n]));
        let all = [(1, 1), (2, 1), (3, 0)].map(|(n, failed)| JobSummary {
            job: id(n),
            issued: Time(n.into()),
            ..job(0, failed, false)
        });
        let select = |state: &[&str], limit| {
            Args { state: state.iter().map(ToString::to_string).collect(), limit }
                .select(all.iter())
        };
        assert_eq!(select(&[], None).len(), 3);
        assert_eq!(select(&["failed", "paused"], None), BTreeSet::from([id(1), id(2)]));
        assert_eq!(select(&["failed"], Some(1)), BTreeSet::from([id(2)]));
        let private = JobSummary { private: true, ..job(0, 0, false) };
        assert_eq!(state(&private), "finished (private)");

        let job = JobSummary { finished: Some(Time(2_500)), ..job(1, 2, false) };
        let name = Some("a-sweep-with-a-name-that-is-too-long.py".into());
        let programs =
            ProgramNames::from_iter([api::JobProgram { job: job.job, program: job.job.0, name }]);
        let cells = row(&job, &programs, Time(9_000));
        assert_eq!(cells[2..], ["1970-01-01T00:00Z", "2.5 s", "failed", "8/9", "3"]);
        let shown = table(&[job], &programs, Time(9_000));
        assert!(
            shown.contains("a-sweep") && shown.contains("long.py  1970-01-01T00:00Z"),
            "{shown}"
        );
    }
}
