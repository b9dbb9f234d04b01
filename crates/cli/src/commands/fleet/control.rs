//! `polity job pause`, `resume` and `cancel` for a command.

use super::super::Context;
use api::{
    CommandChange, CommandInfo, NodeApi,
    request::{call, list::ChangeCommand},
};
use client::{exit::Exit, failure::Failure, text};
use serde_json::json;

pub(in crate::commands) async fn run(
    node: &impl NodeApi,
    info: &CommandInfo,
    change: CommandChange,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let (job, short) = (info.status.job, text::short_id(info.status.job));
    if info.status.has_all_records() {
        return Err(Failure::new(Exit::Refused, format!("job {short} has finished already"))
            .next(format!("fetch its results with: polity job get {short}")));
    }
    call(node, ChangeCommand { job, change }).await?;
    let whole = json!({ "job": job, "paused": change == CommandChange::Pause });
    context.out.data(&whole, String::new)?;
    let effect = "No further device begins; programs that run are not stopped.";
    context.out.print_message(context.advice(&match change {
        CommandChange::Pause => {
            format!(
                "Job {short} is paused. {effect} Continue it with:\n  polity job resume {short}"
            )
        }
        CommandChange::Resume => {
            format!("Job {short} goes on. Follow it with:\n  polity job get {short}")
        }
        CommandChange::Cancel => format!("Job {short} is cancelled. {effect}"),
    }));
    Ok(Exit::Success)
}
