//! `polity snapshot record`, and how other commands show records.

use super::{node, options::NodeOption};
use crate::{context::Context, terminal::out::Out};
use api::EntryInfo;
use client::{exit::Exit, failure::Failure, text};
use serde_json::{Value, json};
use snapshot::{Node, record};

const AFTER: &str = "\
The ledger gets the snapshot's name and root, and your cluster its details: both
or neither. 'polity snapshot create --record' does the same for a new snapshot.

Examples:
  polity snapshot record thesis
  polity snapshot record thesis@2027-01-31";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// NAME, NAME@-1 or NAME@TIME
    #[arg(value_name = "SNAPSHOT")]
    name: String,
    #[command(flatten)]
    from: NodeOption,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = node(context)?;
    let entry = args.from.find(&node, &args.name, context).await?;
    if !record::is_own(&entry) {
        return Err(Failure::usage(format!("only its owner can record {}", entry.reference)));
    }
    let key = add(&node, &entry, context.out).await?;
    context.out.data(&json!({ "snapshot": entry, "record": key }), || key.clone())?;
    Ok(Exit::Success)
}

/// Records a snapshot, and says how to prove that.
pub(super) async fn add(node: &Node, entry: &EntryInfo, out: Out) -> Result<String, Failure> {
    let key = record::add(node, entry).await?;
    out.print_advice(format!(
        "It is recorded on the ledger. Prove that with: polity proof key {} -o FILE",
        text::shell_quote(&key)
    ));
    Ok(key)
}

/// The key that records each snapshot. A caller who may not read keys still sees the snapshots.
pub(super) async fn keys_of(node: &Node, entries: &[EntryInfo], out: Out) -> Vec<Option<String>> {
    record::keys_of(node, entries).await.unwrap_or_else(|failure| {
        out.print_message(format!("Note: records are not shown: {}.", failure.message));
        vec![None; entries.len()]
    })
}

pub(super) fn add_to_json(object: &mut Value, key: Option<&str>) {
    if let Some(key) = key {
        object["record"] = key.into();
    }
}
