//! The service `Jobs`.

mod events;
mod order;
mod state;

use crate::{
    error::status,
    fields::parse,
    files::chunks,
    pb::{self, jobs_server::Jobs},
    session::{Messages, RpcResult, Session, objects},
};
use api::{
    ApiError, Code, TaskResult, path,
    request::list::{CancelJob, CloseJob, GetJob, GetReceipt, ListJobs, ListResults, OrderJob},
};
use futures::{StreamExt, TryStreamExt, stream};
use prost::Message;
use protocol::{JobEvent, JobId, TaskIndex};
use tonic::{Request, Response, Status};

/// A page of results stays below the 4 MiB that clients accept by default.
const MAX_PAGE_BYTES: usize = 3 << 20;

#[tonic::async_trait]
impl Jobs for Session {
    type WatchJobStream = Messages<pb::JobEvent>;
    type GetReceiptStream = Messages<pb::Chunk>;

    async fn order_job(
        &self,
        request: Request<pb::OrderJobRequest>,
    ) -> RpcResult<pb::OrderJobResponse> {
        let order = order::job_order(request.into_inner()).map_err(status)?;
        Ok(Response::new(self.call(OrderJob { order }).await?.into()))
    }

    async fn add_tasks(
        &self,
        request: Request<pb::AddTasksRequest>,
    ) -> RpcResult<pb::AddTasksResponse> {
        let request = order::added_tasks(request.into_inner()).map_err(status)?;
        let added = self.call(request).await?;
        Ok(Response::new(pb::AddTasksResponse { first: added.first.0, tasks: added.tasks }))
    }

    async fn close_job(
        &self,
        request: Request<pb::CloseJobRequest>,
    ) -> RpcResult<pb::CloseJobResponse> {
        let job = job_id(&request.into_inner().job)?;
        self.call(CloseJob { job }).await?;
        Ok(Response::new(pb::CloseJobResponse {}))
    }

    async fn get_job(&self, request: Request<pb::GetJobRequest>) -> RpcResult<pb::GetJobResponse> {
        let pb::GetJobRequest { job, first } = request.into_inner();
        let request = GetJob { job: job_id(&job)?, from: TaskIndex(first) };
        Ok(Response::new(self.call(request).await?.into()))
    }

    async fn list_jobs(&self, _: Request<pb::ListJobsRequest>) -> RpcResult<pb::ListJobsResponse> {
        let jobs = self.call(ListJobs {}).await?.into_iter().map(Into::into).collect();
        Ok(Response::new(pb::ListJobsResponse { jobs }))
    }

    async fn cancel_job(
        &self,
        request: Request<pb::CancelJobRequest>,
    ) -> RpcResult<pb::CancelJobResponse> {
        let job = job_id(&request.into_inner().job)?;
        self.call(CancelJob { job }).await?;
        Ok(Response::new(pb::CancelJobResponse {}))
    }

    async fn watch_job(
        &self,
        request: Request<pb::WatchJobRequest>,
    ) -> RpcResult<Self::WatchJobStream> {
        let job = job_id(&request.into_inner().job)?;
        let body = self.get(format!("{}/{job}/events", path::JOBS_PATH), None).await?;
        Ok(Response::new(until_finished(objects(body))))
    }

    async fn list_results(
        &self,
        request: Request<pb::ListResultsRequest>,
    ) -> RpcResult<pb::ListResultsResponse> {
        let pb::ListResultsRequest { job, first } = request.into_inner();
        let request = ListResults { job: job_id(&job)?, from: TaskIndex(first) };
        Ok(Response::new(page(first, self.call(request).await?)))
    }

    async fn get_receipt(
        &self,
        request: Request<pb::GetReceiptRequest>,
    ) -> RpcResult<Self::GetReceiptStream> {
        let job = job_id(&request.into_inner().job)?;
        Ok(Response::new(chunks(self.send(GetReceipt { job }).await?)))
    }
}

fn job_id(text: &str) -> Result<JobId, Status> {
    parse("job", text).map_err(status)
}

/// The status `OK` must mean that the job is finished, so any other end is an error.
fn until_finished(events: Messages<JobEvent>) -> Messages<pb::JobEvent> {
    let messages = stream::try_unfold(Some(events), |events| async move {
        let Some(mut events) = events else { return Ok(None) };
        let event = events.try_next().await?.ok_or_else(|| {
            let error =
                ApiError::new(Code::Cut, "the node stopped sending events; the job goes on");
            status(error.next("call WatchJob again"))
        })?;
        let is_last = matches!(event, JobEvent::Finished { .. });
        Ok::<_, Status>(Some((pb::JobEvent::from(event), (!is_last).then_some(events))))
    });
    messages.boxed()
}

/// As many results as fit into a page, and at least one.
fn page(first: u32, results: Vec<TaskResult>) -> pb::ListResultsResponse {
    let next = first.saturating_add(path::TASKS as u32);
    let (mut page, mut size_bytes) = (pb::ListResultsResponse { results: Vec::new(), next }, 0);
    for result in results.into_iter().map(pb::TaskResult::from) {
        size_bytes += result.encoded_len();
        if size_bytes > MAX_PAGE_BYTES && !page.results.is_empty() {
            page.next = result.task;
            break;
        }
        page.results.push(result);
    }
    page
}
