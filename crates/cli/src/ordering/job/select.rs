//! Finds the job that the user means: by its id, the beginning or end of its id, or `last`.

use crate::lookup::id_lookup::{ItemNames, find_id};
use api::{Code, JobDetail, NodeApi};
use client::{DataDir, failure::Failure, machine, witness};
use protocol::{JobId, TaskIndex};

const JOBS: ItemNames =
    ItemNames { singular: "job", plural: "jobs", list_command: "polity job list" };

pub(crate) async fn job(node: &impl NodeApi, data: &DataDir, text: &str) -> Result<JobId, Failure> {
    // `polity model serve` names an answer after its job.
    if let Ok(job) = text.trim_start_matches("chatcmpl-").trim_start_matches("resp_").parse() {
        return Ok(job);
    }
    let commands = client::fleet::list(node, text != "last").await?;
    let jobs = match node.jobs().await {
        // Commands need no leader of the cluster. The last job could be any, though.
        Err(error) if error.code == Code::Unavailable && text != "last" => {
            let ids = commands.iter().map(|command| command.job);
            return find_id(text, &JOBS, ids).map_err(|_| error.into());
        }
        jobs => jobs?,
    };
    if text == "last" {
        let now = machine::now();
        let command = commands.first().map(|command| (true, command.issued, command.job));
        let witness_jobs = witness::recent_jobs(data)?;
        let own = jobs.iter().filter(|job| !witness_jobs.contains(&job.job));
        let last = own.map(|job| job.recency(now)).chain(command).max();
        return last.map(|(_, _, job)| job).ok_or_else(|| {
            Failure::usage("your node has no jobs")
                .with_code(api::Code::NotFound)
                .next("start one with: polity run PROGRAM")
        });
    }
    find_id(
        text,
        &JOBS,
        jobs.iter().map(|job| job.job).chain(commands.iter().map(|command| command.job)),
    )
}

/// Fetches a job with all its tasks, page by page.
pub(crate) async fn detail(node: &impl NodeApi, job: JobId) -> Result<JobDetail, Failure> {
    let mut detail = node.job(job, TaskIndex(0)).await?;
    while detail.tasks.len() < detail.summary.tasks as usize {
        let next = u32::try_from(detail.tasks.len()).map_err(Failure::internal)?;
        let more = node.job(job, TaskIndex(next)).await?;
        if more.tasks.is_empty() {
            break;
        }
        detail.tasks.extend(more.tasks);
    }
    Ok(detail)
}
