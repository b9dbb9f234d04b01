//! `polity pin` and `polity unpin`: keeps content in a node's store, or stops keeping it.

use crate::{
    content::{maintenance, sources::IpfsSources},
    context::Context,
    local_node::connect,
};
use api::{MaintenanceTask, PinMode, StorageApi, USER_LABEL};
use client::{
    content::{content_path::FoundContent, prefetch::Prefetcher, send},
    exit::Exit,
    failure::Failure,
    names::ContentName,
};
use std::sync::Arc;

const AFTER: &str = "\
A pin tells your node to keep content. The node first fetches what is missing
from other nodes. The pin stays until 'polity unpin'. List all pins with 'polity
storage pins'. 'polity storage gc' deletes content without a pin.

Examples:
  polity pin bafy… --pin-name first
  polity pin bafy…/data
  polity pin bafy… --from /ip4/192.0.2.7/tcp/4001/p2p/12D3Koo…";

/// `polity pin`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct PinArgs {
    /// A CID or a name, or a path below it: CID/data/a.csv
    #[arg(value_name = "CID[/PATH]")]
    place: ContentName,
    /// A name that only 'polity storage pins' shows. 'polity name set' gives one that all commands
    /// accept
    #[arg(long = "pin-name", alias = "name", value_name = "NAME")]
    name: Option<String>,
    /// Keep only this block, without the content below it
    #[arg(long)]
    direct: bool,
    #[command(flatten)]
    from: IpfsSources,
}

const AFTER_UNPIN: &str = "\
The content stays until the next 'polity storage gc'.

Examples:
  polity unpin bafy…";

/// `polity unpin`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_UNPIN)]
pub(super) struct UnpinArgs {
    /// A CID or a name, or a path below it: CID/data/a.csv
    #[arg(value_name = "CID[/PATH]")]
    place: ContentName,
}

pub(super) async fn pin(args: PinArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = Arc::new(connect::node(&context.data()?)?);
    let located = args.place.locate(&*node).await?;
    args.from.begin(&*node, &located.place.root).await?;
    let found = located.place.resolve(&mut Prefetcher::new(node.clone())).await?;
    let FoundContent { link, content } = found;
    if let Some(block) = link.inline() {
        // The node can only keep what it has as a block.
        send::send_missing(node.clone(), move |take| take(block)).await?;
    }
    let root = content.cid;
    let mode = if args.direct { PinMode::Direct } else { PinMode::Recursive };
    let pin = MaintenanceTask::Pin { root, mode, name: args.name, from: args.from.peers };
    maintenance::run_and_print(&*node, pin, context.out).await?;
    Ok(Exit::Success)
}

pub(super) async fn unpin(args: UnpinArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = Arc::new(connect::node(&context.data()?)?);
    let located = args.place.locate(&*node).await?;
    let root = located.place.cid(&mut Prefetcher::new(node.clone())).await?;
    node.unpin(USER_LABEL.into(), root).await?;
    context.out.data(&root, || root.to_string())?;
    Ok(Exit::Success)
}
