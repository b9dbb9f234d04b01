//! `polity name …`: gives content names that every node knows, and searches them.

mod describe;
mod list;
mod set;
mod status;

use crate::{content::names, context::Context};
use client::{exit::Exit, failure::Failure};

const AFTER: &str = "\
A name works wherever a CID does, and as the program of 'polity run'. A local
file of the same name takes precedence. OWNER/NAME is another owner's name.
NAME@1.2.0 is one version, and NAME@^1.2 the highest match. Every member of the
network can read all names, and their content.

Examples:
  polity name set weather/2013 data/ --tag raw
  polity name set fit@1.2.0 fit.py
  polity run fit@^1.2 --input weather/2013
  polity get ana/weather/2013/march.csv
  polity name search 'type=dataset size>1G'
  polity name remove weather/2013";

/// `polity name`
#[derive(Debug, clap::Subcommand)]
#[command(after_help = AFTER)]
pub(super) enum Command {
    /// Give a name to content, or change what a name stands for
    Set(set::Args),
    /// List your names, or those of another owner
    List(list::ListArgs),
    /// Find the names of all owners by type, tag, version or metadata
    Search(list::SearchArgs),
    /// Show what a name stands for, its versions, and writes that lost
    Describe(describe::Args),
    /// Delete a name, or one version of it
    Remove {
        /// NAME or NAME@VERSION
        #[arg(value_name = "NAME", required = true)]
        names: Vec<String>,
    },
    /// Show whether other nodes have the same names
    Status(status::Args),
}

pub(super) async fn run(command: Command, context: &Context<'_>) -> Result<Exit, Failure> {
    match command {
        Command::Set(args) => set::run(args, context).await,
        Command::List(args) => list::list(args, context).await,
        Command::Search(args) => list::search(args, context).await,
        Command::Describe(args) => describe::run(args, context).await,
        Command::Remove { names } => names::remove(names, context).await,
        Command::Status(args) => status::run(args, context).await,
    }
}
