//! Tells what the tasks of a job were given, and when they ran.

use super::{listed_tables::places_of, programs::script_of, requests::FoundJob};
use crate::api_service::ApiService;
use api::{
    ApiError, Code,
    request::list::{GetTaskDefinition, GetTimeline},
    view::{TaskDefinition, TaskFile, Timeline},
};
use futures::FutureExt;
use node_core::{
    RoutesTo,
    errors::{internal, unavailable},
};
use protocol::{Input, JobId, TaskIndex, TaskTable};
use work::Work;

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on(|api, GetTaskDefinition { job, task }, call| {
        api.if_visible(call.caller, job, api.task_definition(job, task)).boxed()
    });
    routes.on(|api, GetTimeline { job }, call| {
        api.if_visible(call.caller, job, api.timeline(job)).boxed()
    });
}

impl ApiService {
    async fn timeline(&self, job: JobId) -> Result<Option<Timeline>, ApiError> {
        self.find_job(job).await?;
        self.home().timeline(job).await.map_err(internal)
    }

    async fn task_definition(
        &self,
        job: JobId,
        task: TaskIndex,
    ) -> Result<TaskDefinition, ApiError> {
        let place = move |work: &Work| places_of(work.job(&job)?, [task].into_iter()).pop();
        let place = self.home().cluster.read(place).await.map_err(unavailable)?;
        let definition = if let Some((first, table)) = place {
            definition_of(&self.table(job, table).await?, TaskIndex(task.0 - first.0))
        } else if let FoundJob::Finished(summary) = self.find_job(job).await? {
            let body = self.receipt_body(&summary).await?;
            let found = body.tables().find(task);
            found.and_then(|(table, index)| definition_of(table, index))
        } else {
            None
        };
        definition.ok_or_else(|| {
            ApiError::new(Code::NotFound, format!("the job has no task {task}"))
                .next(format!("list its tasks with: polity job describe {job} --tasks"))
        })
    }
}

fn definition_of(table: &TaskTable, index: TaskIndex) -> Option<TaskDefinition> {
    let alone = table.only(&[index.0 as usize]);
    let task = alone.rows().first()?;
    let shared = &alone.common().inputs;
    let file = |input: &Input| TaskFile {
        path: input.name.clone(),
        cid: input.cid,
        size_bytes: input.size_bytes,
    };
    let script = script_of(&alone);
    let omitted = |count: usize| count.saturating_sub(TaskDefinition::MAX_FILES) as u64;
    Some(TaskDefinition {
        script: alone.inputs().find(|input| Some(&input.name) == script.as_ref()).map(file),
        arguments: alone.args_of(task),
        environment: alone.env_of(task).into_iter().collect(),
        inputs: task.inputs.iter().take(TaskDefinition::MAX_FILES).map(file).collect(),
        shared_inputs: shared.iter().take(TaskDefinition::MAX_FILES).map(file).collect(),
        omitted_inputs: omitted(task.inputs.len()) + omitted(shared.len()),
        stdin: task.stdin,
    })
}
