//! The task tables that a list of tasks of a running job needs.

use crate::api_service::ApiService;
use api::ApiError;
use objects::Cid;
use protocol::{Addition, JobId, TaskIndex, TaskSpec, TaskTable};
use std::borrow::Cow;
use work::JobRecord;

/// Tables, each with the index of its first task in the job, in order.
pub(crate) struct ListedTables(Vec<(TaskIndex, TaskTable)>);

/// The places of the tables that have these tasks, which are in order.
pub(crate) fn places_of(
    record: &JobRecord,
    tasks: impl Iterator<Item = TaskIndex>,
) -> Vec<(TaskIndex, Cid)> {
    let order = &record.order().payload;
    if !order.kind.accepts_tasks() {
        return vec![(TaskIndex(0), order.table)];
    }
    let added = tasks.filter_map(|task| record.addition_of(task));
    let mut places: Vec<_> = added.map(|Addition { first, table, .. }| (first, table)).collect();
    places.dedup();
    places
}

impl ApiService {
    /// Reads tables.
    ///
    /// # Errors
    /// The CID of a table that cannot be had, and why.
    pub(crate) async fn listed_tables(
        &self,
        job: JobId,
        places: Vec<(TaskIndex, Cid)>,
    ) -> Result<ListedTables, (Cid, ApiError)> {
        let mut tables = Vec::with_capacity(places.len());
        for (first, cid) in places {
            tables.push((first, self.table(job, cid).await.map_err(|error| (cid, error))?));
        }
        Ok(ListedTables(tables))
    }
}

impl ListedTables {
    pub(crate) fn task(&self, task: TaskIndex) -> Option<Cow<'_, TaskSpec>> {
        let (table, at) = self.find(task)?;
        table.task(at)
    }

    fn find(&self, task: TaskIndex) -> Option<(&TaskTable, usize)> {
        let after = self.0.partition_point(|(first, _)| *first <= task);
        let (first, table) = self.0.get(after.checked_sub(1)?)?;
        Some((table, (task.0 - first.0) as usize))
    }

    pub(crate) fn name(&self, task: TaskIndex) -> String {
        self.find(task).and_then(|(table, at)| table.name(at)).unwrap_or_default().into_owned()
    }
}
