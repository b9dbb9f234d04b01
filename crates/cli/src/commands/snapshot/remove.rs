//! `polity snapshot delete` and `polity snapshot prune`

use super::{
    super::{Context, name},
    node,
};
use api::EntryInfo;
use client::{exit::Exit, failure::Failure, text};
use snapshot::retention::{self, Policy};

const AFTER_DELETE: &str = "\
'polity storage gc' frees the space that no other snapshot needs, on each node.

Examples:
  polity snapshot delete thesis@2027-01-31T02:00:00Z
  polity snapshot delete thesis --all";

const AFTER_PRUNE: &str = "\
The command keeps the last snapshot of each of the latest days, weeks and months
that have any. The latest snapshot always stays, and so do those that were
created with --tag keep.

Examples:
  polity snapshot prune thesis --dry-run
  polity snapshot prune thesis --keep 3,14d     the latest three, and 14 days";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_DELETE)]
pub(in crate::commands) struct DeleteArgs {
    /// NAME@TIME, NAME@latest or NAME@-1
    #[arg(value_name = "SNAPSHOT")]
    name: String,
    /// Delete every snapshot of the name
    #[arg(long)]
    all: bool,
}

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_PRUNE)]
pub(in crate::commands) struct PruneArgs {
    /// The name of the snapshots
    #[arg(value_name = "NAME")]
    name: String,
    /// How many days, weeks and months to keep
    #[arg(long, value_name = "POLICY", default_value_t)]
    keep: Policy,
    /// Only list what would be deleted
    #[arg(long)]
    dry_run: bool,
}

pub(super) async fn delete(args: DeleteArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = node(context)?;
    let entry = snapshot::find(&node, &args.name).await?;
    let history = snapshot::history(&node, &entry).await?;
    let gone = match (args.name.contains('@'), args.all) {
        (true, true) => return Err(Failure::usage("--all goes with a name without @")),
        (true, false) => vec![entry],
        (false, false) if history.len() > 1 => {
            return Err(Failure::usage(format!(
                "there are {} snapshots of this name",
                history.len()
            ))
            .next(format!("name one, such as {}, or add --all", entry.reference)));
        }
        (false, _) => history,
    };
    name::remove(gone.iter().map(EntryInfo::full_name).collect(), context).await
}

pub(super) async fn prune(args: PruneArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = node(context)?;
    let entry = snapshot::find(&node, &args.name).await?;
    let gone = retention::prune(&node, &entry, args.keep, None, args.dry_run).await?;
    context
        .out
        .data(&gone, || gone.iter().map(|entry| format!("{}\n", entry.reference)).collect())?;
    let verb = if args.dry_run { "Would delete" } else { "Deleted" };
    context.out.print_message(format!("{verb} {}.", text::plural(gone.len(), "snapshot")));
    Ok(Exit::Success)
}
