//! `polity snapshot remove` and `polity snapshot prune`

use super::{node, options::NodeOption};
use crate::{content::names, context::Context};
use api::EntryInfo;
use client::{exit::Exit, failure::Failure, text};
use snapshot::{
    Machine,
    retention::{self, Policy},
};

const AFTER_REMOVE: &str = "\
'polity storage gc' frees the space that no other snapshot needs, on each node.

Examples:
  polity snapshot remove thesis@2027-01-31T02:00:00Z
  polity snapshot remove thesis --all
  polity snapshot remove etc --all --node 7Hq2xKpw";

const AFTER_PRUNE: &str = "\
The command keeps the last snapshot of each of the latest days, weeks and months
that have any. The latest snapshot always stays, and so do those that were
created with --tag keep. It prunes only what this machine took, and each set of
paths separately.

Examples:
  polity snapshot prune thesis --dry-run
  polity snapshot prune thesis --keep 3,14d     the latest three, and 14 days
  polity snapshot prune etc --node 7Hq2xKpw     those of another machine";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_REMOVE)]
pub(in crate::commands) struct RemoveArgs {
    /// NAME@TIME, NAME@latest or NAME@-1
    #[arg(value_name = "SNAPSHOT")]
    name: String,
    /// Delete every snapshot of the name: those of all machines, unless you add --node
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    from: NodeOption,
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
    /// Let snapshots of different paths replace each other, as after moving a directory
    #[arg(long)]
    any_path: bool,
    #[command(flatten)]
    from: NodeOption,
}

pub(super) async fn remove(args: RemoveArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = node(context)?;
    let entry = if args.all {
        snapshot::find(&node, &args.name).await?
    } else {
        args.from.find(&node, &args.name, context).await?
    };
    let mut history = snapshot::history(&node, &entry).await?;
    if let wanted @ Some(_) = args.from.node.as_deref() {
        (history, _) =
            snapshot::split_by_machine(history, &Machine::of(&context.data()?)?, wanted)?;
    }
    let gone = match (args.name.contains('@'), args.all) {
        (true, true) => return Err(Failure::usage("--all needs a name without @")),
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
    let exit = names::remove(gone.iter().map(EntryInfo::full_name).collect(), context).await?;
    for entry in &gone {
        snapshot::record::remove(&node, entry).await?;
    }
    Ok(exit)
}

pub(super) async fn prune(args: PruneArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = node(context)?;
    let entry = snapshot::find(&node, &args.name).await?;
    let history = snapshot::history(&node, &entry).await?;
    let machine = Machine::of(&context.data()?)?;
    let (own, others) = snapshot::split_by_machine(history, &machine, args.from.node.as_deref())?;
    let groups = if args.any_path { vec![own] } else { retention::group_by_source(own) };
    let group_count = groups.len();
    let mut gone = Vec::new();
    for group in groups {
        gone.extend(retention::prune(&node, group, args.keep, args.dry_run).await?);
    }
    gone.sort_by(|one, other| one.version.cmp(&other.version));
    context
        .out
        .data(&gone, || gone.iter().map(|entry| format!("{}\n", entry.reference)).collect())?;
    let verb = if args.dry_run { "Would delete" } else { "Deleted" };
    context.out.print_message(format!("{verb} {}.", text::plural(gone.len(), "snapshot")));
    if group_count > 1 {
        context.out.print_message(format!(
            "The {group_count} sets of paths are pruned separately. To count them together, add --any-path."
        ));
    }
    if !others.is_empty() {
        context.out.print_message(format!(
            "Skipped {} of other nodes; choose with --node: {}.",
            text::plural(others.len(), "snapshot"),
            snapshot::machine_labels(&others)
        ));
    }
    Ok(Exit::Success)
}
