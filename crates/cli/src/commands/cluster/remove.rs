//! `polity cluster remove`: removes a machine from the cluster.

use super::MEMBERS;
use crate::{context::Context, local_node::connect, lookup::device_names::DeviceNames};
use api::{ClusterApi, ClusterChange};
use client::{exit::Exit, failure::Failure, text};

const AFTER: &str = "\
The machine keeps its directory, but cannot join again as it is. To add it
again, run 'polity cluster add KEY'. Then stop the machine, move only its
subdirectory 'cluster' away, and give the new line to 'polity up --join -'.
To keep out a machine that has not joined yet, give its full key.
For a machine that is lost or stolen, use 'polity node remove'.

Examples:
  polity cluster remove 7hTqK2Lm";

/// `polity cluster remove`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// The machine: its name, its key, or either end of the key
    #[arg(value_name = "NODE")]
    node: String,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let api = connect::node(&context.data()?)?;
    let cluster = api.cluster().await?;
    let known = cluster.members.iter().map(|member| member.node).chain(cluster.removed.clone());
    let found = DeviceNames::fetch(&api).await?.find_among(&args.node, &MEMBERS, known);
    let node = found.or_else(|failure| args.node.parse().map_err(|_| failure))?;
    if cluster.members.len() == 1 && cluster.members[0].node == node {
        return Err(Failure::usage("this is your last machine, which cannot be removed"));
    }
    api.manage(ClusterChange::Remove { node }).await?;
    context.out.print_message(format!("{} is removed.", text::short_id(node)));
    Ok(Exit::Success)
}
