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

pub(super) async fn lines(
    node: &impl NodeApi,
    tasks: &[DifferingTask],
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
        lines.splice(1..1, compare(node, file, &owners, first.has_result, data).await);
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

/// The first difference and its likely cause, or else the commands that fetch both contents.
async fn compare(
    node: &impl NodeApi,
    file: &DifferingOutput,
    owners: &[String; 2],
    is_outvoted: bool,
    data: &DataDir,
) -> Vec<String> {
    let name = file.path.as_deref().map_or("The printed output".into(), text::escape);
    let [Some(one), Some(other)] = file.cids else {
        let writer = &owners[usize::from(file.cids[0].is_none())];
        return vec![format!("  Only {writer} wrote {name}.")];
    };
    let read = |cid| fetch::to_memory(node, cid, MAX_COMPARED_BYTES);
    if let Ok(Ok((first, second))) =
        tokio::time::timeout(FETCH_TIME, try_join(read(one), read(other))).await
    {
        let [first_label, second_label] = owners.each_ref().map(|owner| format!("{owner} got"));
        // The others got equal bytes, so the program itself is hardly random.
        let machine = format!("the machine of {}: its processor, a fault, or a lie", owners[1]);
        let labels = [&*first_label, &second_label];
        let difference =
            explain_contents([&first, &second], labels, is_outvoted.then_some(&machine));
        return vec![format!("  {name} {difference}")];
    }
    let command = |(owner, cid)| {
        format!("  {name} at {owner}: {}", command_line(data, &format!("get {cid}"), &[]))
    };
    owners.iter().zip([one, other]).map(command).collect()
}
