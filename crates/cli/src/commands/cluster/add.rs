//! `polity cluster add`: prints the line that lets another machine join the cluster.

use crate::{context::Context, local_node::connect, membership::invitation};
use api::{ClusterApi, ClusterChange};
use client::{exit::Exit, failure::Failure, text};
use identity::PublicKey;
use protocol::InvitationKind;
use std::time::Duration;

const AFTER: &str = "\
Keep the line secret: anybody who has it can join once, until it expires.

Examples:
  polity cluster add --for 1h | ssh box polity up --join -
  polity cluster add z6MkiTBz1ymuepAQ4HEHYSF1H8quG5GLVVQR3djdX3mDooWp";

/// `polity cluster add`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// The key of a machine that you removed, so that it can join again
    #[arg(value_name = "KEY")]
    node: Option<PublicKey>,
    /// How long the line stays valid: 1h, 7d
    #[arg(long = "for", alias = "lifetime", value_name = "T", default_value = "1d", value_parser = text::parse_duration)]
    lifetime: Duration,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    if let Some(key) = args.node {
        node.manage(ClusterChange::LetIn { node: key }).await?;
    }
    invitation::create(InvitationKind::Machine, args.lifetime, &node, context).await?;
    Ok(Exit::Success)
}
