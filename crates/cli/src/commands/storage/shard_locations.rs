//! `polity storage where`: shows which nodes hold the shards of an object, or else its tiers.

use super::location;
use crate::{context::Context, local_node::connect, terminal::out};
use api::{HolderInfo, ProtectedObjectInfo, StorageApi};
use client::{exit::Exit, failure::Failure, names::ContentName, text};

/// `polity storage where`
#[derive(Debug, clap::Args)]
pub(in crate::commands) struct Args {
    /// The CID or name of the content
    #[arg(value_name = "CID")]
    object: ContentName,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let found = match find(&args, context).await {
        Err(failure) if failure.exit == Exit::Usage => {
            return location::show(&args.object, failure, context).await;
        }
        found => found?,
    };
    context.out.data(&found, || found.iter().map(object_text).collect::<Vec<_>>().join("\n"))?;
    let is_lost = found.iter().all(|one| one.tolerance.is_none());
    Ok(if is_lost { Exit::Unverified } else { Exit::Success })
}

async fn find(args: &Args, context: &Context<'_>) -> Result<Vec<ProtectedObjectInfo>, Failure> {
    let node = connect::node(&context.data()?)?;
    let object = args.object.locate(&node).await?.place;
    if !object.path.is_empty() {
        return Err(Failure::usage(
            "name the CID without a path, because content is protected as a whole",
        )
        .next(format!("polity storage where {}", object.root)));
    }
    Ok(node.locate(object.root.cid().map_err(|error| Failure::usage(error.to_string()))?).await?)
}

fn object_text(one: &ProtectedObjectInfo) -> String {
    let fields = out::fields(&[
        ("object", one.object.to_string()),
        ("protection", format!("{}, by …{}", one.durability, text::short_id(one.maker))),
        (
            "size",
            format!(
                "{} in {}",
                text::format_size(one.bytes),
                text::plural(one.blocks as usize, "block")
            ),
        ),
    ]);
    let rows: Vec<_> = one.holders.iter().map(row).collect();
    let table = out::table(&["NODE", "OWNER", "SLOTS", "SHARDS", "SIZE", "STATE"], &rows);
    let state = match &one.tolerance {
        Some(tolerance) => format!("readable; {tolerance}"),
        None => format!(
            "not readable: too many pieces are missing in {}",
            text::plural(one.unreadable as usize, "part")
        ),
    };
    format!("{fields}\n{table}\n{state}\n")
}

fn row(holder: &HolderInfo) -> Vec<String> {
    let slots: Vec<_> = holder.slots.iter().map(ToString::to_string).collect();
    let state = match &holder.unreachable {
        Some(why) => format!("not connected: {why}"),
        None if holder.absent > 0 => format!("{} missing", text::format_number(holder.absent)),
        None if holder.present == holder.shards => "complete".to_string(),
        None => format!("{} present", text::format_number(holder.present)),
    };
    vec![
        text::short_id(holder.node),
        text::truncate(&holder.owner_name, 20),
        slots.join(","),
        text::format_number(holder.shards),
        text::format_size(holder.bytes),
        state,
    ]
}
