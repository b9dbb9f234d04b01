//! Which segments belong to which task.
//!
//! To the ledger, to workers and in a receipt, each segment is a task with an index of its own.
//! Users see only the signed tasks, each of which has the index of its first segment.

use crate::{Checkpoints, JobEvent, NotAgreed, Outcome, TaskIndex, pairs};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The later segments of a job. In the default, every task is its own only segment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Segments {
    #[serde(with = "pairs")]
    by_task: BTreeMap<TaskIndex, Vec<TaskIndex>>,
    #[serde(with = "pairs")]
    tasks: BTreeMap<TaskIndex, TaskIndex>,
}

impl Segments {
    /// Adds the next segment of a task, which has the highest index so far.
    pub fn push(&mut self, task: TaskIndex, segment: TaskIndex) {
        self.by_task.entry(task).or_default().push(segment);
        self.tasks.insert(segment, task);
    }

    /// The number of segments that are not the first of their task.
    pub fn added(&self) -> u32 {
        self.tasks.len() as u32
    }

    pub fn task_of(&self, segment: TaskIndex) -> TaskIndex {
        self.tasks.get(&segment).copied().unwrap_or(segment)
    }

    /// All segments of a task, in order.
    pub fn of(&self, task: TaskIndex) -> impl DoubleEndedIterator<Item = TaskIndex> + '_ {
        std::iter::once(task).chain(self.later(task).iter().copied())
    }

    pub fn last(&self, task: TaskIndex) -> TaskIndex {
        self.later(task).last().copied().unwrap_or(task)
    }

    /// The position of a segment in its task, from 1.
    pub fn number(&self, segment: TaskIndex) -> u32 {
        1 + self.later(self.task_of(segment)).partition_point(|other| *other <= segment) as u32
    }

    fn later(&self, task: TaskIndex) -> &[TaskIndex] {
        self.by_task.get(&task).map(Vec::as_slice).unwrap_or_default()
    }

    /// Turns an event about segments into events about tasks. `waits` says whether the home is
    /// about to continue from a checkpoint.
    pub fn task_events<'a>(
        &self,
        mut event: JobEvent,
        outcome_of: impl Fn(TaskIndex) -> Option<&'a Outcome>,
        waits: impl Fn(TaskIndex) -> bool,
    ) -> Vec<JobEvent> {
        match &mut event {
            JobEvent::Added { .. } => return Vec::new(),
            JobEvent::Outcome { end, .. }
            | JobEvent::Agreed { outcome: Outcome { end, .. }, .. }
                if *end == Checkpoints::END =>
            {
                return Vec::new();
            }
            JobEvent::Started { task, .. }
            | JobEvent::Skipped { task, .. }
            | JobEvent::Outcome { task, .. }
            | JobEvent::Disputed { task }
            | JobEvent::Ruled { task, .. }
            | JobEvent::Unsettled { task, .. }
            | JobEvent::Agreed { outcome: Outcome { task, .. }, .. } => *task = self.task_of(*task),
            JobEvent::UnsettledRange { from, count, why } => {
                let tasks = (from.0..from.0 + *count).map(|at| self.task_of(TaskIndex(at)));
                return tasks.map(|task| JobEvent::Unsettled { task, why: why.clone() }).collect();
            }
            JobEvent::Final { tasks, height } => {
                let mut events = Vec::new();
                for segment in tasks.iter().copied() {
                    let task = self.task_of(segment);
                    let state = outcome_of(segment).filter(|ran| ran.end == Checkpoints::END);
                    let Some(state) = state else {
                        events.push(JobEvent::Final { tasks: vec![task], height: *height });
                        continue;
                    };
                    let outcome = Outcome { task, ..state.clone() };
                    events.push(JobEvent::Checkpoint { segment: self.number(segment), outcome });
                    if self.last(task) == segment && !waits(segment) {
                        events.push(JobEvent::Unsettled { task, why: NotAgreed::Unfinished });
                    }
                }
                return events;
            }
            _ => {}
        }
        vec![event]
    }
}
