//! What the whole report of a receipt says about the owners who lent their machines.

use super::{DifferingTask, ValidReceipt, differences::REFUTES_NOBODY, row};
use crate::text;
use protocol::{Job, TaskIndex};
use std::collections::{BTreeMap, BTreeSet};

const MAX_LINES: usize = 20;

pub(super) const CHOICE: &str = "chosen by the node that took the job, among those of the submitter \
    and of the owners who lend to it";

impl ValidReceipt {
    pub(super) fn differences(&self) -> Vec<DifferingTask> {
        super::differences(&self.receipt.body, &self.report)
    }

    /// One row for each group of owners, with the tasks that it computed.
    pub(super) fn lender_lines(&self) -> Vec<String> {
        let job = &self.receipt.body.order.payload;
        if !job.terms.borrows {
            return Vec::new();
        }
        let mut groups = BTreeMap::<BTreeSet<_>, Vec<TaskIndex>>::new();
        for (task, settled) in &self.report.settled {
            let owners = settled.executors.iter().map(|(_, owner)| *owner);
            groups.entry(owners.collect()).or_default().push(*task);
        }
        let names = self.owners();
        let verb =
            if job.compares_native_results() { "got the same bytes in" } else { "alone ran" };
        let mut lines = Vec::new();
        for (owners, tasks) in groups.iter().take(MAX_LINES) {
            let owners = text::join_with_and(owners.iter().map(|key| names.owner(key)).collect());
            let count = text::plural(tasks.len(), "task");
            lines.push(row("", &format!("{owners} {verb} {count}: {}", self.task_names(tasks))));
        }
        if groups.len() > MAX_LINES {
            lines.push(row("", "and more groups of owners; --json lists all"));
        }
        lines
    }

    pub(super) fn difference_lines(&self) -> Vec<String> {
        let differences = self.differences();
        let listed = differences.iter().take(MAX_LINES);
        let mut lines: Vec<_> = listed.map(|task| row("DIFFERED", &task.text(true))).collect();
        if differences.len() > MAX_LINES {
            lines.push(row("", "and more tasks; --json lists all"));
        }
        if !differences.is_empty() {
            lines.push(row("", REFUTES_NOBODY));
        }
        lines
    }
}

/// What the receipt of a job that could use lenders does not prove, in place of draws and audits.
pub(super) fn not_proven(job: &Job) -> Vec<String> {
    let mut lines = vec![
        "that the owners are independent of the submitter, whose node chose them".into(),
        "that the owners are different parties: a receipt names only owners".into(),
        "that a wrong result would be found: nobody audits native tasks".into(),
    ];
    if job.compares_native_results() {
        lines.push("what the tasks wrote to stderr and to logs: no executor signs that".into());
    }
    lines
}
