//! Implements [`NodeApi`] for a remote node: sends the requests of [`crate::path`] over HTTP.

mod body;
mod cluster;
mod exchange;
mod files;
mod storage;

use crate::{
    ApiError, Code, NodeApi, Submission,
    error::malformed_answer,
    event_line,
    frame::Frame,
    node_api::{JobEvents, Reply},
    path,
    request::{AnyAnswer, AnyRequest, Caller, HttpRequest, RequestHandler},
};
use bytes::{Bytes, BytesMut};
use exchange::{Request, Response, exchange};
use futures::{FutureExt, StreamExt, future, stream};
use protocol::{
    JobEvent, JobId,
    port::{Answer, Events, Stream},
};
use serde::de::DeserializeOwned;
use std::{io, sync::Arc};
use zeroize::Zeroizing;

/// Opens connections to the node. The caller provides the transport.
pub trait Connect: Send + Sync + 'static {
    /// Opens a new connection. An [`ApiError`] inside the error reaches the caller as it is.
    fn connect(&self) -> Answer<'static, io::Result<Stream>>;
}

/// A client for a node that is reached over HTTP.
pub struct Client<C> {
    connect: C,
    host: String,
    token: Arc<Zeroizing<String>>,
    /// The id that the node's log shows for these requests.
    request: Option<String>,
}

impl<C: Connect> Client<C> {
    /// Creates a client. `host` is the value of the `Host` header (`127.0.0.1:PORT`), `token` the
    /// content of the token file.
    pub fn new(connect: C, host: String, token: String) -> Self {
        Self { connect, host, token: Arc::new(Zeroizing::new(token)), request: None }
    }

    /// Sets the id that the node's log shows for the requests of this client: see
    /// [`path::REQUEST_ID`].
    pub fn with_request_id(self, request: String) -> Self {
        Self { request: Some(request), ..self }
    }

    /// The earlier name of [`Self::with_request_id`].
    #[deprecated(note = "use `with_request_id`")]
    pub fn called(self, request: String) -> Self {
        self.with_request_id(request)
    }

    async fn send(
        &self,
        method: &'static str,
        path: String,
        media: &'static str,
        body: Body,
    ) -> Result<Response, ApiError> {
        let stream = self.open().await?;
        let request = Request {
            method,
            path,
            host: self.host.clone(),
            token: self.token.clone(),
            request: self.request.clone(),
            media,
            body,
        };
        let response = exchange(stream, request).await?;
        if response.status < 400 {
            return Ok(response);
        }
        Err(error_of(response).await)
    }

    async fn open(&self) -> Result<Stream, ApiError> {
        self.connect.connect().await.map_err(|error| {
            if let Some(known) = error.get_ref().and_then(|it| it.downcast_ref::<ApiError>()) {
                return known.clone();
            }
            ApiError::new(Code::Unreachable, format!("no node answers at {}: {error}", self.host))
                .next("start one with: polity up")
        })
    }
}

async fn error_of(Response { status, body }: Response) -> ApiError {
    let unknown =
        |_| ApiError::new(Code::Unknown, format!("the node answered with status {status}"));
    match collect(body, path::REQUEST_BYTES).await {
        Ok(bytes) => serde_json::from_slice(&bytes).unwrap_or_else(unknown),
        Err(error) => error,
    }
}

/// The body of a request.
enum Body {
    Empty,
    Whole(Bytes),
    Stream(Events<Result<Bytes, ApiError>>),
}

fn json<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ApiError> {
    serde_json::from_slice(bytes).map_err(malformed_answer)
}

async fn collect(
    mut body: Events<Result<Bytes, ApiError>>,
    limit_bytes: usize,
) -> Result<Bytes, ApiError> {
    let mut all = BytesMut::new();
    while let Some(piece) = body.next().await {
        let piece = piece?;
        if all.len() + piece.len() > limit_bytes {
            return Err(malformed_answer(format!("more than {limit_bytes} bytes")));
        }
        all.extend_from_slice(&piece);
    }
    Ok(all.freeze())
}

