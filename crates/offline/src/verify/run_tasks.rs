//! The tasks of a run, whether it has one receipt or several.

use super::{Checked, ValidReceipt};
use crate::layout::{self, ResultFile};
use protocol::{Outcome, TaskIndex};
use std::borrow::Cow;

/// A task with all its segments.
pub(super) struct TaskOfRun<'a> {
    pub(super) valid: &'a ValidReceipt,
    pub(super) index: TaskIndex,
    /// Its name in the directory, which the unsigned manifest may have chosen.
    pub(super) name: Cow<'a, str>,
    is_alone: bool,
}

impl<'a> TaskOfRun<'a> {
    pub(super) fn outcome(&self) -> Option<&'a Outcome> {
        self.valid.report.result_of(&self.valid.receipt.body, self.index)
    }

    pub(super) fn has_succeeded(&self) -> bool {
        self.outcome().is_some_and(|outcome| outcome.end.is_success())
    }

    /// The files that it has under this name: its outputs in their order, then what it printed.
    pub(super) fn files_as(&self, name: &str) -> Vec<ResultFile> {
        self.outcome().map_or_else(Vec::new, |last| layout::files_of(name, self.is_alone, last))
    }
}

impl ValidReceipt {
    /// All tasks of the job, under their signed names.
    pub(super) fn signed_tasks(&self) -> impl Iterator<Item = TaskOfRun<'_>> {
        let body = &self.receipt.body;
        let job = &body.order.payload;
        let is_numbered = job.kind.accepts_tasks() && !job.has_checkpoints();
        let count = self.report.task_count(body);
        (0..count).map(TaskIndex).map(move |index| {
            let name = body.table.name(index.0 as usize).filter(|_| !is_numbered);
            let name = name.unwrap_or_else(|| index.to_string().into());
            TaskOfRun { valid: self, index, name, is_alone: count == 1 }
        })
    }
}

impl Checked {
    /// Receipt by receipt.
    pub(super) fn tasks_of_run(&self) -> Vec<TaskOfRun<'_>> {
        let Self::ReceiptSet(set) = self else {
            return self
                .valid_receipts()
                .into_iter()
                .flat_map(ValidReceipt::signed_tasks)
                .collect();
        };
        let mut tasks = Vec::new();
        for part in &set.parts {
            let Ok(valid) = &part.check.result else { continue };
            tasks.extend(part.covered.iter().map(|covered| TaskOfRun {
                valid,
                index: covered.task,
                name: covered.run_name.as_str().into(),
                is_alone: set.tasks == 1,
            }));
        }
        tasks
    }
}
