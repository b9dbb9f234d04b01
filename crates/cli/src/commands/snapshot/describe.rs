//! `polity snapshot describe`

use super::{
    node,
    options::{KeyOptions, NodeOption, open},
    record,
};
use crate::{content::names::metadata_fields, context::Context, terminal::out};
use api::EntryInfo;
use client::{exit::Exit, failure::Failure, text};
use data_encoding::HEXLOWER;
use objects::{Cid, Codec};
use serde_json::json;
use snapshot::{Segment, Summary};

#[derive(Debug, clap::Args)]
pub(in crate::commands) struct Args {
    /// NAME, NAME@-1 or NAME@TIME
    #[arg(value_name = "SNAPSHOT")]
    name: String,
    /// List the paths in the snapshot instead
    #[arg(long)]
    files: bool,
    #[command(flatten)]
    from: NodeOption,
    #[command(flatten)]
    key: KeyOptions,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = node(context)?;
    let entry = args.from.find(&node, &args.name, context).await?;
    if args.files {
        let paths: Vec<_> = open(&node, &entry, &args.key.read()?).await?.paths().collect();
        let whole = paths
            .iter()
            .filter(|_| context.out.json)
            .map(|(path, size)| json!({ "path": path, "size": size }));
        let lines = || paths.iter().map(|(path, _)| format!("{}\n", text::escape(path))).collect();
        context.out.data(&whole.collect::<Vec<_>>(), lines)?;
        return Ok(Exit::Success);
    }
    let keys = record::keys_of(&node, std::slice::from_ref(&entry), context.out).await;
    let key = keys.first().and_then(Option::as_deref);
    let Some(root) = entry.cid.filter(|cid| cid.codec() == Codec::DagCbor) else {
        let mut fields =
            vec![("snapshot", entry.reference.clone()), ("metadata", metadata_fields(&entry))];
        fields.extend(key.map(|key| ("record", key.to_owned())));
        let mut whole = json!({ "snapshot": entry, "segments": [] });
        record::add_to_json(&mut whole, key);
        context.out.data(&whole, || out::fields(&fields))?;
        return Ok(Exit::Success);
    };
    let segments = snapshot::segments(&node, root).await?;
    let listed = segments.iter().map(|(cid, Segment { chunks, sha256, size_bytes, .. })| {
        json!({ "cid": cid, "sha256": HEXLOWER.encode(&sha256.0), "size": size_bytes, "chunks": chunks })
    });
    let mut whole = json!({ "snapshot": entry, "segments": listed.collect::<Vec<_>>() });
    record::add_to_json(&mut whole, key);
    context.out.data(&whole, || summary_text(&entry, root, &segments, key))?;
    Ok(Exit::Success)
}

fn summary_text(
    entry: &EntryInfo,
    root: Cid,
    segments: &[(Cid, Segment)],
    key: Option<&str>,
) -> String {
    let summary = Summary::of(entry);
    let durability = summary.shortfall().or(summary.durability);
    let Summary { size, files, added, created, encrypted, left_out, .. } = summary;
    let stored =
        segments.iter().map(|(_, segment)| segment.size_bytes).fold(0, u64::saturating_add);
    let left_out =
        if left_out > 0 { format!("; {left_out} could not be read") } else { String::new() };
    let stored = text::format_size(stored);
    let added = text::format_size(added);
    let mut fields = vec![
        ("snapshot", entry.reference.clone()),
        ("taken", format!("{created} by node {}", snapshot::machine_label(entry))),
        (
            "content",
            format!(
                "{}, {}{left_out}",
                text::plural(files as usize, "file"),
                text::format_size(size)
            ),
        ),
        (
            "stored",
            format!("{stored} in {}; it added {added}", text::plural(segments.len(), "segment")),
        ),
        ("durability", durability.unwrap_or_else(|| "none: only the node that took it".into())),
        ("encrypted", if encrypted { "yes" } else { "no" }.into()),
        ("tags", entry.tags.iter().map(String::as_str).collect::<Vec<_>>().join(", ")),
        ("named by", format!("node …{}", entry.writer.short())),
        ("root", root.to_string()),
        ("record", key.unwrap_or_default().to_owned()),
    ];
    fields.retain(|(_, value)| !value.is_empty());
    out::fields(&fields)
}
