//! Which snapshot a user means, when several machines save under one name.

use crate::{Machine, Node, entry::time_of, find, history, machine_label, taken_by};
use api::EntryInfo;
use client::{Failure, text};
use protocol::catalog::{Version, VersionChoice};
use std::collections::BTreeSet;

/// Stands for all machines where a user names one.
const ANY: &str = "any";
/// Machines that a message lists.
const SHOWN_MACHINES: usize = 10;

pub struct Selection {
    pub entry: EntryInfo,
    /// Says whose snapshot it is, if the user may expect that of another machine.
    pub note: Option<String>,
}

/// Finds a snapshot as [`find`] does, but among those of the machine `wanted`. The default is this
/// machine, if it has taken any of that name. An exact version means the same everywhere.
///
/// # Errors
/// If there is no such snapshot.
pub async fn select(
    node: &Node,
    machine: &Machine,
    name: &str,
    wanted: Option<&str>,
) -> Result<Selection, Failure> {
    let found = find(node, name).await?;
    let version = name.split_once('@').map_or("latest", |(_, version)| version);
    let choice = version.parse::<VersionChoice>().map_err(|it| Failure::usage(it.to_string()))?;
    let is_exact = matches!(choice, VersionChoice::Exact(_));
    if wanted.is_none() && (is_exact || time_of(&found).is_none()) {
        return Ok(Selection { entry: found, note: None });
    }
    let (own, others) = split_by_machine(history(node, &found).await?, machine, wanted)?;
    if others.is_empty() {
        return Ok(Selection { entry: found, note: None });
    }
    let advice = format!("choose with --node: {}", machine_labels(&others));
    let Some(label) = own.first().map(machine_label) else {
        let label = machine_label(&found);
        let mut note = format!("{} is from node {label}, not from this machine", found.reference);
        if others.iter().any(|other| taken_by(other) != taken_by(&found)) {
            note += &format!(". Several nodes use this name; {advice}");
        }
        return Ok(Selection { entry: found, note: Some(note) });
    };
    let steps = if let VersionChoice::BeforeLatest(steps) = choice { steps } else { 0 };
    let fits = |entry: &EntryInfo| {
        let version = entry.version.as_ref().and_then(|it| it.parse::<Version>().ok());
        version.is_some_and(|it| choice.matches(&it))
    };
    let entry = own.into_iter().rev().filter(fits).nth(steps).ok_or_else(|| {
        Failure::usage(format!("node {label} has no snapshot {}", text::escape(name)))
            .next(format!("other nodes use this name too; {advice}"))
    })?;
    let note = wanted.is_none().then(|| {
        let age = if others.last().and_then(time_of) > time_of(&entry) { "newer" } else { "older" };
        format!("{} is from this machine. Other nodes have {age} ones; {advice}", entry.reference)
    });
    Ok(Selection { entry, note })
}

/// The snapshots of the machine `wanted`, by default this one, and those of the others.
///
/// # Errors
/// If `wanted` has taken none of them.
pub fn split_by_machine(
    all: Vec<EntryInfo>,
    machine: &Machine,
    wanted: Option<&str>,
) -> Result<(Vec<EntryInfo>, Vec<EntryInfo>), Failure> {
    let (own, others): (Vec<_>, Vec<_>) = all.into_iter().partition(|entry| match wanted {
        None => machine.took(entry),
        Some(text) => text == ANY || text == taken_by(entry) || text == machine_label(entry),
    });
    match wanted.filter(|_| own.is_empty()).map(text::escape) {
        None => Ok((own, others)),
        Some(text) => Err(Failure::usage(format!("node {text} has no snapshot of this name"))
            .next(format!("these nodes have some: {}", machine_labels(&others)))),
    }
}

/// The machines that took some snapshots, for a message.
pub fn machine_labels(entries: &[EntryInfo]) -> String {
    let labels: BTreeSet<_> = entries.iter().map(machine_label).collect();
    let more = (labels.len() > SHOWN_MACHINES).then(|| "…".to_string());
    labels.into_iter().take(SHOWN_MACHINES).chain(more).collect::<Vec<_>>().join(", ")
}
