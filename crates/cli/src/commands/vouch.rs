//! `polity vouch`: vouches for an owner that another owner invited.

use crate::{context::Context, diagnosis::parties, local_node::connect, lookup::owner_lookup};
use api::NodeApi;
use client::{exit::Exit, failure::Failure};

const AFTER: &str = "\
A new owner does not count as independent of the owner who invited it, so their
nodes never check the same task. This command changes that. Use it only if you
know that the two are different people; you cannot take it back.

You must be independent of the inviter yourself. So a network with one founder
has nobody who can vouch: see 'polity found --help'.

Examples:
  polity node list                      the owners, and who they count as
  polity vouch 7hTqK2Lm";

/// `polity vouch`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct Args {
    /// The owner: its name, its key, or either end of the key
    #[arg(value_name = "OWNER")]
    owner: String,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let data = context.data()?;
    let node = connect::node(&data)?;
    let owner = owner_lookup::find_on(&node, &args.owner).await?;
    if data.genesis()?.as_ref().is_some_and(parties::has_one_founder) {
        return Err(parties::needs_second_founder("vouching"));
    }
    let who = owner_lookup::describe(owner, &client::nodes::admitted(&node).await?);
    let tx = node.endorse(owner).await?;
    let whole = serde_json::json!({ "owner": owner, "tx": tx });
    context.out.data(&whole, || tx.to_string())?;
    context.out.print_message(format!("{who} counts as an independent owner from now on."));
    Ok(Exit::Success)
}
