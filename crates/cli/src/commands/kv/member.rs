//! `polity kv member`: sets, in which concurrent additions all stay.

use super::{read_failure, write_failure};
use crate::{context::Context, local_node::connect};
use api::request::{
    call,
    list::{ChangeSet, GetSet},
};
use client::{exit::Exit, failure::Failure, text};

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Add members to a set
    Add(ChangeArgs),
    /// Remove members from a set
    Remove(ChangeArgs),
    /// Print the members of a set, one per line
    List {
        /// A key below an eventual prefix
        key: String,
    },
}

#[derive(Debug, clap::Args)]
pub(crate) struct ChangeArgs {
    /// A key below an eventual prefix
    key: String,
    /// The members
    #[arg(value_name = "MEMBER", required = true, allow_negative_numbers = true)]
    members: Vec<String>,
}

pub(super) async fn run(command: Command, context: &Context<'_>) -> Result<Exit, Failure> {
    let (node, out) = (connect::node(&context.data()?)?, context.out);
    let is_listing = matches!(command, Command::List { .. });
    let set = match command {
        Command::Add(ChangeArgs { key, members }) => {
            let request = ChangeSet { key, add: members, remove: Vec::new() };
            call(&node, request).await.map_err(write_failure)?
        }
        Command::Remove(ChangeArgs { key, members }) => {
            let request = ChangeSet { key, add: Vec::new(), remove: members };
            call(&node, request).await.map_err(write_failure)?
        }
        Command::List { key } => call(&node, GetSet { key }).await.map_err(read_failure)?,
    };
    let count = text::plural(set.members.len(), "member");
    let summary = format!("{}: {count}, {}", text::escape(&set.key), set.guarantee.as_str());
    if is_listing && !out.json {
        out.print_message(summary);
        let lines: String = set.members.iter().map(|it| text::escape(it) + "\n").collect();
        out.bytes(lines.as_bytes())?;
    } else {
        out.data(&set, || summary)?;
    }
    Ok(Exit::Success)
}
