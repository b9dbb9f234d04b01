//! Steps on named content that `polity name`, `polity model` and `polity snapshot` share.

use super::bar::Bar;
use crate::{context::Context, local_node::connect};
use api::{
    Code, EntryInfo, NodeApi,
    request::{
        call,
        list::{GetName, RemoveName},
    },
};
use client::{
    content::{
        blocks::{self, Take},
        send,
        tree::Tree,
    },
    exit::Exit,
    failure::Failure,
    text,
    thread_pool::ThreadPool,
};
use objects::Cid;
use serde::Serialize;
use std::{path::Path, sync::Arc};

/// Content with what is known about it.
pub(crate) struct Described {
    pub(crate) cid: Cid,
    pub(crate) size: Option<u64>,
    pub(crate) file: Option<String>,
}

pub(crate) async fn store(
    path: &Path,
    node: &Arc<impl NodeApi>,
    context: &Context<'_>,
) -> Result<Described, Failure> {
    let tree = Tree::list(path)?;
    let bar = Arc::new(Bar::new(context.out, Some(tree.bytes)));
    let shown = bar.clone();
    let produce = move |take: &Take<'_>| {
        blocks::split_tree(&tree, &ThreadPool::of_this_machine(), &|block| {
            shown.add(block.bytes.len() as u64);
            take(block)
        })
    };
    let (root, _) = send::send_missing(node.clone(), produce).await?;
    bar.close();
    let file =
        path.file_name().filter(|_| path.is_file()).map(|name| name.to_string_lossy().into_owned());
    Ok(Described { cid: root.cid, size: Some(root.bytes), file })
}

/// Others rely on a version to stay what it is.
pub(crate) async fn refuse_other_content(
    node: &impl NodeApi,
    name: &str,
    cid: Cid,
) -> Result<(), Failure> {
    match call(node, GetName { name: name.into(), with_path: false }).await {
        Ok(found) if found.entry.cid != Some(cid) => Err(Failure::new(
            Exit::Refused,
            format!("{} stands for other content", found.entry.reference),
        )
        .next("choose a new version, or add --force")),
        Err(error) if error.code != Code::NotFound => Err(error.into()),
        _ => Ok(()),
    }
}

pub(crate) async fn remove(names: Vec<String>, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let mut deletions = Vec::new();
    for name in names {
        let deletion = call(&node, RemoveName { name }).await?;
        context.out.print_message(format!("Deleted {}", deletion.reference));
        deletions.push(deletion);
    }
    context.out.data(&deletions, String::new)?;
    Ok(Exit::Success)
}

/// One line for each field of the metadata.
pub(crate) fn metadata_fields(entry: &EntryInfo) -> String {
    let lines =
        entry.metadata.iter().map(|(name, value)| format!("{} = {value}", text::escape(name)));
    lines.collect::<Vec<_>>().join("\n")
}

/// A purpose or a precision, as a model's manifest spells it.
pub(crate) fn manifest_name(value: impl Serialize) -> String {
    serde_json::json!(value).as_str().unwrap_or_default().into()
}
