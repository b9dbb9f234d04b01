//! `polity job cancel`: cancels a job.

use crate::{context::Context, fleet, local_node::connect, ordering::job::select};
use api::{JobState, NodeApi};
use client::{exit::Exit, failure::Failure, text};
use protocol::TaskIndex;
use serde_json::json;

const AFTER: &str = "\
Tasks whose results are already agreed still become final. All others end as
cancelled. The job gets a receipt like any other.

A command to devices ends together with its later reruns. If it was submitted to
another owner's node, it ends only on your own devices.

Examples:
  polity job cancel last
  polity job cancel abcd1234";

/// `polity job cancel`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// The job: its id, either end of its id, or 'last'
    #[arg(value_name = "ID|last")]
    job: String,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let job = select::job(&node, &context.data()?, &args.job).await?;
    if let Some(info) = client::fleet::find(&node, job).await? {
        return fleet::control::run(&node, &info, api::CommandChange::Cancel, context).await;
    }
    let short = text::short_id(job);
    let detail = node.job(job, TaskIndex(0)).await?;
    let has_checkpoint = detail.tasks.iter().any(|task| task.segment > Some(1));
    let before = detail.summary;
    if before.state == JobState::Finished {
        return Err(Failure::new(Exit::Refused, format!("job {short} has already finished"))
            .next(format!("fetch its results with: polity job get {short}")));
    }
    node.cancel(job).await?;
    let report = json!({ "job": job, "tasks": before.tasks, "agreed": before.agreed });
    context.out.data(&report, String::new)?;
    let given_up = before.tasks.saturating_sub(before.agreed + before.unsettled);
    context.out.print_message(match given_up {
        0 => {
            format!(
                "Job {short} is cancelled, but nodes already agree on all tasks, which become \
                 final."
            )
        }
        _ => {
            let given_up = text::plural(given_up as usize, "task");
            format!("Job {short} is cancelled: {given_up} will have no result.")
        }
    });
    if has_checkpoint && given_up > 0 {
        context.out.print_message(format!(
            "'polity run' would start over. To go on from the checkpoints, run:\n  \
             polity rerun {short} --resume"
        ));
    }
    Ok(Exit::Success)
}
