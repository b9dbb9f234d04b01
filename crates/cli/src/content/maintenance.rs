//! Runs maintenance of a node's store (pin, fetch, verify, collect, repair, protect) and shows its
//! progress.

use super::bar::Bar;
use crate::terminal::out::Out;
use api::{MaintenanceReport, MaintenanceTask, StorageApi};
use client::{content::maintenance, exit::Exit, failure::Failure, text};
use objects::Cid;
use protocol::Durability;

/// Runs a maintenance task without any output.
pub(crate) async fn run_quietly(
    node: &impl StorageApi,
    task: MaintenanceTask,
) -> Result<MaintenanceReport, Failure> {
    maintenance::run(node, task, |_, _| {}).await
}

/// Runs a maintenance task with a progress bar, and prints its report.
pub(crate) async fn run_and_print(
    node: &impl StorageApi,
    task: MaintenanceTask,
    out: Out,
) -> Result<MaintenanceReport, Failure> {
    let dry_run = matches!(task, MaintenanceTask::Collect { dry_run: true, .. });
    let report = run_with_progress(node, task, out).await?;
    out.data(&report, || {
        if dry_run { dry_run_text(&report) } else { out.advice(&report_text(&report)) }
    })?;
    Ok(report)
}

/// Runs a maintenance task with a progress bar.
pub(crate) async fn run_with_progress(
    node: &impl StorageApi,
    task: MaintenanceTask,
    out: Out,
) -> Result<MaintenanceReport, Failure> {
    let bar = Bar::new(out, None);
    let done = maintenance::run(node, task, |bytes, of_bytes| bar.set(bytes, of_bytes)).await;
    bar.close();
    done
}

/// The exit code of a command that ran this task.
pub(crate) fn exit(report: &MaintenanceReport) -> Exit {
    match report {
        MaintenanceReport::Verified { damaged, .. } if !damaged.is_empty() => Exit::Unverified,
        MaintenanceReport::Repaired { missing, .. } if !missing.is_empty() => Exit::Unverified,
        _ => Exit::Success,
    }
}

fn amount(blocks: &u64, bytes: &u64) -> String {
    format!("{}, {}", text::plural(*blocks as usize, "block"), text::format_size(*bytes))
}

/// The report of a run that only counted what it would delete.
fn dry_run_text(report: &MaintenanceReport) -> String {
    let MaintenanceReport::Collected { collected, collected_bytes, .. } = report else {
        return report_text(report);
    };
    let mut lines = vec![format!("would be deleted: {}", amount(collected, collected_bytes))];
    lines.extend(kept_lines(report));
    lines.push("nothing was deleted, because this was a dry run".into());
    lines.join("\n")
}

/// What a collection kept, and why.
fn kept_lines(report: &MaintenanceReport) -> Vec<String> {
    let MaintenanceReport::Collected {
        kept, kept_bytes, young, young_bytes, missing, damaged, ..
    } = report
    else {
        return Vec::new();
    };
    let mut lines = vec![format!("kept: {}", amount(kept, kept_bytes))];
    if *young > 0 {
        let young = amount(young, young_bytes);
        lines.push(format!("kept for now, because it is new (see --grace): {young}"));
    }
    if *missing > 0 {
        let missing = text::plural(*missing as usize, "block");
        lines.push(format!("missing from kept content: {missing}"));
    }
    if *damaged > 0 {
        let damaged = text::plural(*damaged as usize, "block");
        lines.push(format!(
            "nothing can be deleted, because {damaged} with links cannot be read; first run: polity \
             storage repair"
        ));
    }
    lines
}

