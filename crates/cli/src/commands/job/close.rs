//! `polity job close`: ends a standing order once its remaining tasks have ended.

use crate::{context::Context, local_node::connect, ordering::job::select};
use api::{
    NodeApi,
    request::{call, list::CloseJob},
};
use client::{exit::Exit, failure::Failure, text};
use protocol::TaskIndex;
use serde_json::json;

const AFTER: &str = "\
A standing order is a job to which a program adds tasks, such as a pool of the
Python package. Its tasks continue. 'polity job cancel' ends them, too.

Examples:
  polity job close last
  polity job close abcd1234";

/// `polity job close`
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
    let short = text::short_id(job);
    let before = node.job(job, TaskIndex(u32::MAX)).await?.summary;
    if !before.open {
        return Err(Failure::new(
            Exit::Refused,
            format!("job {short} is not open, so it accepts no tasks"),
        )
        .next(format!("fetch its results with: polity job get {short}")));
    }
    call(&node, CloseJob { job }).await?;
    context.out.data(&json!({ "job": job, "tasks": before.tasks }), String::new)?;
    let open = before.tasks.saturating_sub(before.agreed + before.unsettled);
    let open = text::plural(open as usize, "task");
    context.out.print_message(format!("Job {short} takes no more tasks; still to finish: {open}."));
    Ok(Exit::Success)
}
