//! `polity kv unlock`: frees the lock of a holder that has died.

use super::read_failure;
use crate::{context::Context, local_node::connect};
use api::{
    Code,
    request::{call, list::ReleaseLock},
};
use client::{exit::Exit, failure::Failure};
use serde_json::json;

const HELP: &str = "\
Make sure that the holder is dead. One that still runs notices the loss only at
its next renewal, though its fenced writes fail at once.

Examples:
  polity kv explain run/backup
  polity kv unlock run/backup --fence 17";

#[derive(Debug, clap::Args)]
#[command(after_help = HELP)]
pub(crate) struct Args {
    /// The name of the lock
    name: String,
    /// The holder's fencing number, from 'polity kv explain'. A later holder keeps the lock
    #[arg(long, value_name = "N")]
    fence: u64,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let Args { name, fence } = args;
    let node = connect::node(&context.data()?)?;
    let released = call(&node, ReleaseLock { key: name.clone(), fence }).await;
    released.map_err(|error| match error.code {
        Code::LockLost => read_failure(error).next("see who holds it with: polity kv explain"),
        _ => read_failure(error),
    })?;
    context.out.data(&json!({ "key": name, "fence": fence }), || format!("unlocked {name}"))?;
    Ok(Exit::Success)
}
