//! `polity ls`: lists a directory of stored content.

use crate::{context::Context, local_node::connect, terminal::out};
use client::{
    content::{
        content_path::FoundContent,
        list::{self, ContentKind, ListedEntry, content_bytes},
        prefetch::Prefetcher,
    },
    exit::Exit,
    failure::Failure,
    names::ContentName,
    text,
};
use std::sync::Arc;

const AFTER: &str = "\
Examples:
  polity ls bafy…
  polity ls bafy…/data --quiet         only names";

/// `polity ls`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct Args {
    /// A directory: its CID or name, or a path below one
    #[arg(value_name = "CID[/PATH]")]
    place: ContentName,
    /// Print only names, one per line
    #[arg(short, long)]
    quiet: bool,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = Arc::new(connect::node(&context.data()?)?);
    let located = args.place.locate(&*node).await?.files()?;
    let mut prefetcher = Prefetcher::new(node);
    let FoundContent { link, content: found } = located.place.resolve(&mut prefetcher).await?;
    let kind = ContentKind::of(found.node.as_ref());
    let mut refused = Vec::new();
    let entries = match kind {
        ContentKind::Directory => {
            let (entries, others) = list::entries(&mut prefetcher, found.cid).await?;
            refused = others;
            list::with_types(&mut prefetcher, entries).await?
        }
        // Like `ls`, lists anything but a directory as a single entry.
        _ => {
            let bytes = found.node.as_ref().and_then(content_bytes);
            let bytes = bytes.unwrap_or(found.bytes.len() as u64);
            vec![ListedEntry { name: located.file_name.clone(), cid: link, kind, bytes }]
        }
    };
    context.out.data(&entries, || if args.quiet { names(&entries) } else { table(&entries) })?;
    if refused.is_empty() {
        return Ok(Exit::Success);
    }
    let named = refused.iter().take(list::REFUSED);
    named.for_each(|why| context.out.print_message(format!("left out: {why}")));
    context.out.print_message(format!("{} left out", text::plural(refused.len(), "name")));
    Ok(Exit::Unverified)
}

fn names(entries: &[ListedEntry]) -> String {
    entries.iter().map(|entry| format!("{}\n", text::escape(&entry.name))).collect()
}

fn table(entries: &[ListedEntry]) -> String {
    let row = |entry: &ListedEntry| {
        let slash = if entry.kind == ContentKind::Directory { "/" } else { "" };
        vec![
            text::format_size(entry.bytes),
            entry.cid.to_string(),
            format!("{}{slash}", entry.name),
        ]
    };
    let rows: Vec<_> = entries.iter().map(row).collect();
    out::list(&["SIZE", "CID", "NAME"], &rows)
}
