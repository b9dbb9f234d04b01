//! `polity snapshot create`

use super::{super::Context, node, options::PlanOptions, print_problems, progress_bar};
use crate::out::Out;
use api::MaintenanceReport;
use client::{exit::Exit, failure::Failure, text};
use protocol::Durability;
use serde_json::json;
use snapshot::{Created, Node, Plan, Summary};
use tokio::signal::unix::{SignalKind, signal};

const AFTER: &str = "\
A snapshot has the content, modes, times, owners, links, extended attributes and
holes of files. Every member of your network can read one that is not encrypted.
After an interruption the same command stores only what is still missing.

If some files cannot be read, the snapshot has the others, and the exit code is
123. A pipe cannot tell that its writer has failed, so prefer --stdout-of to
--stdin.

Examples:
  polity snapshot create thesis ~/thesis --exclude '*.aux'
  polity snapshot create etc /etc --recipient age1… --durability 4+2
  polity snapshot create db --stdout-of 'pg_dump shop'
  pg_dump shop | polity snapshot create db --stdin
  polity snapshot create app /srv/app --before 'systemctl stop app' \\
    --after 'systemctl start app'";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER, group = clap::ArgGroup::new("source").required(true))]
pub(in crate::commands) struct Args {
    /// The name of this snapshot and of the later ones
    #[arg(value_name = "NAME")]
    name: String,
    /// Save the data on stdin
    #[arg(long, group = "source")]
    stdin: bool,
    #[command(flatten)]
    plan: PlanOptions,
    /// Use nothing of the last snapshot: to change the passphrase, or to stop encrypting
    #[arg(long)]
    fresh: bool,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let (plan, out) = (Plan { fresh: args.fresh, ..args.plan.into_plan(args.name) }, context.out);
    plan.check()?;
    let (node, data, (bar, progress)) = (node(context)?, context.data()?, progress_bar(out));
    // Dropping the future runs the command of --after.
    let created = tokio::select! {
        biased;
        stopped = stop_signal() => stopped.and(Err(Failure::new(Exit::Interrupted, "interrupted, and no snapshot was made"))),
        created = snapshot::create(&node, &data, &plan, progress) => created,
    };
    let time = bar.close();
    let Created { entry, unchanged, left_out, notes, weakest, after_failure } = created?;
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
    print_protection(&node, &summary, weakest.zip(plan.durability), out).await?;
    let whole =
        json!({ "snapshot": entry, "unchanged": unchanged, "left_out": left_out, "notes": notes });
    out.data(&whole, || entry.reference.clone())?;
    after_failure
        .map_or(Ok(if left_out.is_empty() { Exit::Success } else { Exit::Unverified }), Err)
}

async fn stop_signal() -> Result<(), Failure> {
    let listen = |kind| signal(kind).map_err(Failure::internal);
    let (mut interrupt, mut terminate) =
        (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?);
    tokio::select! {
        _ = interrupt.recv() => Ok(()),
        _ = terminate.recv() => Ok(()),
    }
}

/// Says what the snapshot survives, and who can read it.
async fn print_protection(
    node: &Node,
    summary: &Summary,
    spread: Option<(MaintenanceReport, Durability)>,
    out: Out,
) -> Result<(), Failure> {
    match spread {
        Some((MaintenanceReport::Protected { tolerance, .. }, durability)) => {
            let survives = format!(
                "It survives the loss of any {}",
                text::plural(tolerance.nodes.into(), "node")
            );
            out.print_message(match usize::from(tolerance.nodes) < durability.parity() {
                true => format!("{survives}, which is less than {durability} allows: too few nodes are connected."),
                false => format!("{survives}."),
            });
        }
        _ => out.print_message(
            "Only your node has it. To survive the loss of its disk, add --durability.",
        ),
    }
    let nodes = if summary.encrypted { Vec::new() } else { node.nodes().await? };
    if nodes.windows(2).any(|pair| pair[0].owner != pair[1].owner) {
        out.print_message(
            "The other owners can read it. To prevent that, add --recipient or --passphrase-file.",
        );
    }
    Ok(())
}
