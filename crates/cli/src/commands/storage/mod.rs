//! `polity storage`: shows what a node stores, and runs maintenance of its store.

mod pins;
mod shard_locations;
mod status;

use super::Context;
use crate::{connect, content::maintenance};
use api::MaintenanceTask;
use client::{
    content::prefetch::Prefetcher, exit::Exit, failure::Failure, names::ContentName, text,
};
use protocol::Durability;
use std::sync::Arc;

const AFTER: &str = "\
Examples:
  polity storage status
  polity storage pins --label user
  polity storage gc --dry-run --grace 0s
  polity storage verify
  polity storage protect bafy… 4+2     survives the loss of any 2 of 6 nodes
  polity storage where bafy…";

/// `polity storage …`
#[derive(Debug, clap::Subcommand)]
#[command(after_help = AFTER)]
pub(super) enum Command {
    /// Show how much your node stores, and whether it is intact
    Status,
    /// List pinned content
    Pins(pins::Args),
    /// Read and check everything that is stored
    #[command(alias = "scrub")]
    Verify,
    /// Delete content without a pin
    Gc {
        /// Only say how much would be deleted
        #[arg(long)]
        dry_run: bool,
        /// Keep content that was stored within this time: 0s, 2h, 7d. Default: 1d
        #[arg(long, value_name = "TIME", value_parser = grace)]
        grace: Option<u64>,
    },
    /// Fetch damaged content again from other nodes
    Repair,
    /// Store content on other nodes too, so that it survives lost nodes
    Protect {
        /// The CID or name of the content
        #[arg(value_name = "CID")]
        object: ContentName,
        /// How to spread it: 4+2 makes 6 pieces, any 4 of which are enough; x3 makes three copies
        #[arg(value_name = "DURABILITY", default_value = "4+2")]
        durability: Durability,
    },
    /// Show which nodes hold the pieces of protected content
    Where(shard_locations::Args),
}

pub(super) async fn run(command: Command, context: &Context<'_>) -> Result<Exit, Failure> {
    let mut spread = None;
    let chore = match command {
        Command::Status => return status::run(context).await,
        Command::Pins(args) => return pins::run(args, context).await,
        Command::Verify => MaintenanceTask::Verify,
        Command::Gc { dry_run, grace } => MaintenanceTask::Collect { dry_run, grace_ms: grace },
        Command::Repair => MaintenanceTask::Repair,
        Command::Protect { object, durability } => {
            let node = Arc::new(connect::node(&context.data()?)?);
            let root =
                object.locate(&*node).await?.files()?.place.cid(&mut Prefetcher::new(node)).await?;
            spread = Some((durability, root));
            MaintenanceTask::Protect { root, durability }
        }
        Command::Where(args) => return shard_locations::run(args, context).await,
    };
    let node = connect::node(&context.data()?)?;
    let report = maintenance::run_and_print(&node, chore, context.out).await?;
    let shortfall = spread.and_then(|(durability, object)| {
        maintenance::durability_shortfall(&report, durability, object)
    });
    shortfall.iter().for_each(|line| context.out.print_message(line));
    Ok(maintenance::exit(&report))
}

/// Parses a duration in milliseconds, which may be 0.
fn grace(text: &str) -> Result<u64, String> {
    match text {
        "0" | "0s" => Ok(0),
        text => text::parse_duration(text).map(text::as_ms),
    }
}
