//! Lists what the tasks of a job printed and wrote.

use super::{
    listed_tables::places_of,
    requests::{FoundJob, listed_tasks, task_name},
};
use crate::api_service::ApiService;
use api::{
    ApiError, TaskResult, path,
    request::list::{FindResults, ListResults},
};
use futures::FutureExt;
use node_core::{
    RoutesTo,
    errors::{unavailable, unknown_job},
};
use protocol::{Height, JobId, Outcome, TaskIndex};
use work::{TaskStatus, Work};

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on(|api, ListResults { job, from }, call| {
        api.if_visible(call.caller, job, api.list_results(job, from)).boxed()
    });
    routes.on(|api, FindResults { keys }, _| {
        async move { api.home().find_results(&keys).await }.boxed()
    });
}

impl ApiService {
    async fn list_results(&self, job: JobId, from: TaskIndex) -> Result<Vec<TaskResult>, ApiError> {
        let agreed = move |work: &Work| {
            let record = work.job(&job)?;
            let outcome = |task: TaskIndex| match record.task_status(task)? {
                TaskStatus::Agreed(outcome) => Some((Outcome { task, ..outcome.clone() }, None)),
                TaskStatus::Final(outcome, height) => {
                    Some((Outcome { task, ..outcome.clone() }, Some(height)))
                }
                _ => None,
            };
            let outcomes: Vec<_> =
                listed_tasks(from, record.whole_tasks()).filter_map(outcome).collect();
            let places = places_of(record, outcomes.iter().map(|(outcome, _)| outcome.task));
            Some((places, outcomes))
        };
        let live = self.home().cluster.read(agreed).await.map_err(unavailable)?;
        if let Some((places, outcomes)) = live {
            let tables = self.listed_tables(job, places).await.map_err(|(_, error)| error)?;
            let result = |(outcome, height): (Outcome, Option<Height>)| {
                TaskResult::of(tables.name(outcome.task), &outcome, height)
            };
            return Ok(outcomes.into_iter().map(result).collect());
        }
        match self.find_job(job).await? {
            // The job was admitted a moment ago.
            FoundJob::Live => Err(unknown_job(&job)),
            FoundJob::Finished(summary) => self.results_in(&summary, from).await,
        }
    }

    async fn results_in(
        &self,
        summary: &work::Summary,
        from: TaskIndex,
    ) -> Result<Vec<TaskResult>, ApiError> {
        let (receipt, report) = &*self.verified_receipt(summary).await?;
        let tables = receipt.body.tables();
        let listed = from.0..from.0.saturating_add(path::TASKS as u32);
        let is_listed = |outcome: &&Outcome| {
            listed.contains(&report.segments.task_of(outcome.task).0)
                && !receipt.body.is_checkpoint(outcome)
        };
        let result = |outcome: &Outcome| {
            let height = report.settled.get(&outcome.task).map(|settled| settled.height);
            let task = report.segments.task_of(outcome.task);
            TaskResult { task, ..TaskResult::of(task_name(&tables, task), outcome, height) }
        };
        let mut results: Vec<_> =
            receipt.body.all_outcomes().filter(is_listed).map(result).collect();
        results.sort_by_key(|result| result.task);
        Ok(results)
    }
}
