//! `polity job …`: manages the jobs of the user's node.

mod cancel;
mod close;
mod describe;
mod explain;
mod forget;
mod get;
pub(super) mod list;
mod logs;
mod pause;

use super::{Context, fleet::rollback};
use client::{exit::Exit, failure::Failure};

const AFTER: &str = "\
You can name a job by its id, by the beginning or end of its id, or as 'last'.

Examples:
  polity job list
  polity job explain                     why the last job waits
  polity job logs last 17.csv --stderr   the errors that one task printed
  polity job get 4fzxk2ua -o out/        results and receipt of another job";

/// `polity job`
#[derive(Debug, clap::Subcommand)]
#[command(after_help = AFTER)]
pub(super) enum Command {
    /// List jobs, the latest first
    List,
    /// Show the state of a job, with its times, nodes and tasks
    Describe(describe::Args),
    /// Explain why a job or task waits, runs or failed, and what helps
    Explain(explain::Args),
    /// Print the output of tasks
    Logs(logs::Args),
    /// Wait for a job, and fetch its results and receipt
    #[command(alias = "follow")]
    Get(get::Args),
    /// Start no new tasks of a job until it is resumed
    Pause(pause::PauseArgs),
    /// Continue a paused job
    Resume(pause::ResumeArgs),
    /// Let a standing order take no more tasks
    Close(close::Args),
    /// Cancel a job
    Cancel(cancel::Args),
    /// Delete the files of a finished private job from your nodes
    Forget(forget::Args),
    /// Undo a command on the devices that have completed it
    Rollback(rollback::RollbackArgs),
}

pub(super) async fn run(command: Command, context: &Context<'_>) -> Result<Exit, Failure> {
    match command {
        Command::List => list::run(context).await,
        Command::Describe(args) => describe::run(args, context).await,
        Command::Explain(args) => explain::run(args, context).await,
        Command::Logs(args) => logs::run(args, context).await,
        Command::Get(args) => get::run(args, context).await,
        Command::Pause(args) => pause::pause(args, context).await,
        Command::Resume(args) => pause::resume(args, context).await,
        Command::Forget(args) => forget::run(args, context).await,
        Command::Close(args) => close::run(args, context).await,
        Command::Rollback(args) => rollback::run(args, context).await,
        Command::Cancel(args) => cancel::run(args, context).await,
    }
}
