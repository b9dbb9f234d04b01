//! `polity storage`: shows what a node stores, and runs maintenance of its store.

mod location;
mod pins;
mod policy;
mod shard_locations;
mod status;
mod tier;
mod tier_add;

use crate::{content::maintenance, context::Context, diagnosis::losses, local_node::connect};
use api::{
    MaintenanceReport, MaintenanceTask,
    request::{call_if_supported, list::ListLosses},
    tiers::{Tier, TierChange},
};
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
  polity storage where bafy…
  polity storage tier add warm /mnt/big/polity
  polity storage policy weather --warm-after 7d
  polity storage recall weather";

const AFTER_MOVE: &str = "\
Some blocks stay hot: directories and the indexes of files, protected content,
shards, what flows and services use, and content with the policy --hot.

Examples:
  polity storage move weather --to cold";

const AFTER_RECALL: &str = "\
Jobs and 'polity get' recall what they need automatically; this command saves
them the wait. 'polity storage where' says how much it would download.

Examples:
  polity storage recall weather
  polity storage recall weather/2013";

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
        /// Only show how much would be deleted
        #[arg(long)]
        dry_run: bool,
        /// Keep content that was stored within this time: 0s, 2h, 7d. Default: 1d
        #[arg(long, value_name = "TIME", value_parser = time_ms)]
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
    /// Show which tiers hold content, or which nodes if it is protected
    Where(shard_locations::Args),
    /// Keep more than the disk holds: in a directory, a bucket or an archive
    #[command(subcommand)]
    Tier(tier::Command),
    /// Set when content moves to colder tiers
    Policy(policy::Args),
    /// Move content to a colder tier now
    #[command(after_help = AFTER_MOVE)]
    Move {
        /// The name or CID of the content
        #[arg(value_name = "NAME")]
        content: ContentName,
        /// The tier: warm, cold or archive
        #[arg(long, value_name = "TIER", value_parser = tier::parse)]
        to: Tier,
    },
    /// Bring content back from colder tiers
    #[command(after_help = AFTER_RECALL)]
    Recall {
        /// The name or CID of the content
        #[arg(value_name = "NAME")]
        content: ContentName,
    },
}

pub(super) async fn run(command: Command, context: &Context<'_>) -> Result<Exit, Failure> {
    let mut spread = None;
    let task = match command {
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
        Command::Tier(command) => return tier::run(command, context).await,
        Command::Policy(args) => return policy::run(args, context).await,
        Command::Move { content, to } => {
            let content = location::resolve(&content, context).await?;
            return tier::apply(TierChange::Move { content, tier: to }, context).await;
        }
        Command::Recall { content } => {
            let content = location::resolve(&content, context).await?;
            return tier::apply(TierChange::Recall { content }, context).await;
        }
    };
    let node = connect::node(&context.data()?)?;
    let report = maintenance::run_and_print(&node, task, context.out).await?;
    let shortfall = spread.and_then(|(durability, object)| {
        maintenance::durability_shortfall(&report, durability, object)
    });
    shortfall.iter().for_each(|line| context.out.print_advice(line));
    let exit = maintenance::exit(&report);
    if exit == Exit::Unverified {
        match call_if_supported(&node, ListLosses {}).await {
            Ok(found) => {
                for name in losses::names(&found.unwrap_or_default()) {
                    context.out.print_lines(&format!("incomplete: {name}"));
                }
            }
            Err(error) => context.out.print_message(format!("cannot list what is lost: {error}")),
        }
        if matches!(report, MaintenanceReport::Repaired { .. }) {
            context.out.print_advice(losses::WITHOUT_COPY);
        }
    }
    Ok(exit)
}

/// Parses a duration in milliseconds, which may be 0.
fn time_ms(text: &str) -> Result<u64, String> {
    match text {
        "0" | "0s" => Ok(0),
        text => text::parse_duration(text).map(text::as_ms),
    }
}
