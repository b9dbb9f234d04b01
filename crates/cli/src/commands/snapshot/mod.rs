//! `polity snapshot …`: saves directories and databases, and restores them.

mod create;
mod describe;
mod diff;
mod list;
mod options;
mod record;
mod remove;
mod restore;
mod schedule;
mod verify;

use crate::{content::bar::Bar, context::Context, local_node::connect, terminal::out::Out};
use client::{exit::Exit, failure::Failure, text};
use snapshot::{Node, Problem, ProgressCallback};
use std::sync::Arc;

/// Problems of one kind that are printed. The JSON has all.
const SHOWN_PROBLEMS: usize = 20;

const AFTER: &str = "\
Each snapshot is a version of its name: NAME is the latest, NAME@-1 the one
before it, and NAME@2027-01-31 the last of that day in UTC.

Examples:
  polity snapshot create thesis ~/thesis
  polity snapshot create db --stdout-of 'pg_dump shop' --durability 4+2
  polity snapshot diff thesis
  polity snapshot restore thesis@-1 -o old --only '*.tex'
  polity snapshot schedule thesis ~/thesis --at 02:00";

/// `polity snapshot`
#[derive(Debug, clap::Subcommand)]
#[command(after_help = AFTER)]
pub(super) enum Command {
    /// Save files or a stream. Only what has changed takes space
    Create(Box<create::Args>),
    /// List snapshots
    List(list::Args),
    /// Show a snapshot, or the files in it
    Describe(describe::Args),
    /// Show what has changed between two snapshots
    Diff(diff::Args),
    /// Write a snapshot to a directory
    Restore(restore::Args),
    /// Read and check every byte of a snapshot, without writing it
    Verify(verify::Args),
    /// Put the name and root of a snapshot on the ledger
    Record(record::Args),
    /// Delete a snapshot, or all of a name
    #[command(alias = "delete")]
    Remove(remove::RemoveArgs),
    /// Delete old snapshots, except those of some days, weeks and months
    Prune(remove::PruneArgs),
    /// Schedule a daily snapshot
    Schedule(Box<schedule::Args>),
}

pub(super) async fn run(command: Command, context: &Context<'_>) -> Result<Exit, Failure> {
    match command {
        Command::Create(args) => create::run(*args, context).await,
        Command::List(args) => list::run(args, context).await,
        Command::Describe(args) => describe::run(args, context).await,
        Command::Diff(args) => diff::run(args, context).await,
        Command::Restore(args) => restore::run(args, context).await,
        Command::Verify(args) => verify::run(args, context).await,
        Command::Record(args) => record::run(args, context).await,
        Command::Remove(args) => remove::remove(args, context).await,
        Command::Prune(args) => remove::prune(args, context).await,
        Command::Schedule(args) => schedule::run(*args, context).await,
    }
}

fn node(context: &Context<'_>) -> Result<Node, Failure> {
    Ok(Arc::new(connect::node(&context.data()?)?))
}

/// A bar, and what moves it.
fn progress_bar(out: Out) -> (Arc<Bar>, ProgressCallback) {
    let bar = Arc::new(Bar::new(out, None));
    let shown = bar.clone();
    let progress = move |more, all| {
        shown.set_total(all);
        shown.add(more);
    };
    (bar, Arc::new(progress))
}

fn print_problems(heading: &str, problems: &[Problem], out: Out) {
    if problems.is_empty() {
        return;
    }
    let line =
        |it: &Problem| format!("\n  {}: {}", text::escape(&it.path), text::escape(&it.reason));
    let mut lines: String = problems.iter().take(SHOWN_PROBLEMS).map(line).collect();
    if let Some(more @ 1..) = problems.len().checked_sub(SHOWN_PROBLEMS) {
        lines += &format!("\n  and {} more; --json has all", text::format_number(more as u64));
    }
    out.print_lines(&format!("{heading}:{lines}"));
}
