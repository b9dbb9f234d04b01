//! `polity name describe`

use crate::{
    content::names::metadata_fields, context::Context, local_node::connect, terminal::out,
};
use api::{
    EntryInfo,
    request::{call, list::GetName},
};
use client::{exit::Exit, failure::Failure, local_time};

/// Versions that the text shows. The JSON has more.
const SHOWN_VERSIONS: usize = 12;

#[derive(Debug, clap::Args)]
pub(in crate::commands) struct Args {
    /// NAME, NAME@1.2.0, NAME@^1.2 or OWNER/NAME
    #[arg(value_name = "NAME")]
    name: String,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let found = call(&node, GetName { name: args.name, with_path: false }).await?;
    let entry = &found.entry;
    let more = if found.versions.len() > SHOWN_VERSIONS { ", …" } else { "" };
    let versions = found.versions.iter().take(SHOWN_VERSIONS).map(String::as_str);
    let superseded = found.superseded.iter().map(|superseded| {
        let what = superseded
            .cid
            .map_or(if superseded.deleted { "a deletion" } else { "no content" }.into(), |cid| {
                cid.to_string()
            });
        format!("{what}\n{}", written(superseded))
    });
    let mut fields = vec![
        ("name", entry.reference.clone()),
        ("owner", entry.owner.to_string()),
        ("type", entry.entry_type.to_string()),
        ("content", entry.cid.map(|cid| cid.to_string()).unwrap_or_default()),
        ("tags", entry.tags.iter().map(String::as_str).collect::<Vec<_>>().join(", ")),
        ("metadata", metadata_fields(entry)),
        ("set", written(entry)),
        ("versions", versions.collect::<Vec<_>>().join(", ") + more),
    ];
    fields.extend(superseded.map(|text| ("superseded", text)));
    fields.retain(|(_, value)| !value.is_empty());
    context.out.data(&found, || out::fields(&fields))?;
    Ok(Exit::Success)
}

fn written(entry: &EntryInfo) -> String {
    let holder =
        entry.holder.map(|holder| format!(", for …{}", holder.short())).unwrap_or_default();
    format!("{} by node …{}{holder}", local_time::format(entry.time), entry.writer.short())
}
