//! `polity snapshot list`

use super::{node, record};
use crate::{context::Context, terminal::out};
use api::{EntryInfo, request::list::SearchNames};
use client::{exit::Exit, failure::Failure, names, text};
use snapshot::Summary;

#[derive(Debug, clap::Args)]
pub(in crate::commands) struct Args {
    /// Only snapshots whose names have this prefix. OWNER/ lists those of another owner
    #[arg(value_name = "PREFIX")]
    prefix: Option<String>,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let under = Some(args.prefix.unwrap_or_default());
    let search = SearchNames { query: "type=snapshot".into(), under, ..SearchNames::default() };
    let node = node(context)?;
    let entries = names::search_all(&*node, search, usize::MAX).await?;
    if entries.is_empty() {
        context
            .out
            .print_advice("There is no snapshot. Take one with: polity snapshot create NAME PATH");
    }
    let keys = record::keys_of(&node, &entries, context.out).await;
    let (mut rows, mut whole) = (Vec::new(), Vec::new());
    for (entry, key) in entries.iter().zip(keys) {
        let mut object = serde_json::json!(entry);
        record::add_to_json(&mut object, key.as_deref());
        whole.push(object);
        rows.push(row(entry, key.is_some()));
    }
    let table = || out::list(&["SNAPSHOT", "FILES", "SIZE", "ADDED", "NODE", ""], &rows);
    context.out.data(&whole, || if rows.is_empty() { String::new() } else { table() })?;
    Ok(Exit::Success)
}

fn row(entry: &EntryInfo, is_recorded: bool) -> Vec<String> {
    let summary = Summary::of(entry);
    let missed = if summary.shortfall().is_some() { " not reached" } else { "" };
    let Summary { size, files, added, encrypted, durability, left_out, .. } = summary;
    let flags = [
        durability.map(|durability| durability + missed),
        encrypted.then(|| "encrypted".into()),
        is_recorded.then(|| "recorded".into()),
        (left_out > 0).then(|| format!("{left_out} left out")),
    ];
    let remarks: Vec<_> = flags.into_iter().flatten().chain(entry.tags.iter().cloned()).collect();
    let if_known = |text| if entry.cid.is_some() { text } else { String::new() };
    let files = if_known(text::format_number(files));
    let added = if_known(text::format_size(added));
    vec![
        entry.reference.clone(),
        files,
        text::format_size(size),
        added,
        snapshot::machine_label(entry),
        remarks.join(", "),
    ]
}
