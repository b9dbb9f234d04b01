//! Finds, replaces and lists the jobs that earlier commands have left on other machines.

use super::{host::Host, machines, study::OpenProject};
use crate::terminal::{confirm::confirmed, out::Out};
use api::{JobState, JobSummary, NodeApi};
use client::{
    Failure, Session,
    job::{
        eligibility,
        order::{JobOptions, Plan},
    },
    record::{Project, RemoteJob, RemoteJobs, StepSpec},
    text,
};
use protocol::JobId;
use std::env;

/// The job that an earlier command left on another machine. If there is none, fails unless a
/// machine can take a new one.
pub(super) async fn earlier_job(
    plan: &Plan,
    spec: &StepSpec,
    options: &JobOptions,
    host: &Host<'_>,
    session: &Session<impl NodeApi>,
) -> Result<Option<JobId>, Failure> {
    let job = plan.job(&session.home, options)?;
    let recorded = if host.study.args.force {
        host.steps.find(spec).map(|step| step.signed.job)
    } else {
        None
    };
    let unfetched = RemoteJobs(&host.study.project).of(spec)?.map(|remote| remote.job);
    let earlier = session.find_earlier(&job, unfetched).await?.filter(|job| Some(*job) != recorded);
    if earlier.is_none() {
        if let Some(refusal) = &host.machines.refusal {
            return Err(refusal.clone());
        }
        if !machines::needs_worker(spec) {
            eligibility::check(&job, &session.home.owner(), &session.node.nodes().await?)?;
        }
    }
    Ok(earlier)
}

/// Gives up the job that an earlier command left for this step, unless it is `wanted`. Asks first,
/// because that job may have run for days.
pub(super) async fn give_up_outdated(
    study: &OpenProject<'_>,
    spec: &StepSpec,
    wanted: Option<JobId>,
    node: &impl NodeApi,
) -> Result<(), Failure> {
    let (jobs, out) = (RemoteJobs(&study.project), study.context.out);
    let Some(RemoteJob { job, command, .. }) = jobs.of(spec)? else { return Ok(()) };
    if Some(job) == wanted {
        return Ok(());
    }
    let all = node.jobs().await?;
    let is_usable =
        |summary: &&JobSummary| summary.job == job && summary.unsettled == 0 && summary.failed == 0;
    let Some(summary) = all.iter().find(is_usable) else { return jobs.forget(spec) };
    let is_running = summary.state == JobState::Running;
    let state = if is_running { "is still running" } else { "has finished" };
    let id = text::short_id(job);
    out.print_message(format!(
        "Job {id} {state} this step with different inputs, packages or options."
    ));
    if !confirmed(study.args.yes, "Give up its results, and start again?", out)? {
        let command = text::escape(&command);
        return Err(Failure::usage("nothing was recorded")
            .next(format!("to fetch those results, undo your changes and run: {command}")));
    }
    if is_running {
        node.cancel(job).await?;
        out.print_message(format!("Cancelled job {id}."));
    }
    jobs.forget(spec)
}

/// Remembers the job together with the command that is running.
pub(super) fn note(
    project: &Project,
    spec: &StepSpec,
    plan: &Plan,
    job: JobId,
) -> Result<(), Failure> {
    let dir = env::current_dir().map_err(Failure::internal)?;
    let mut command = format!("cd {} && polity", text::shell_quote(&dir.to_string_lossy()));
    for word in env::args_os().skip(1) {
        command += &format!(" {}", text::shell_quote(&word.to_string_lossy()));
    }
    RemoteJobs(project).note(spec, &RemoteJob::new(job, command, plan)?)
}

pub(super) fn print_unfetched(project: &Project, out: Out) -> Result<(), Failure> {
    for RemoteJob { job, command, .. } in RemoteJobs(project).all()? {
        out.print_message(format!(
            "Job {} went to another machine. Fetch its results with:\n  {}",
            text::short_id(job),
            text::escape(&command)
        ));
    }
    Ok(())
}
