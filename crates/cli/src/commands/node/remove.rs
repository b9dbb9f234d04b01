//! `polity node remove`: takes a node of the owner out of the network.

use crate::{
    context::Context, local_node::connect, lookup::device_names::DeviceNames,
    terminal::confirm::confirmed,
};
use api::{
    NodeApi,
    request::{call, list::RemoveNode},
};
use client::{exit::Exit, failure::Failure, text};

const AFTER: &str = "\
Do this when a machine is gone for good, or when somebody else has it: nobody
gives it tasks any more, or listens to it. Replace a validator first, see
'polity validator --help'. The machine also leaves your cluster, even if it
leads. Jobs that were ordered on it get no further results.

Examples:
  polity node remove 7hTqK2Lm";

/// `polity node remove`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// The node: its name, its key, or either end of the key
    #[arg(value_name = "NODE")]
    node: String,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let api = connect::node(&context.data()?)?;
    let nodes = api.nodes().await?;
    let node = DeviceNames::fetch(&api).await?.find_node(&args.node, &nodes)?;
    let shown = text::short_id(node);
    context.out.print_message(format!("{shown} will never be able to rejoin this network."));
    if !confirmed(args.yes, "Remove it?", context.out)? {
        return Ok(Exit::Success);
    }
    call(&api, RemoveNode { node }).await?;
    context.out.print_message(format!("{shown} is removed from the network."));
    Ok(Exit::Success)
}
