//! `polity snapshot create`

use super::{node, options::PlanOptions, print_problems, progress_bar};
use crate::{
    context::Context,
    terminal::{interruption::Interruption, out::Out},
};
use client::{exit::Exit, failure::Failure, text};
use serde_json::json;
use snapshot::{Created, Node, SnapshotPlan, Summary};
use tokio::signal::unix::{SignalKind, signal};

const USAGE: &str = "polity snapshot create [OPTIONS] <NAME> <PATH...|--stdout-of|--stdin>";

const AFTER: &str = "\
A snapshot has the content, modes, times, owners, links, extended attributes and
holes of files. Every member of your network can read one that is not encrypted.
After an interruption the same command stores only what is still missing.

The exit code is 123 if some files cannot be read, too few nodes are available
for --durability, or --record fails; the snapshot is still saved. A pipe cannot
tell that its writer has failed, so prefer --stdout-of to --stdin.

Examples:
  polity snapshot create thesis ~/thesis --exclude '*.aux'
  polity snapshot create etc /etc --recipient age1… --durability 4+2
  polity snapshot create db --stdout-of 'pg_dump shop'
  pg_dump shop | polity snapshot create db --stdin
  polity snapshot create app /srv/app --before 'systemctl stop app' \\
    --after 'systemctl start app'";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER, override_usage = USAGE, group = clap::ArgGroup::new("source").required(true))]
pub(in crate::commands) struct Args {
    /// The name of this snapshot and of the later ones
    #[arg(value_name = "NAME")]
    name: String,
    /// Save the data on stdin
    #[arg(long, group = "source")]
    stdin: bool,
    #[command(flatten)]
    plan: PlanOptions,
    /// Reuse nothing from the last snapshot: to change the passphrase, or to stop encrypting
    #[arg(long)]
    fresh: bool,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let plan = SnapshotPlan { fresh: args.fresh, ..args.plan.into_plan(args.name)? };
    let out = context.out;
    plan.check()?;
    let node = node(context)?;
    let data = context.data()?;
    let (bar, progress) = progress_bar(out);
    let mut interruption = Interruption::listen()?;
    // A terminal that closes must not leave a program paused.
    let _hangups = plan
        .after
        .as_ref()
        .map(|_| signal(SignalKind::hangup()))
        .transpose()
        .map_err(Failure::internal)?;
    // Dropping the future runs the command of --after.
    let created = tokio::select! {
        biased;
        () = interruption.wait() => Err(Failure::new(Exit::Interrupted, "interrupted, and no snapshot was made")),
        created = snapshot::create(&node, &data, &plan, progress) => created,
    };
    let time = bar.close();
    let Created { entry, unchanged, left_out, notes, after_failure } = created?;
    let summary = Summary::of(&entry);
    print_problems("Note", &notes, out);
    print_problems("Not in the snapshot", &left_out, out);
    let unchanged_text =
        (unchanged > 0).then(|| format!(" ({} unchanged)", text::format_number(unchanged)));
    out.print_message(format!(
        "{}{}, {} in {}; {} added to the store",
        text::plural(summary.files as usize, "file"),
        unchanged_text.unwrap_or_default(),
        text::format_size(summary.size),
        text::format_duration(time),
        text::format_size(summary.added),
    ));
    print_protection(&node, &summary, out).await?;
    let (mut record, mut record_failure) = (None, None);
    if plan.record {
        let added = tokio::select! {
            biased;
            () = interruption.wait() => Err(Failure::new(Exit::Interrupted, "interrupted; the snapshot is saved, but may not be recorded")),
            added = super::record::add(&node, &entry, out) => added,
        };
        (record, record_failure) = (added.as_ref().ok().cloned(), added.err());
    }
    let mut whole =
        json!({ "snapshot": entry, "unchanged": unchanged, "left_out": left_out, "notes": notes });
    super::record::add_to_json(&mut whole, record.as_deref());
    out.data(&whole, || entry.reference.clone())?;
    let is_whole = left_out.is_empty() && summary.shortfall().is_none();
    after_failure
        .or(record_failure)
        .map_or(Ok(if is_whole { Exit::Success } else { Exit::Unverified }), Err)
}

/// Says what the snapshot survives, and who can read it.
async fn print_protection(node: &Node, summary: &Summary, out: Out) -> Result<(), Failure> {
    out.print_message(match (summary.shortfall(), summary.survives) {
        (Some(shortfall), _) => format!("It is saved, but {shortfall}."),
        (None, Some(nodes)) => {
            format!("It survives the loss of any {}.", text::plural(nodes as usize, "node"))
        }
        (None, None) => {
            "Only your node has it. To survive the loss of its disk, add --durability.".into()
        }
    });
    let nodes =
        if summary.encrypted { Vec::new() } else { client::nodes::admitted(node.as_ref()).await? };
    if nodes.windows(2).any(|pair| pair[0].owner != pair[1].owner) {
        out.print_message(
            "The other owners can read it. To prevent that, add --recipient or --passphrase-file.",
        );
    }
    Ok(())
}
