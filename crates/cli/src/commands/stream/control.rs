//! `polity stream pause`, `resume`, `stop` and `remove`.

use super::select::FlowArg;
use crate::{context::Context, diagnosis::flow_summary, terminal::confirm::confirmed};
use api::{
    Client, FlowChange, FlowInfo, FlowState,
    request::{call, list::RemoveFlow},
};
use client::{connect::Tcp, exit::Exit, failure::Failure};
use serde_json::json;

/// `polity stream remove`
#[derive(Debug, clap::Args)]
pub(in crate::commands) struct RemoveArgs {
    #[command(flatten)]
    flow: FlowArg,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

pub(super) async fn pause(args: FlowArg, context: &Context<'_>) -> Result<Exit, Failure> {
    let text = format!("is paused. Continue it with: polity stream resume {}", args.flow);
    change(&args, FlowChange::Pause {}, FlowState::Paused, &text, context).await
}

pub(super) async fn resume(args: FlowArg, context: &Context<'_>) -> Result<Exit, Failure> {
    change(&args, FlowChange::Resume {}, FlowState::Running, "is running.", context).await
}

pub(super) async fn stop(args: FlowArg, context: &Context<'_>) -> Result<Exit, Failure> {
    let name = &args.flow;
    let text = format!(
        "is stopped, and keeps its state.\n\
         Continue it with: polity stream resume {name}\n\
         Fetch its receipts with: polity stream receipts {name} -o receipts"
    );
    change(&args, FlowChange::Stop {}, FlowState::Stopped, &text, context).await
}

/// Changes a flow unless it has finished, and tells the user that it is then as `text` says.
async fn change(
    args: &FlowArg,
    change: FlowChange,
    state: FlowState,
    text: &str,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let flow = args.open(context).await?;
    let (state, text) = match flow.info.state {
        FlowState::Finished => (FlowState::Finished, "has already finished."),
        _ => flow.change(change).await.map(|()| (state, text))?,
    };
    context.out.data(&json!({ "flow": args.flow, "state": state }), String::new)?;
    context.out.print_message(context.advice(&format!("The flow {} {text}", args.flow)));
    Ok(Exit::Success)
}

pub(super) async fn remove(args: RemoveArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let flow = args.flow.open(context).await?;
    let removed = remove_if_confirmed(&flow.node, &flow.info, args.yes, context).await?;
    context.out.data(&json!({ "flow": flow.info.name, "removed": removed }), String::new)?;
    Ok(Exit::Success)
}

/// Returns whether the flow was removed.
pub(super) async fn remove_if_confirmed(
    node: &Client<Tcp>,
    info: &FlowInfo,
    yes: bool,
    context: &Context<'_>,
) -> Result<bool, Failure> {
    let (name, read) = (&info.name, flow_summary::lines(flow_summary::input(info).0));
    if !yes {
        context.out.print_message(format!(
            "The flow {name} has read {read}. Removing it deletes its streams and states. What its \
             sinks wrote stays."
        ));
    }
    if !confirmed(yes, "Remove it?", context.out)? {
        context.out.print_message("Nothing was changed.");
        return Ok(false);
    }
    call(node, RemoveFlow { flow: name.clone() }).await?;
    context.out.print_message(format!("The flow {name} is removed."));
    Ok(true)
}
