//! Compares two runs of a box by their receipts. A native program may depend on clocks, threads or
//! the processor, so a difference proves no lie, and nothing here reaches the ledger.

use crate::{Exit, Failure, text};
use identity::{Digest, PublicKey};
use objects::Cid;
use protocol::{JobId, Outcome, Receipt, Report, TaskIndex, TaskTable, linux};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Serialize)]
pub struct JobComparison {
    pub jobs: [JobId; 2],
    /// The number of tasks with equal results.
    pub equal: usize,
    /// How many of those ran on the same node both times.
    pub equal_on_same_node: usize,
    /// By the name of the task: `exit`, `stdout`, and the paths of files, which begin with `/out/`.
    pub different: BTreeMap<String, Vec<String>>,
    /// By the name of the task, with the reason.
    pub not_compared: BTreeMap<String, &'static str>,
}

struct TaskRun<'a> {
    /// Covers arguments, variables and inputs.
    seed: Digest,
    /// With the node that signed it.
    result: Option<(&'a Outcome, PublicKey)>,
    /// The table of a Linux job, which names the logs.
    logs: Option<&'a TaskTable>,
}

impl JobComparison {
    /// Compares the tasks of the same name in two verified receipts.
    ///
    /// # Errors
    /// Unless they are two jobs of one box.
    pub fn of(first: &(Receipt, Report), second: &(Receipt, Report)) -> Result<Self, Failure> {
        let jobs = [first.1.job, second.1.job];
        let orders = [first, second].map(|(receipt, _)| &receipt.body.order.payload);
        if let Some(other) = orders.iter().find(|order| !order.kind.runs_in_box()) {
            let message = format!("job …{} did not run a box", text::short_id(other.id()));
            return Err(Failure::usage(message).next("check it with: polity verify DIR --rerun"));
        }
        let rerun = format!("repeat the first with: polity rerun {}", text::short_id(jobs[0]));
        if jobs[0] == jobs[1] {
            return Err(Failure::usage("you named the same job twice").next(rerun));
        }
        if orders[0].program != orders[1].program {
            return Err(Failure::usage("the two jobs ran different boxes").next(rerun));
        }
        let mut comparison = Self {
            jobs,
            equal: 0,
            equal_on_same_node: 0,
            different: BTreeMap::new(),
            not_compared: BTreeMap::new(),
        };
        let [first, second] = [first, second].map(task_runs);
        for name in first.keys().chain(second.keys()).collect::<BTreeSet<_>>() {
            if let Err(reason) = comparison.add(name, first.get(name).zip(second.get(name))) {
                comparison.not_compared.insert(name.clone(), reason);
            }
        }
        Ok(comparison)
    }

    pub fn exit(&self) -> Exit {
        match (self.different.is_empty(), self.not_compared.is_empty()) {
            (false, _) => Exit::NotAgreed,
            (true, false) => Exit::NotComparable,
            (true, true) => Exit::Success,
        }
    }

    fn add(
        &mut self,
        name: &str,
        runs: Option<(&TaskRun<'_>, &TaskRun<'_>)>,
    ) -> Result<(), &'static str> {
        let (first, second) = runs.ok_or("only one job has this task")?;
        if first.seed != second.seed {
            return Err("its inputs, arguments or seeds differ");
        }
        let is_log = |path: &str| first.logs.is_some_and(|table| linux::is_log(table, path));
        let ((first, first_node), (second, second_node)) =
            first.result.zip(second.result).ok_or("a job has no result for it")?;
        let mut parts = differences(first, second);
        parts.retain(|part| !part.strip_prefix("/out/").is_some_and(is_log));
        if parts.is_empty() {
            self.equal += 1;
            self.equal_on_same_node += usize::from(first_node == second_node);
        } else {
            self.different.insert(name.into(), parts);
        }
        Ok(())
    }
}

fn task_runs((receipt, report): &(Receipt, Report)) -> BTreeMap<String, TaskRun<'_>> {
    let body = &receipt.body;
    let rows = body.table.task_rows().zip((0..).map(TaskIndex));
    rows.map(|(row, task)| {
        let executor = report.settled.get(&task).and_then(|settled| settled.executors.first());
        let result = report.result_of(body, task).zip(executor.map(|(node, _)| *node));
        let seed = body.table.seed_of_row(&body.order.payload.seed, &row);
        let logs = body.order.payload.kind.is_linux_or_image().then_some(&body.table);
        (row.name.clone(), TaskRun { seed, result, logs })
    })
    .collect()
}

/// Leaves out stderr, where programs log times and progress.
fn differences(first: &Outcome, second: &Outcome) -> Vec<String> {
    let [first_files, second_files] = [first, second].map(files);
    let changed = first_files.symmetric_difference(&second_files);
    let mut parts = Vec::new();
    parts.extend((first.end != second.end).then(|| "exit".to_string()));
    parts.extend((first.stdout != second.stdout).then(|| "stdout".to_string()));
    parts.extend(changed.map(|(path, _)| format!("/out/{path}")));
    parts.dedup();
    parts
}

fn files(outcome: &Outcome) -> BTreeSet<(&str, Cid)> {
    outcome.outputs.iter().map(|file| (file.path.as_str(), file.cid)).collect()
}
