//! Stores a local directory and spreads it over several nodes with erasure coding.

use super::maintenance;
use crate::terminal::out::Out;
use api::{MaintenanceTask, NodeApi};
use client::{
    content::{
        blocks::{self, Take},
        send,
        tree::Tree,
    },
    failure::Failure,
    text,
    thread_pool::ThreadPool,
};
use protocol::Durability;
use std::{path::Path, sync::Arc};

/// Stores everything below `path`, spreads it, and prints its CID and how many nodes may be lost.
pub(crate) async fn put_and_spread(
    node: Arc<impl NodeApi>,
    path: &Path,
    durability: Durability,
    out: Out,
) -> Result<(), Failure> {
    let tree = Tree::list(path)?;
    let make =
        move |take: &Take<'_>| blocks::split_tree(&tree, &ThreadPool::of_this_machine(), take);
    let (named, _) = send::send_missing(node.clone(), make).await?;
    let task = MaintenanceTask::Protect { root: named.cid, durability };
    let report = maintenance::run_quietly(&*node, task).await?;
    out.print_message(format!("{} is {}", text::path(path), named.cid));
    out.print_message(maintenance::report_text(&report));
    maintenance::durability_shortfall(&report, durability, named.cid)
        .iter()
        .for_each(|line| out.print_advice(line));
    Ok(())
}
