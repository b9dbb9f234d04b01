//! `polity key …`: shows the keys of the owner and the node, and replaces the owner's.

mod authority;
mod recovery;
mod rotate;
mod schedule;
mod show;
mod signer;

use crate::context::Context;
use client::{exit::Exit, failure::Failure};

const AFTER: &str = "\
Examples:
  polity key show
  polity key show --name 'Lab A' --listen 4870
  polity key recovery                  once: prints a line to keep offline
  polity key rotate --recovery -       when owner.key is lost or stolen";

/// `polity key`
#[derive(Debug, clap::Subcommand)]
#[command(after_help = AFTER)]
pub(super) enum Command {
    /// Print your keys, and your line for founding a network
    Show(show::Args),
    /// Create a line that can replace a lost or stolen owner.key
    Recovery(recovery::Args),
    /// Replace owner.key with a new key
    Rotate(rotate::Args),
    /// Show or end the schedule on which owner.key is replaced
    Schedule(schedule::Args),
    /// Print the certificate that clients of your API trust
    #[command(after_help = authority::AFTER)]
    Authority,
    /// Let the key of a program sign transactions for you
    #[command(alias = "vouch")]
    Signer(signer::Args),
}

pub(super) async fn run(command: Command, context: &Context<'_>) -> Result<Exit, Failure> {
    match command {
        Command::Show(args) => show::run(args, context).await,
        Command::Recovery(args) => recovery::run(args, context).await,
        Command::Rotate(args) => rotate::run(args, context).await,
        Command::Schedule(args) => schedule::run(args, context).await,
        Command::Authority => authority::run(context),
        Command::Signer(args) => signer::run(args, context).await,
    }
}
