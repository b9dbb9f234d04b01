//! `polity job list`: lists the jobs of the node.

use super::super::{Context, fleet};
use crate::{connect, out};
use api::{Code, JobState, JobSummary, NodeApi};
use client::{exit::Exit, failure::Failure, text};

pub(super) async fn run(context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let commands = client::fleet::list(&node, true).await?;
    let jobs = match node.jobs().await {
        // Commands need no leader of the cluster.
        Err(error) if error.code == Code::Unavailable && !commands.is_empty() => {
            context.out.print_message(format!("Only commands to devices are listed: {error}."));
            Vec::new()
        }
        jobs => jobs?,
    };
    let mut entries: Vec<_> = jobs.iter().map(|job| serde_json::json!(job)).collect();
    entries.extend(commands.iter().map(fleet::list_entry));
    if !commands.is_empty() {
        entries.sort_by_key(|entry| std::cmp::Reverse(entry["issued"].as_u64()));
    }
    context.out.data(&entries, || match (jobs.is_empty(), commands.is_empty()) {
        (_, true) => table(&jobs),
        (true, false) => fleet::list_table(&commands),
        (false, false) => table(&jobs) + "\n" + &fleet::list_table(&commands),
    })?;
    Ok(Exit::Success)
}

/// A table of jobs.
pub(in crate::commands) fn table(jobs: &[JobSummary]) -> String {
    let rows: Vec<_> = jobs.iter().map(row).collect();
    out::table(&["JOB", "SIGNED", "STATE", "PRIORITY", "TASKS", "FINAL", "NOT AGREED"], &rows)
}

fn row(job: &JobSummary) -> Vec<String> {
    let state = match job.state {
        JobState::Running if job.paused => "paused",
        JobState::Running if job.open => "open",
        JobState::Running => "running",
        JobState::Finished if job.cancelled => "cancelled",
        JobState::Finished if job.failed + job.unsettled > 0 => "failed",
        JobState::Finished => "finished",
    };
    vec![
        text::short_id(job.job),
        text::format_time(job.issued),
        if job.private { format!("{state} (private)") } else { state.into() },
        match job.state {
            JobState::Running => job.priority.to_string(),
            JobState::Finished => "-".into(),
        },
        job.tasks.to_string(),
        job.settled.to_string(),
        job.unsettled.to_string(),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Cid, Codec};

    #[test]
    fn failed_and_cancelled_jobs_are_shown_as_such() {
        let job = |unsettled, failed, cancelled| JobSummary {
            job: protocol::JobId(Cid::of(Codec::DagCbor, b"job")),
            submitter: identity::PublicKey([1; 32]),
            issued: protocol::Time(0),
            state: JobState::Finished,
            tasks: 9,
            agreed: 9 - unsettled,
            settled: 9 - unsettled,
            unsettled,
            failed,
            cancelled,
            receipt: None,
            priority: Default::default(),
            deadline: None,
            paused: false,
            running: 0,
            open: false,
            private: false,
            finished: None,
        };
        let states = [job(0, 0, false), job(0, 1, false), job(1, 0, false), job(7, 1, true)]
            .map(|job| row(&job)[2].clone());
        assert_eq!(states, ["finished", "failed", "failed", "cancelled"]);
        let private = JobSummary { private: true, ..job(0, 0, false) };
        assert_eq!(row(&private)[2], "finished (private)");
    }
}
