//! `polity stat`: prints type, size and encoding of stored content.

use crate::{context::Context, local_node::connect, terminal::out};
use client::{
    content::{
        content_path::FoundContent,
        list::{ContentKind, content_bytes, unreadable},
        prefetch::{PREFETCH_BLOCKS, Prefetcher},
    },
    exit::Exit,
    failure::Failure,
    names::ContentName,
    text,
};
use objects::{Codec, DagLimits, DagWalker, Hash, LinkCid};
use serde::Serialize;
use std::sync::Arc;

const AFTER: &str = "\
Examples:
  polity stat bafy…
  polity stat bafy…/data --deep        also counts all blocks below it";

/// `polity stat`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct Args {
    /// A CID or a name, or a path below it: CID/data/a.csv
    #[arg(value_name = "CID[/PATH]")]
    place: ContentName,
    /// Read everything below it, and count its blocks and bytes
    #[arg(long)]
    deep: bool,
}

#[derive(Serialize)]
struct StatReport {
    cid: LinkCid,
    kind: ContentKind,
    codec: &'static str,
    hash: &'static str,
    /// For a file, the size of its content.
    #[serde(skip_serializing_if = "Option::is_none")]
    bytes: Option<u64>,
    block_bytes: u64,
    links: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    blocks: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    dag_bytes: Option<u64>,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = Arc::new(connect::node(&context.data()?)?);
    let located = args.place.locate(&*node).await?;
    let mut prefetcher = Prefetcher::new(node);
    let FoundContent { link, content: found } = located.place.resolve(&mut prefetcher).await?;
    let links = objects::all_links(found.cid, &found.bytes).map_err(unreadable)?;
    let mut report = StatReport {
        hash: if link.inline().is_some() { "identity" } else { hash(found.cid.hash()) },
        cid: link,
        kind: ContentKind::of(found.node.as_ref()),
        codec: codec(found.cid.codec()),
        bytes: found.node.as_ref().and_then(content_bytes),
        block_bytes: found.bytes.len() as u64,
        links: links.len() as u64,
        blocks: None,
        dag_bytes: None,
    };
    if args.deep {
        let limits = DagLimits { blocks: 1 << 32, bytes: u64::MAX, depth: 1 << 16 };
        let mut walker = DagWalker::new(found.cid, limits);
        while let Some(wanted) = walker.wanted() {
            let upcoming: Vec<_> = walker.upcoming().take(PREFETCH_BLOCKS).collect();
            let block = prefetcher.next(wanted, &upcoming).await?;
            walker.give(wanted, &block).map_err(unreadable)?;
        }
        (report.blocks, report.dag_bytes) = (Some(walker.blocks()), Some(walker.bytes()));
    }
    context.out.data(&report, || report_text(&report))?;
    Ok(Exit::Success)
}

fn codec(codec: Codec) -> &'static str {
    match codec {
        Codec::Raw => "raw",
        Codec::DagPb => "dag-pb",
        Codec::DagCbor => "dag-cbor",
    }
}

fn hash(hash: Hash) -> &'static str {
    match hash {
        Hash::Sha2_256 => "sha2-256",
        Hash::Sha3_256 => "sha3-256",
        Hash::Blake3 => "blake3",
    }
}

fn report_text(report: &StatReport) -> String {
    let bytes =
        |bytes: u64| format!("{} ({} bytes)", text::format_size(bytes), text::format_number(bytes));
    let mut fields = vec![
        ("cid", report.cid.to_string()),
        ("kind", report.kind.label().to_string()),
        ("codec", format!("{}, {}", report.codec, report.hash)),
    ];
    fields.extend(report.bytes.map(|content| ("size", bytes(content))));
    fields.push(("block", bytes(report.block_bytes)));
    fields.push(("links", text::format_number(report.links)));
    fields.extend(report.blocks.map(|blocks| ("blocks", text::format_number(blocks))));
    fields.extend(report.dag_bytes.map(|all| ("in all", bytes(all))));
    out::fields(&fields)
}
