//! Names the sides of tasks that got no verdict, and says how to fetch contested outputs.

use super::NAMED;
use crate::terminal::advice::command_line;
use client::{data::DataDir, job::names::OwnerNames, text};
use identity::PublicKey;
use protocol::{Outcome, Receipt, Report, Side, TaskIndex};
use serde::Serialize;
use std::collections::BTreeMap;

/// A task whose dispute got no verdict.
#[derive(Serialize)]
pub(super) struct TaskSides {
    task: TaskIndex,
    name: String,
    /// If so, the first side is the majority.
    settled: bool,
    sides: Vec<SideSummary>,
}

#[derive(Serialize)]
struct SideSummary {
    nodes: Vec<PublicKey>,
    /// Only for a contested task.
    outcome: Option<Outcome>,
}

/// Such tasks of a verified receipt, the contested ones first.
pub(super) fn of(receipt: &Receipt, report: &Report) -> Vec<TaskSides> {
    let tables = receipt.body.tables();
    let outcomes: BTreeMap<_, _> =
        receipt.body.contested_outcomes().map(|outcome| (outcome.digest(), outcome)).collect();
    let summary = |side: &Side| SideSummary {
        nodes: side.executors.iter().map(|(node, _)| *node).collect(),
        outcome: outcomes.get(&side.outcome).copied().cloned(),
    };
    let tasks = report.contests.iter().map(|(task, sides)| TaskSides {
        task: *task,
        name: tables.name(*task).unwrap_or_default().into_owned(),
        settled: report.settled.contains_key(task),
        sides: sides.iter().map(summary).collect(),
    });
    let mut tasks: Vec<_> = tasks.collect();
    tasks.sort_by_key(|task| task.settled);
    tasks
}

pub(super) fn lines(tasks: &[TaskSides], names: &OwnerNames, data: &DataDir) -> Vec<String> {
    let mut lines = Vec::new();
    for task in tasks.iter().take(NAMED) {
        let state = match task.settled {
            true => {
                "was settled by the owners of most validators; this settlement sanctions nobody"
            }
            false => "is contested: it ended before enough owners had confirmed one result",
        };
        lines.push(format!("{} {state}.", text::escape(&task.name)));
        for (index, side) in task.sides.iter().enumerate() {
            let label = match (task.settled, index) {
                (true, 0) => "majority".into(),
                (true, _) => "outvoted".into(),
                (false, _) => format!("result {}", index + 1),
            };
            let nodes: Vec<_> = side.nodes.iter().map(|node| names.node(node)).collect();
            lines.push(format!("  {label}: {}", text::escape(&nodes.join(", "))));
            let Some(outcome) = &side.outcome else { continue };
            let files = outcome.outputs.iter().map(|output| (output.path.as_str(), output.cid));
            for (path, cid) in files.take(NAMED).chain([("stdout", outcome.stdout)]) {
                let get = command_line(data, &format!("get {cid}"), &[]);
                lines.push(format!("    {}: {get}", text::escape(path)));
            }
        }
    }
    if tasks.len() > NAMED || tasks.iter().any(|task| !task.settled) {
        let count = text::plural(tasks.len(), "task");
        lines
            .push(format!("Results differed for {count}. --json lists all sides and their files."));
    }
    lines
}