/// Decodes the event stream of a job.
fn job_events(body: Events<Result<Bytes, ApiError>>) -> JobEvents {
    let cut = || {
        ApiError::new(Code::Cut, "the node stopped answering; the job goes on")
            .next("check its progress with: polity job list")
    };
    event_stream(body, |event| matches!(event, JobEvent::Finished { .. }), cut)
}

/// Decodes an event stream. A stream that ends without a last event was cut.
fn event_stream<E: DeserializeOwned + Send + 'static>(
    body: Events<Result<Bytes, ApiError>>,
    is_last: fn(&E) -> bool,
    cut: fn() -> ApiError,
) -> Events<Result<E, ApiError>> {
    let lines = body::lines(body).map(|line| line.and_then(|line| event_line::decode(&line)));
    // The stream ends after the last event or the first error.
    stream::unfold(Some(lines.boxed()), move |lines| async move {
        let mut lines = lines?;
        match lines.next().await {
            Some(Ok(event)) if is_last(&event) => Some((Ok(event), None)),
            Some(Ok(event)) => Some((Ok(event), Some(lines))),
            Some(Err(error)) => Some((Err(error), None)),
            None => Some((Err(cut()), None)),
        }
    })
    .boxed()
}

impl<C: Connect> NodeApi for Client<C> {
    fn connect_service(&self, service: String, slot: Option<String>) -> Reply<'_, Stream> {
        let query = slot
            .map(|slot| format!("?slot={}", crate::request::escaped(&slot)))
            .unwrap_or_default();
        let path = format!(
            "{}/{}/connection{query}",
            path::SERVICES_PATH,
            crate::request::escaped(&service)
        );
        Box::pin(async move {
            match exchange::upgrade(self.open().await?, &path, &self.host, &self.token).await? {
                Ok(stream) => Ok(stream),
                Err(response) => Err(error_of(response).await),
            }
        })
    }

    fn submit(&self, submission: Submission) -> Reply<'_, JobEvents> {
        let Submission { order, after, blobs } = submission;
        let held = (!after.is_empty()).then_some(Frame::After(after));
        let first = held.into_iter().chain([Frame::Order(Box::new(order))]);
        let first = stream::iter(first.map(Ok));
        let rest = blobs.map(|blob| blob.map(|(cid, bytes)| Frame::Blob(cid, bytes)));
        let end = stream::once(future::ready(Ok(Frame::End)));
        let frames = first.chain(rest).chain(end).map(|frame| frame.map(|frame| frame.encode()));
        let body = Body::Stream(frames.boxed());
        async move {
            let response = self.send("POST", path::JOBS_PATH.into(), path::FRAMES, body).await?;
            Ok(job_events(response.body))
        }
        .boxed()
    }

    fn events(&self, job: JobId) -> Reply<'_, JobEvents> {
        async move {
            let path = format!("{}/{job}/events", path::JOBS_PATH);
            let response = self.send("GET", path, path::NDJSON, Body::Empty).await?;
            Ok(job_events(response.body))
        }
        .boxed()
    }

    fn results_archive(&self, _: Caller, job: JobId) -> Reply<'_, crate::ArchiveBytes> {
        async move {
            let path = format!("{}/{job}/archive", path::JOBS_PATH);
            Ok(self.send("GET", path, path::BYTES, Body::Empty).await?.body)
        }
        .boxed()
    }

    fn changes(&self) -> Reply<'_, crate::ChangeEvents> {
        async move {
            let path = path::EVENTS_PATH.into();
            let response = self.send("GET", path, path::NDJSON, Body::Empty).await?;
            let cut = || ApiError::new(Code::Cut, "the node stopped answering");
            Ok(event_stream(response.body, |_| false, cut))
        }
        .boxed()
    }
}

impl<C: Connect> RequestHandler for Client<C> {
    /// The node decides by the client's token who the caller is.
    fn answer(&self, _: Caller, request: AnyRequest) -> Reply<'_, AnyAnswer> {
        async move {
            let HttpRequest { method, path, body } = request.encode()?;
            let body = if body.is_empty() { Body::Empty } else { Body::Whole(body) };
            let response = self.send(method, path, path::JSON, body).await?;
            request.decode_answer(collect(response.body, path::ANSWER_BYTES).await?)
        }
        .boxed()
    }
}
