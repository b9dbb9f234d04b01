//! The tasks that were added to a standing order.

use super::JobRecord;
use protocol::{Addition, Cover, JobId, TaskIndex};
use serde::{Deserialize, Serialize};

/// Tasks that were added together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct AddedTasks {
    pub(crate) addition: Addition,
    /// The id of the addition.
    pub(crate) id: JobId,
    pub(crate) tasks: u32,
    /// Size of the table.
    pub(crate) size_bytes: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cover: Option<Cover>,
}

impl JobRecord {
    /// The number of tasks, including those that were added.
    pub fn task_count(&self) -> u32 {
        self.tasks.count()
    }

    /// Whether tasks can be added.
    pub fn is_open(&self) -> bool {
        self.open
    }

    /// Whether its tasks are steps of a flow.
    pub fn is_of_flow(&self) -> bool {
        self.flow_period_ms.is_some()
    }

    /// The tables that were added to a standing order, with the number of tasks in each.
    pub fn additions(
        &self,
    ) -> impl ExactSizeIterator<Item = (Addition, u32)> + DoubleEndedIterator + '_ {
        self.additions.iter().map(|added| (added.addition, added.tasks))
    }

    /// The addition that a task belongs to, if the job is a standing order.
    pub fn addition_of(&self, task: TaskIndex) -> Option<Addition> {
        self.added(task).map(|added| added.addition)
    }

    /// The id in the statements about a task: that of the job, or of an addition to it.
    pub fn statement_id(&self, task: TaskIndex) -> JobId {
        self.added(task).map_or(self.id, |added| added.id)
    }

    /// The cover in the table of a task.
    pub(crate) fn cover_of(&self, task: TaskIndex) -> Option<Cover> {
        self.added(task)?.cover
    }

    fn added(&self, task: TaskIndex) -> Option<&AddedTasks> {
        let after = self.additions.partition_point(|added| added.addition.first <= task);
        self.additions.get(after.checked_sub(1)?)
    }
}
