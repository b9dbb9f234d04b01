//! The tasks of a job. Started tasks are stored one by one, all others as ranges.
//!
//! A task that has not started takes no memory: it is part of the waiting range, or of a range of
//! tasks that ended for the same reason.

use super::{CandidateIndex, TaskAttempts, TaskTimes};
use protocol::{Height, NotAgreed, Outcome, TaskIndex, pairs};
use serde::{Deserialize, Deserializer, Serialize, de};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};

/// The state of a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum TaskState {
    Waiting,
    Open(Box<TaskAttempts>),
    Agreed {
        outcome: Box<Outcome>,
        executors: Vec<CandidateIndex>,
    },
    Final {
        outcome: Box<Outcome>,
        executors: Vec<CandidateIndex>,
        height: Height,
    },
    Unsettled {
        why: NotAgreed,
        reveals: BTreeSet<u32>,
    },
    /// The ledger refused the agreement. The outcome is kept in case the ledger has it anyway.
    #[serde(rename = "disowned")]
    RejectedByLedger {
        outcome: Box<Outcome>,
        executors: Vec<CandidateIndex>,
    },
}

/// A task that has started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TaskRecord {
    /// The candidate of each attempt.
    pub(crate) assigned: Vec<CandidateIndex>,
    pub(crate) state: TaskState,
    #[serde(default, skip_serializing_if = "TaskTimes::is_empty")]
    pub(crate) times: TaskTimes,
}

/// Consecutive tasks that ended for the same reason before they started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct EndedRange {
    count: u32,
    why: NotAgreed,
}

/// All tasks of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Tasks {
    count: u32,
    /// Shared with the copy of a finished job from which the node writes the receipt.
    #[serde(with = "pairs")]
    rows: Arc<BTreeMap<TaskIndex, TaskRecord>>,
    /// By the first task of each range.
    #[serde(with = "pairs")]
    ended: BTreeMap<TaskIndex, EndedRange>,
}

impl Tasks {
    /// Creates `count` waiting tasks.
    pub(crate) fn new(count: u32) -> Self {
        Self { count, rows: Arc::default(), ended: BTreeMap::new() }
    }

    /// Adds waiting tasks.
    pub(crate) fn add(&mut self, count: u32) {
        self.count += count;
    }

    pub(crate) fn count(&self) -> u32 {
        self.count
    }

    /// Whether the job has this task.
    pub(crate) fn has(&self, task: TaskIndex) -> bool {
        task.0 < self.count
    }

    /// A started task.
    pub(crate) fn get(&self, task: TaskIndex) -> Option<&TaskRecord> {
        self.rows.get(&task)
    }

    pub(crate) fn get_mut(&mut self, task: TaskIndex) -> Option<&mut TaskRecord> {
        Arc::make_mut(&mut self.rows).get_mut(&task)
    }

    /// The candidate of each attempt; empty before the task started.
    pub(crate) fn assigned(&self, task: TaskIndex) -> &[CandidateIndex] {
        self.rows.get(&task).map_or(&[], |row| &row.assigned)
    }

    /// All started tasks, sorted.
    pub(crate) fn rows(&self) -> impl DoubleEndedIterator<Item = (TaskIndex, &TaskRecord)> {
        self.rows.iter().map(|(task, row)| (*task, row))
    }

    /// The attempts of all running tasks.
    pub(crate) fn all_attempts_mut(&mut self) -> impl Iterator<Item = &mut TaskAttempts> {
        Arc::make_mut(&mut self.rows).values_mut().filter_map(|row| match &mut row.state {
            TaskState::Open(attempts) => Some(&mut **attempts),
            _ => None,
        })
    }

    /// Adds a task that starts now.
    pub(crate) fn begin(&mut self, task: TaskIndex, row: TaskRecord) {
        Arc::make_mut(&mut self.rows).insert(task, row);
    }

    /// Ends the tasks from `from` on that have not started. Returns the start and length of each
    /// range.
    pub(crate) fn end_rest(
        &mut self,
        mut from: TaskIndex,
        why: &NotAgreed,
    ) -> Vec<(TaskIndex, u32)> {
        let mut ranges = Vec::new();
        for end in self.rows.range(from..).map(|(task, _)| task.0).chain([self.count]) {
            if let count @ 1.. = end.saturating_sub(from.0) {
                self.ended.insert(from, EndedRange { count, why: why.clone() });
                ranges.push((from, count));
            }
            from = TaskIndex(end.saturating_add(1));
        }
        ranges
    }

    /// Why a task ended that never started.
    pub(crate) fn why(&self, task: TaskIndex) -> Option<&NotAgreed> {
        let (from, ended) = self.ended.range(..=task).next_back()?;
        (task.0 - from.0 < ended.count).then_some(&ended.why)
    }

    /// Ranges of tasks that ended before they started: the first task, their number, and the
    /// reason.
    pub(crate) fn ranges(&self) -> impl Iterator<Item = (TaskIndex, u32, &NotAgreed)> {
        self.ended.iter().map(|(from, ended)| (*from, ended.count, &ended.why))
    }

    /// Whether tasks ended because the submitter cancelled the job.
    pub(crate) fn has_cancelled(&self) -> bool {
        let is_cancelled = |state: &TaskState| {
            matches!(state, TaskState::Unsettled { why: NotAgreed::Cancelled, .. })
        };
        self.rows().any(|(_, row)| is_cancelled(&row.state))
            || self.ranges().any(|(.., why)| *why == NotAgreed::Cancelled)
    }

    /// Converts the earlier format, which has a row for each task.
    fn from_rows(all: Vec<TaskRecord>) -> Self {
        let mut tasks = Self::new(u32::try_from(all.len()).unwrap_or(u32::MAX));
        for (task, row) in (0..).map(TaskIndex).zip(all) {
            match row.state {
                TaskState::Waiting => {}
                TaskState::Unsettled { why, .. } if row.assigned.is_empty() => {
                    let last = tasks.ended.last_entry();
                    let mut last = last.filter(|l| l.key().0 + l.get().count == task.0);
                    match last.as_mut().map(|last| last.get_mut()).filter(|l| l.why == why) {
                        Some(last) => last.count += 1,
                        None => {
                            tasks.ended.insert(task, EndedRange { count: 1, why });
                        }
                    }
                }
                _ => tasks.begin(task, row),
            }
        }
        tasks
    }
}

/// The fields of [`Tasks`], for reading.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TasksForm {
    count: u32,
    #[serde(with = "pairs")]
    rows: BTreeMap<TaskIndex, TaskRecord>,
    #[serde(with = "pairs")]
    ended: BTreeMap<TaskIndex, EndedRange>,
}

/// Reads both formats. An untagged enum would read keys and signatures as text.
struct TasksVisitor;

impl<'de> de::Visitor<'de> for TasksVisitor {
    type Value = Tasks;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a table of tasks, or a list with a row for each")
    }

    fn visit_seq<A: de::SeqAccess<'de>>(self, seq: A) -> Result<Tasks, A::Error> {
        Vec::deserialize(de::value::SeqAccessDeserializer::new(seq)).map(Tasks::from_rows)
    }

    fn visit_map<A: de::MapAccess<'de>>(self, map: A) -> Result<Tasks, A::Error> {
        let TasksForm { count, rows, ended } =
            TasksForm::deserialize(de::value::MapAccessDeserializer::new(map))?;
        Ok(Tasks { count, rows: Arc::new(rows), ended })
    }
}

impl<'de> Deserialize<'de> for Tasks {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(TasksVisitor)
    }
}
