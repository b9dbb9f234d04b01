//! `polity validator expel`: votes to expel an owner from the network.

use crate::{context::Context, lookup::owner_lookup, terminal::confirm::confirmed};
use api::{
    ExpulsionInfo, NamedOwner, NodeApi,
    request::{call, list::ExpelOwner},
};
use client::{exit::Exit, failure::Failure, text};

const AFTER: &str = "\
An owner is expelled when a quorum of the validators has voted for it within a
week. Its nodes leave the network, and its orders, grants and invitations end.
Owners that it invited leave with it, unless another party has vouched for them.
This cannot be undone. If one of their nodes is a validator, replace that first.

Examples:
  polity validator expel 7hTqK2Lm       on each validator that agrees";

/// `polity validator expel`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// The owner: its name, its key, or either end of the key
    #[arg(value_name = "OWNER")]
    owner: String,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

pub(super) async fn run(
    args: Args,
    node: &impl NodeApi,
    quorum: u32,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let owner = owner_lookup::find_on(node, &args.owner).await?;
    let mut info = call(node, ExpelOwner { owner, dry_run: true }).await?;
    if !info.expelled {
        let owners = [&info.owner].into_iter().chain(&info.dependants);
        let names = owners.map(name).collect::<Vec<_>>().join("\n  ");
        context.out.print_message(format!("You vote to expel, permanently:\n  {names}"));
        if !confirmed(args.yes, "Cast this vote?", context.out)? {
            return Ok(Exit::Success);
        }
        info = call(node, ExpelOwner { owner, dry_run: false }).await?;
    }
    context.out.data(&info, || describe(&info, quorum))?;
    Ok(Exit::Success)
}

fn name(owner: &NamedOwner) -> String {
    format!("{} (…{})", text::escape(&owner.name), owner.key.short())
}

pub(super) fn describe(info: &ExpulsionInfo, quorum: u32) -> String {
    let (name, key) = (name(&info.owner), info.owner.key);
    if info.expelled {
        return format!("{name} is expelled.");
    }
    format!(
        "Expelling {name} has {} of the {quorum} votes that it needs. To vote for it:\n  polity \
         validator expel {key}",
        info.approved_by.len()
    )
}
