//! Finds the job that the user means: by its id, the beginning or end of its id, or `last`.

use crate::{
    lookup::id_lookup::{ItemNames, find_id},
    terminal::out::Out,
};
use api::{Code, JobDetail, NodeApi};
use client::{DataDir, failure::Failure, machine, witness};
use protocol::{JobId, TaskIndex, Time};
use std::{fs, io};

/// A file in the data directory, with the time and the job of the latest run.
const LAST_RUN: &str = "last-run";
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
        let run = last_run(data)?
            .filter(|(_, id)| own.clone().any(|job| job.job == *id))
            .map(|(time, id)| (time <= now, time, id));
        let last = own.map(|job| job.recency(now)).chain(command).chain(run).max();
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

/// Makes `last` mean the job of this run, which is an old one if the results were known.
pub(crate) fn remember_run(job: JobId, data: &DataDir, out: Out) {
    let record = format!("{} {job}", machine::now().0);
    if let Err(error) = fs::write(data.root().join(LAST_RUN), record) {
        out.print_message(format!("Cannot save this job as 'last': {error}. Use its id, {job}."));
    }
}

/// No run waits for the disk to flush the record, so a damaged one counts as none.
fn last_run(data: &DataDir) -> Result<Option<(Time, JobId)>, Failure> {
    let path = data.root().join(LAST_RUN);
    let record = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read.map_err(|error| Failure::file(&path, &error))?,
    };
    let record = String::from_utf8_lossy(&record);
    let fields = record.split_once(' ');
    Ok(fields.and_then(|(time, job)| Some((Time(time.parse().ok()?), job.parse().ok()?))))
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
