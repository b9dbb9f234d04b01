//! `polity job pause`, `resume` and `cancel` for a command.

use crate::context::Context;
use api::{
    CommandChange, CommandInfo, NodeApi,
    request::{call, list::ChangeCommand},
};
use client::{exit::Exit, failure::Failure, fleet::Family, text};
use protocol::JobId;
use serde_json::json;
use std::collections::BTreeMap;

pub(crate) async fn run(
    node: &impl NodeApi,
    info: &CommandInfo,
    change: CommandChange,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let (job, short) = (info.status.job, text::short_id(info.status.job));
    let before = open_members(node, info, change).await?;
    if info.status.has_all_records() && before.is_empty() {
        return Err(Failure::new(Exit::Refused, format!("job {short} has already finished"))
            .next(format!("fetch its results with: polity job get {short}")));
    }
    call(node, ChangeCommand { job, change }).await?;
    let after = open_members(node, info, change).await?;
    let mut whole = json!({ "job": job, "paused": change == CommandChange::Pause });
    if change == CommandChange::Cancel {
        whole["still_open"] = json!(after.keys().collect::<Vec<_>>());
    }
    context.out.data(&whole, String::new)?;
    let effect = "No more devices start; running programs are not stopped.";
    context.out.print_message(context.advice(&match change {
        CommandChange::Pause => {
            format!(
                "Job {short} is paused. {effect} Continue it with:\n  polity job resume {short}"
            )
        }
        CommandChange::Resume => {
            format!("Job {short} has resumed. Follow it with:\n  polity job get {short}")
        }
        CommandChange::Cancel => cancel_text(job, &before, &after),
    }));
    Ok(Exit::Success)
}

/// For a cancellation: the orders for the same program, with the devices that may still begin each.
async fn open_members(
    node: &impl NodeApi,
    info: &CommandInfo,
    change: CommandChange,
) -> Result<BTreeMap<JobId, usize>, Failure> {
    if change != CommandChange::Cancel {
        return Ok(BTreeMap::new());
    }
    let command = info.status.command();
    // A rerun can outlive its first order, and must still be cancelled then.
    if let Some(follows) = command.follows
        && client::fleet::find(node, follows.original()).await?.is_none()
    {
        return Ok(BTreeMap::new());
    }
    Ok(Family::of(node, info).await?.open_members(command.is_rollback()))
}

fn cancel_text(
    job: JobId,
    before: &BTreeMap<JobId, usize>,
    after: &BTreeMap<JobId, usize>,
) -> String {
    let scope = if after.contains_key(&job) { " on your devices" } else { "" };
    let mut shown = format!("Job {} is cancelled{scope}.", text::short_id(job));
    for rerun in before.keys().filter(|it| **it != job && !after.contains_key(it)) {
        shown += &format!(" Its rerun {} has ended too.", text::short_id(rerun));
    }
    shown += match after.is_empty() {
        true => " No more devices start; running programs are not stopped.",
        false => " Running programs are not stopped.",
    };
    for (open, devices) in after {
        let (open, devices) = (text::short_id(open), text::plural(*devices, "device"));
        shown += &format!(
            "\n{devices} may still begin it under job {open}. Its submitter ends that with:\n  \
             polity job cancel {open}"
        );
    }
    shown
}
