//! `polity cluster transfer`: makes another member the leader.

use super::{super::Context, member};
use crate::connect;
use api::{ClusterApi, ClusterChange};
use client::{exit::Exit, failure::Failure, text};

const AFTER: &str = "\
Examples:
  polity cluster transfer                to the machine with the latest data
  polity cluster transfer 7hTqK2Lm       to this machine";

/// `polity cluster transfer`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// The machine that shall lead, given by the key of its node, or the beginning or end of it
    #[arg(value_name = "NODE")]
    node: Option<String>,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let api = connect::node(&context.data()?)?;
    let cluster = api.cluster().await?;
    let to = args.node.map(|wanted| member(&cluster, &wanted)).transpose()?;
    api.manage(ClusterChange::HandOver { to }).await?;
    // This machine may not know the new leader yet, even if it is the one.
    let leader = to.or(api.cluster().await?.leader);
    let leads = leader.map_or("A different machine".to_string(), text::short_id);
    context.out.print_message(format!("{leads} leads now."));
    Ok(Exit::Success)
}
