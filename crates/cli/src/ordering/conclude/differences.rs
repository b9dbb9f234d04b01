//! Says at which tasks the owners who ran a native job got different results, and likely why.

use super::NAMED;
use crate::terminal::advice::command_line;
use api::NodeApi;
use client::{
    data::DataDir,
    job::fetch,
    text,
    verify::{DifferingOutput, DifferingTask, NamedOwner, explain_contents},
};
use futures::future::try_join;
use std::time::Duration;

/// Larger files are not fetched for a comparison.
const MAX_COMPARED_BYTES: u64 = 16 << 20;
/// The node of a lender that was outvoted may be gone.
const FETCH_TIME: Duration = Duration::from_secs(10);

const IMAGE_CAUSE: &str = "the clock or random numbers, which nothing fixes in an image. Some tools \
                           store the time unless told not to, as with gzip -n";

pub(super) async fn lines(
    node: &impl NodeApi,
    tasks: &[DifferingTask],
    is_image: bool,
    data: &DataDir,
) -> Vec<String> {
    let mut tasks: Vec<_> = tasks.iter().collect();
    tasks.sort_by_key(|task| task.has_result);
    let Some(first) = tasks.first() else { return Vec::new() };
    let mut lines: Vec<_> = tasks.iter().take(NAMED).map(|task| task.text(false)).collect();
    if let Some((side, file)) =
        first.others.iter().find_map(|side| Some((side, side.files.first()?)))
    {
        let owners = [&first.owners, &side.owners].map(|owners| first_name(owners));
        let cause = if first.has_result {
            // The others got equal bytes, so the program itself is hardly random.
            Some(format!("the machine of {}: its processor, a fault, or a lie", owners[1]))
        } else {
            is_image.then(|| IMAGE_CAUSE.into())
        };
        lines.splice(1..1, compare(node, file, &owners, cause.as_deref(), data).await);
    }
    if tasks.len() > NAMED {
        let count = text::plural(tasks.len(), "task");
        lines.push(format!("Results differed for {count}. --json lists all owners and files."));
    }
    lines.push("Honest native programs can differ too, so nobody is sanctioned.".into());
    if !first.has_result {
        lines.push("If a file need not repeat, name it with --log.".into());
    }
    lines
}

fn first_name(owners: &[NamedOwner]) -> String {
    owners.first().map(|owner| text::escape(&owner.name).into()).unwrap_or_default()
}

/// The first difference with its likely cause, and the commands that fetch both contents.
async fn compare(
    node: &impl NodeApi,
    file: &DifferingOutput,
    owners: &[String; 2],
    cause: Option<&str>,
    data: &DataDir,
) -> Vec<String> {
    let name = file.path.as_deref().map_or("The printed output".into(), text::escape);
    let [Some(one), Some(other)] = file.cids else {
        let writer = &owners[usize::from(file.cids[0].is_none())];
        return vec![format!("  Only {writer} wrote {name}.")];
    };
    let mut lines = Vec::new();
    let read = |cid| fetch::to_memory(node, cid, MAX_COMPARED_BYTES);
    // Without the contents, the commands below must do.
    if let Ok(Ok((first, second))) =
        tokio::time::timeout(FETCH_TIME, try_join(read(one), read(other))).await
    {
        let [first_label, second_label] = owners.each_ref().map(|owner| format!("{owner} got"));
        let difference = explain_contents([&first, &second], [&first_label, &second_label], cause);
        lines.push(format!("  {name} {difference}"));
    }
    for (owner, cid) in owners.iter().zip([one, other]) {
        lines.push(format!(
            "  {owner}'s version: {}",
            command_line(data, &format!("get {cid}"), &[])
        ));
    }
    lines
}
