//! All task tables of a job, so that its tasks are found by their index in the job.

use crate::{Addition, Job, TaskIndex, TaskKey, TaskSpec, TaskTable};
use std::borrow::Cow;

/// The table of an order, or the tables that were added to a standing order.
#[derive(Clone, Debug)]
pub struct JobTables<'a> {
    /// The first task of each table, in order.
    tables: Vec<(TaskIndex, &'a TaskTable)>,
    tasks: u32,
}

impl<'a> JobTables<'a> {
    /// `added` are the tables that were added to a standing order, in order; none for any other
    /// job.
    pub fn new(table: &'a TaskTable, added: &'a [TaskTable]) -> Self {
        let (mut tables, mut tasks) = (Vec::with_capacity(1 + added.len()), 0_u32);
        for table in std::iter::once(table).chain(added).filter(|table| !table.is_empty()) {
            tables.push((TaskIndex(tasks), table));
            tasks = tasks.saturating_add(u32::try_from(table.len()).unwrap_or(u32::MAX));
        }
        Self { tables, tasks }
    }

    /// Only the table of an addition to a standing order, or of another job.
    pub fn only(addition: Option<&Addition>, table: &'a TaskTable) -> Self {
        let first = addition.map_or(TaskIndex(0), |addition| addition.first);
        let count = u32::try_from(table.len()).unwrap_or(u32::MAX);
        Self { tables: vec![(first, table)], tasks: first.0.saturating_add(count) }
    }

    /// The tasks of all tables, in order.
    pub fn tasks(&self) -> impl Iterator<Item = TaskIndex> + use<> {
        let first = self.tables.first().map_or(0, |(first, _)| first.0);
        (first..self.tasks).map(TaskIndex)
    }

    /// The tables, in order.
    pub fn tables(&self) -> impl ExactSizeIterator<Item = &'a TaskTable> + '_ {
        self.tables.iter().map(|(_, table)| *table)
    }

    /// The number of tasks of the job.
    pub fn len(&self) -> u32 {
        self.tasks
    }

    pub fn is_empty(&self) -> bool {
        self.tasks == 0
    }

    /// The table that a task is in, and its index there.
    pub fn find(&self, task: TaskIndex) -> Option<(&'a TaskTable, TaskIndex)> {
        let after = self.tables.partition_point(|(first, _)| *first <= task);
        let (first, table) = self.tables.get(after.checked_sub(1)?)?;
        let index = TaskIndex(task.0 - first.0);
        ((index.0 as usize) < table.len()).then_some((table, index))
    }

    pub fn task(&self, task: TaskIndex) -> Option<Cow<'a, TaskSpec>> {
        let (table, index) = self.find(task)?;
        table.task_of(index)
    }

    /// A task without the common files.
    pub fn row(&self, task: TaskIndex) -> Option<Cow<'a, TaskSpec>> {
        let (table, index) = self.find(task)?;
        table.row_of(index.0 as usize)
    }

    pub fn name(&self, task: TaskIndex) -> Option<Cow<'a, str>> {
        let (table, index) = self.find(task)?;
        table.name(index.0 as usize)
    }

    /// The digest of everything that the result of a task depends on.
    pub fn key_of(&self, job: &Job, task: TaskIndex) -> Option<TaskKey> {
        let (table, index) = self.find(task)?;
        let row = table.row_of(index.0 as usize)?;
        Some(job.key_of_seed(table, table.seed_of_row(&job.seed, &row)))
    }

    /// The tables that the home added to this order.
    pub(crate) fn additions(&self, job: &Job) -> Vec<Addition> {
        let addition = |(first, table): &(TaskIndex, &TaskTable)| Addition {
            first: *first,
            table: table.cid(),
            home: None,
        };
        self.tables.iter().filter(|(first, _)| job.is_added(*first)).map(addition).collect()
    }
}
