//! `polity job pause` and `polity job resume`: stops assigning a job's tasks, and continues
//! later.

use crate::{context::Context, fleet, local_node::connect, ordering::job::select};
use api::{CommandChange, JobState, NodeApi};
use client::{exit::Exit, failure::Failure, text};
use protocol::TaskIndex;
use serde_json::json;

const AFTER_PAUSE: &str = "\
Running tasks continue; no new ones start. The --timeout keeps counting.
Continue the job with: polity job resume

Examples:
  polity job pause last
  polity job pause abcd1234";

const AFTER_RESUME: &str = "\
Examples:
  polity job resume last
  polity job resume abcd1234";

/// `polity job pause`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_PAUSE)]
pub(in crate::commands) struct PauseArgs {
    /// The job: its id, either end of its id, or 'last'
    #[arg(value_name = "ID|last")]
    job: String,
}

/// `polity job resume`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_RESUME)]
pub(in crate::commands) struct ResumeArgs {
    /// The job: its id, either end of its id, or 'last'
    #[arg(value_name = "ID|last")]
    job: String,
}

pub(super) async fn pause(args: PauseArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    set_paused(&args.job, true, context).await
}

pub(super) async fn resume(args: ResumeArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    set_paused(&args.job, false, context).await
}

/// Pauses a job if `on` is set, or else resumes it.
async fn set_paused(text: &str, on: bool, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let job = select::job(&node, &context.data()?, text).await?;
    if let Some(info) = client::fleet::find(&node, job).await? {
        let change = if on { CommandChange::Pause } else { CommandChange::Resume };
        return fleet::control::run(&node, &info, change, context).await;
    }
    let before = node.job(job, TaskIndex(u32::MAX)).await?.summary;
    let short = text::short_id(job);
    if before.state == JobState::Finished {
        return Err(Failure::new(Exit::Refused, format!("job {short} has already finished"))
            .next(format!("fetch its results with: polity job get {short}")));
    }
    node.pause(job, on).await?;
    context.out.data(&json!({ "job": job, "paused": on }), String::new)?;
    if on {
        let left = before.tasks.saturating_sub(before.agreed + before.unsettled + before.running);
        let left = text::plural(left as usize, "task");
        context.out.print_message(format!(
            "Job {short} is paused, with {left} waiting. Continue it with:"
        ));
        context.out.print_advice(format!("  polity job resume {short}"));
    } else {
        let state = if before.paused { "has resumed" } else { "was not paused" };
        context.out.print_message(format!("Job {short} {state}."));
    }
    Ok(Exit::Success)
}
