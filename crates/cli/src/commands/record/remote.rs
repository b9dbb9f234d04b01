//! Finds, replaces and lists the jobs that earlier commands have left on other machines.

use super::{host::Host, machines};
use crate::terminal::out::Out;
use api::{Code, NodeApi};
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
    let earlier = session.find_earlier(&job).await?.filter(|job| Some(*job) != recorded);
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

/// Cancels the job that an earlier command left for this step, unless it is `wanted`.
pub(super) async fn cancel_outdated(
    project: &Project,
    spec: &StepSpec,
    wanted: Option<JobId>,
    node: &impl NodeApi,
    out: Out,
) -> Result<(), Failure> {
    let jobs = RemoteJobs(project);
    let Some(RemoteJob { job, .. }) = jobs.of(spec)?.filter(|remote| Some(remote.job) != wanted)
    else {
        return Ok(());
    };
    match node.cancel(job).await {
        Ok(()) => out.print_message(format!(
            "Cancelled job {}, which was for an earlier version of this step.",
            text::short_id(job)
        )),
        Err(error) if error.code == Code::NotFound => {}
        Err(error) => return Err(error.into()),
    }
    jobs.forget(spec)
}

/// Remembers the job together with the command that is running.
pub(super) fn note(project: &Project, spec: &StepSpec, job: JobId) -> Result<(), Failure> {
    let dir = env::current_dir().map_err(Failure::internal)?;
    let mut command = format!("cd {} && polity", text::shell_quote(&dir.to_string_lossy()));
    for word in env::args_os().skip(1) {
        command += &format!(" {}", text::shell_quote(&word.to_string_lossy()));
    }
    RemoteJobs(project).note(spec, &RemoteJob { job, command })
}

pub(super) fn print_unfetched(project: &Project, out: Out) -> Result<(), Failure> {
    for RemoteJob { job, command } in RemoteJobs(project).all()? {
        out.print_message(format!(
            "Job {} went to another machine. Fetch its results with:\n  {}",
            text::short_id(job),
            text::escape(&command)
        ));
    }
    Ok(())
}