/// A report as text for people.
pub(crate) fn report_text(report: &MaintenanceReport) -> String {
    match report {
        MaintenanceReport::Pinned { blocks, bytes } => format!("pinned: {}", amount(blocks, bytes)),
        MaintenanceReport::Fetched { blocks, bytes } => {
            format!("fetched: {}", amount(blocks, bytes))
        }
        MaintenanceReport::Verified { records, bytes, damaged } if damaged.is_empty() => {
            let records = text::plural(*records as usize, "record");
            format!("OK: {records}, {}", text::format_size(*bytes))
        }
        MaintenanceReport::Verified { records, bytes, damaged } => format!(
            "{} checked, {} damaged and set aside:\n\
             {}\n\
             fetch them again with: polity storage repair",
            amount(records, bytes),
            text::plural(damaged.len(), "block"),
            lines(damaged)
        ),
        MaintenanceReport::Collected { collected, collected_bytes, freed_bytes, .. } => {
            let mut lines = vec![
                format!("deleted: {}", amount(collected, collected_bytes)),
                format!("freed on the disk: {}", text::format_size(*freed_bytes)),
            ];
            lines.extend(kept_lines(report));
            lines.join("\n")
        }
        MaintenanceReport::Protected { bytes, kept_bytes, nodes, tolerance, failed, .. } => {
            let mut lines = vec![
                format!(
                    "spread over {}: {} for {}",
                    text::plural(usize::from(*nodes), "node"),
                    text::format_size(*kept_bytes),
                    text::format_size(*bytes)
                ),
                tolerance.to_string(),
            ];
            lines.extend(failed.iter().map(|(node, why)| format!("…{}: {why}", node.short())));
            lines.join("\n")
        }
        MaintenanceReport::Repaired { healed, missing } if missing.is_empty() => {
            format!("repaired: {}", text::plural(*healed as usize, "block"))
        }
        MaintenanceReport::Repaired { healed, missing } => format!(
            "repaired: {}; no connected node has:\n{}",
            text::plural(*healed as usize, "block"),
            lines(missing)
        ),
    }
}

/// If fewer nodes may be lost than the user asked for: a message with the command that helps later.
pub(crate) fn durability_shortfall(
    report: &MaintenanceReport,
    durability: Durability,
    object: Cid,
) -> Option<String> {
    let MaintenanceReport::Protected { tolerance, .. } = report else { return None };
    (usize::from(tolerance.nodes) < durability.parity()).then(|| {
        format!(
            "{durability} would survive the loss of any {}, but too few nodes are connected now\n\
             when there are more, run: polity storage protect {object} {durability}",
            text::plural(durability.parity(), "node")
        )
    })
}

fn lines(cids: &[Cid]) -> String {
    cids.iter().map(|cid| format!("  {cid}")).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::Codec;
    use protocol::durability::Tolerance;

    #[test]
    fn a_dry_run_says_what_it_would_delete() {
        let report = MaintenanceReport::Collected {
            kept: 5,
            kept_bytes: 1 << 20,
            young: 1,
            young_bytes: 10,
            collected: 2,
            collected_bytes: 2 << 10,
            freed_bytes: 0,
            missing: 0,
            damaged: 0,
        };
        let text = dry_run_text(&report);
        assert!(text.starts_with("would be deleted: 2 blocks, 2.0 KiB\nkept: 5 blocks"), "{text}");
        assert!(text.contains("(see --grace): 1 block") && text.ends_with("a dry run"), "{text}");
        assert!(report_text(&report).starts_with("deleted: 2 blocks"));
    }

    #[test]
    fn less_durability_than_requested_is_reported() {
        let object = Cid::of(Codec::Raw, b"object");
        let spread = |nodes| MaintenanceReport::Protected {
            manifest: object,
            blocks: 1,
            bytes: 1,
            kept_bytes: 2,
            nodes: 6,
            tolerance: Tolerance { owners: 0, nodes },
            failed: Vec::new(),
        };
        let durability: Durability = "4+2".parse().unwrap();
        assert_eq!(durability_shortfall(&spread(2), durability, object), None);
        let message = durability_shortfall(&spread(1), durability, object).unwrap();
        assert!(message.starts_with("4+2 would survive the loss of any 2 nodes"), "{message}");
        assert!(message.ends_with(&format!("polity storage protect {object} 4+2")), "{message}");
    }
}
