//! The state of the REST handlers, and those that take jobs and send streams of events.

use crate::{
    error_response::ErrorResponse,
    listed_request::ListedRequest,
    submit::{self, SubmissionForm},
};
use api::{
    ApiError, Code, NodeApi, event_line, path,
    request::{Caller, Request, Scope, call_as, encode_answer, list::OrderJob},
};
use axum::{
    Extension,
    body::Body,
    extract::{self, Path, State},
    http::header,
    response::{IntoResponse, Response},
};
use futures::StreamExt;
use protocol::{JobId, port::Events};
use serde::Serialize;
use std::{sync::Arc, time::Duration};
use tokio::sync::Semaphore;

/// Events that are written to the client in one chunk, if they are available.
const EVENTS_PER_CHUNK: usize = 256;

/// State that all handlers share.
#[derive(Clone)]
pub(crate) struct ApiState {
    pub(crate) api: Arc<dyn NodeApi>,
    pub(crate) idle_timeout: Duration,
    /// One permit for each file that is being sent.
    pub(crate) files: Arc<Semaphore>,
    /// One permit for each connection to a service.
    pub(crate) tunnels: Arc<Semaphore>,
    /// One permit for each chunk of a snapshot that is in memory.
    pub(crate) chunks: Arc<Semaphore>,
}

impl ApiState {
    /// Checks the right for a route that is open to guests. A guest gets its own view of the node.
    pub(crate) fn open_to_guests(self, caller: &Caller, scope: Scope) -> Result<Self, ApiError> {
        match caller.check(scope) {
            Ok(()) => Ok(self),
            Err(refusal) => Ok(Self { api: self.api.for_guest(caller).ok_or(refusal)?, ..self }),
        }
    }
}

pub(crate) type HandlerResult = Result<Response, ErrorResponse>;

/// Gives a request to the node, and encodes its answer.
pub(crate) async fn respond<R: Request>(
    state: &ApiState,
    caller: Caller,
    request: R,
) -> HandlerResult {
    let answer = call_as(&*state.api, caller, request).await?;
    let (media, bytes) = encode_answer::<R>(&answer)?;
    Ok(([(header::CONTENT_TYPE, media)], bytes).into_response())
}

/// Takes a job in either form: an order as JSON, which the node signs, or frames with a signed one.
pub(crate) async fn submit_job(
    State(state): State<ApiState>,
    Extension(caller): Extension<Caller>,
    request: extract::Request,
) -> HandlerResult {
    let state = state.open_to_guests(&caller, Scope::Submit)?;
    let body = match submit::form(request, state.idle_timeout).await? {
        SubmissionForm::Json(request) => {
            return ListedRequest::of::<OrderJob>()
                .answer(&state, caller, Vec::new(), request)
                .await;
        }
        SubmissionForm::Frames(body) => body,
    };
    let submission = submit::read(body, state.idle_timeout).await?;
    let events = state.api.submit(submission).await?;
    Ok(events_response(events))
}

pub(crate) async fn job_events(
    State(state): State<ApiState>,
    Extension(caller): Extension<Caller>,
    Path(job): Path<String>,
) -> HandlerResult {
    let state = state.open_to_guests(&caller, Scope::Read)?;
    let job: JobId = job.parse().map_err(malformed)?;
    Ok(events_response(state.api.events_for(caller, job).await?))
}

pub(crate) async fn changes(
    State(state): State<ApiState>,
    Extension(caller): Extension<Caller>,
) -> HandlerResult {
    let state = state.open_to_guests(&caller, Scope::Read)?;
    Ok(events_response(state.api.changes().await?))
}

pub(crate) async fn unknown_path() -> ErrorResponse {
    ErrorResponse(
        ApiError::new(Code::NotFound, "this node has no such path")
            .next("if your program is newer than the node, update the node"),
    )
}

pub(crate) async fn unsupported_method() -> ErrorResponse {
    ErrorResponse(ApiError::new(Code::Unsupported, "this path has no such method"))
}

pub(crate) fn events_response<E: Serialize + Send + 'static>(
    events: Events<Result<E, ApiError>>,
) -> Response {
    // Events that are ready at the same time share one chunk.
    let lines = events.ready_chunks(EVENTS_PER_CHUNK).map(|events| {
        Ok::<_, std::convert::Infallible>(
            events.iter().map(event_line::encode).collect::<Vec<_>>().concat(),
        )
    });
    ([(header::CONTENT_TYPE, path::NDJSON)], Body::from_stream(lines)).into_response()
}

pub(crate) fn malformed(reason: impl ToString) -> ApiError {
    ApiError::new(Code::Malformed, reason.to_string())
}
