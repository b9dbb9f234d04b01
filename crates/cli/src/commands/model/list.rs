//! `polity model list`

use crate::{context::Context, local_node::connect, terminal::out};
use api::{EntryInfo, request::list::SearchNames};
use client::{exit::Exit, failure::Failure, names, text};

const MAX_MODELS: usize = 10_000;
/// Another owner's long text must not widen the whole table.
const MAX_CELL_CHARS: usize = 24;

pub(super) async fn run(context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let search = SearchNames { query: "type=model".into(), ..SearchNames::default() };
    let entries = names::search_all(&node, search, MAX_MODELS).await?;
    let rows: Vec<_> = entries.iter().map(row).collect();
    let table = || out::list(&["MODEL", "PURPOSE", "PRECISION", "SIZE", "LICENCE"], &rows);
    context.out.data(&entries, || if rows.is_empty() { String::new() } else { table() })?;
    let note = match rows.len() {
        0 => "There are no models. Add one with: polity model add NAME@VERSION SOURCE",
        MAX_MODELS => "There may be more. Find them with: polity name search type=model owner=NAME",
        _ => return Ok(Exit::Success),
    };
    context.out.print_message(context.advice(note));
    Ok(Exit::Success)
}

fn row(EntryInfo { reference, metadata, .. }: &EntryInfo) -> Vec<String> {
    let field = |name: &str| {
        text::truncate(metadata.get(name).and_then(|it| it.as_str()).unwrap_or("-"), MAX_CELL_CHARS)
    };
    let size =
        metadata.get("size").and_then(|it| it.as_u64()).map_or("-".into(), text::format_size);
    vec![reference.clone(), field("purpose"), field("precision"), size, field("licence")]
}
