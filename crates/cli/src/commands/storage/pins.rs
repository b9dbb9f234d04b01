//! `polity storage pins`: lists pinned content.

use crate::{context::Context, local_node::connect, terminal::out};
use api::{PinInfo, PinMode, StorageApi, USER_LABEL, path};
use client::{exit::Exit, failure::Failure, text};

/// The width of a label.
const LABEL: usize = 24;

/// `polity storage pins`
#[derive(Debug, clap::Args)]
pub(in crate::commands) struct Args {
    /// List only pins with this label: user, job/ID, shard/CID
    #[arg(long, value_name = "LABEL")]
    label: Option<String>,
    /// List at most N pins
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    limit: usize,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let mut pins: Vec<PinInfo> = Vec::new();
    while pins.len() < args.limit {
        let after = pins.last().map(|pin| (pin.label.clone(), pin.root));
        let more = node.pins(args.label.clone(), after).await?;
        let is_last = more.len() < path::PINS;
        pins.extend(more);
        if is_last {
            break;
        }
    }
    pins.truncate(args.limit);
    // Pins of users come before those that the node set for jobs and other nodes.
    pins.sort_by_key(|pin| pin.label != USER_LABEL);
    context.out.data(&pins, || table(&pins))?;
    Ok(Exit::Success)
}

fn table(pins: &[PinInfo]) -> String {
    let row = |pin: &PinInfo| {
        let mode = match pin.mode {
            PinMode::Recursive => "all",
            PinMode::Direct => "block",
        };
        vec![
            pin.root.to_string(),
            text::truncate_middle(&pin.label, LABEL),
            mode.to_string(),
            text::format_time(pin.since),
            pin.name.clone().unwrap_or_default(),
        ]
    };
    let rows: Vec<_> = pins.iter().map(row).collect();
    out::list(&["ROOT", "LABEL", "KEEPS", "SINCE", "NAME"], &rows)
}
