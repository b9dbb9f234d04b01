//! An HTTP server with the routes of OpenAI's API for chats, embeddings and the list of models.

mod chat;
mod delivery;
mod embeddings;
mod error;
mod jobs;
mod question;
mod responses;
mod shared_job;
mod surrogates;
mod token_ids;

use api::{
    EntryInfo, NodeApi,
    request::{Caller, list::SearchNames},
};
use bytes::Bytes;
use chat::ChatRequest;
use client::{DataDir, Failure, connect, names, request_body};
use delivery::Form;
use embeddings::EmbeddingsRequest;
use error::HttpError;
use futures::{
    Stream, StreamExt, TryStreamExt,
    stream::{self, FuturesUnordered, LocalBoxStream},
};
use http_body_util::StreamBody;
use hyper::{
    Method, Request, Response, StatusCode,
    body::{Frame, Incoming},
    header::{self, AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderValue},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use identity::Digest;
use jobs::NewJob;
use percent_encoding::percent_decode_str;
use protocol::{JobId, Verification};
use question::Question;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use shared_job::SharedJob;
use std::{cell::RefCell, collections::VecDeque, convert::Infallible, io, rc::Rc, time::Duration};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{Notify, Semaphore},
};

const MAX_CONNECTIONS: usize = 256;
/// Jobs that run at once, and requests that are read at once. Others wait.
const MAX_JOBS: usize = 16;
const MAX_BODY_BYTES: usize = 32 << 20;
/// How long a client may be silent while it sends a body.
const BODY_TIMEOUT: Duration = Duration::from_secs(60);
const MAX_LISTED_MODELS: usize = 10_000;
/// The server gives out the receipts of this many of its latest jobs, and of no other jobs.
const MAX_RECEIPTS: usize = 100_000;
const RECEIPTS_PATH: &str = "/v1/receipts/";
const RESULTS_PATH: &str = "/v1/results/";
const VERIFY_HEADER: &str = "polity-verify";

type Reply = Response<StreamBody<LocalBoxStream<'static, io::Result<Frame<Bytes>>>>>;

/// Orders jobs with the owner's key, for every client that has the API key.
pub struct Server {
    data: DataDir,
    /// Comparing digests does not show how much of a guessed key is right.
    key_digest: Digest,
    verify: Option<Verification>,
    allowed_origins: Vec<String>,
    reading_slots: Semaphore,
    job_slots: Semaphore,
    jobs: RefCell<Vec<Rc<SharedJob>>>,
    /// Jobs that [`Self::serve`] has yet to start. They must outlive their connections.
    new_jobs: RefCell<Vec<NewJob>>,
    has_new_jobs: Notify,
    served_jobs: RefCell<VecDeque<JobId>>,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a text or a list of texts")]
enum Texts {
    One(String),
    Many(Vec<String>),
}

impl Texts {
    fn to_vec(&self) -> Vec<String> {
        match self {
            Self::One(text) => vec![text.clone()],
            Self::Many(texts) => texts.clone(),
        }
    }
}

impl Server {
    /// `verify` applies to requests without the header `Polity-Verify`.
    pub fn new(
        data: DataDir,
        api_key: &str,
        verify: Option<Verification>,
        allowed_origins: Vec<String>,
    ) -> Self {
        Self {
            data,
            key_digest: Digest::plain(api_key.as_bytes()),
            verify,
            allowed_origins,
            reading_slots: Semaphore::new(MAX_JOBS),
            job_slots: Semaphore::new(MAX_JOBS),
            jobs: RefCell::default(),
            new_jobs: RefCell::default(),
            has_new_jobs: Notify::new(),
            served_jobs: RefCell::default(),
        }
    }

    /// Serves until the future is dropped, or the listener fails. `warn` gets the failures that
    /// concern no client.
    pub async fn serve(&self, listener: TcpListener, warn: impl Fn(&Failure)) -> io::Error {
        let mut connections = FuturesUnordered::new();
        let mut jobs = FuturesUnordered::new();
        loop {
            tokio::select! {
                accepted = listener.accept(), if connections.len() < MAX_CONNECTIONS => {
                    match accepted {
                        Ok((stream, _)) => connections.push(self.serve_connection(stream)),
                        Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                        Err(error) => return error,
                    }
                }
                // A connection that breaks or times out concerns only its client.
                Some(_) = connections.next() => {}
                () = self.has_new_jobs.notified() => {
                    for new in self.new_jobs.take() {
                        jobs.push(self.drive(new));
                    }
                }
                Some(ended) = jobs.next() => {
                    if let Err(failure) = &ended {
                        warn(failure);
                    }
                }
            }
        }
    }

    async fn serve_connection(&self, stream: TcpStream) -> hyper::Result<()> {
        let service = service_fn(move |request: Request<Incoming>| async move {
            let cors = self.cors_headers(request.headers());
            let mut reply = match *request.method() {
                Method::OPTIONS => preflight(!cors.is_empty()),
                _ => self.route(request).await.unwrap_or_else(HttpError::reply),
            };
            reply.headers_mut().extend(cors);
            Ok::<_, Infallible>(reply)
        });
        // With a timer, hyper closes a connection that sends no request for 30 s.
        let mut builder = http1::Builder::new();
        builder.timer(TokioTimer::new()).serve_connection(TokioIo::new(stream), service).await
    }

    async fn route(&self, request: Request<Incoming>) -> Result<Reply, HttpError> {
        let (head, body) = request.into_parts();
        self.check_key(&head.headers)?;
        let verify = verification(&head.headers)?;
        let path = percent_decode_str(head.uri.path()).decode_utf8_lossy();
        match (head.method, path.trim_end_matches('/')) {
            (Method::POST, "/v1/chat/completions") => {
                self.answer(body, verify, |chat: ChatRequest| Ok((chat.question()?, chat.form())))
                    .await
            }
            (Method::POST, "/v1/responses") => self.answer(body, verify, responses::read).await,
            (Method::POST, "/v1/embeddings") => {
                let read = |request: EmbeddingsRequest| Ok((request.question()?, request.form()));
                self.answer(body, verify, read).await
            }
            (Method::GET, "/v1/models") => self.list_models().await,
            (Method::GET, path) if let Some(name) = path.strip_prefix("/v1/models/") => {
                Ok(json_reply(&model_json(&self.find_model(name).await?.reference())))
            }
            (Method::GET, path) if let Some(job) = path.strip_prefix(RECEIPTS_PATH) => {
                let job = self.served_job(job)?;
                let receipt = connect::running(&self.data)?.receipt(job).await;
                Ok(reply("application/octet-stream", receipt.map_err(Failure::from)?))
            }
            (Method::GET, path) if let Some(job) = path.strip_prefix(RESULTS_PATH) => {
                let job = self.served_job(job)?;
                let tar = connect::running(&self.data)?.results_archive(Caller::owner(), job).await;
                let tar =
                    tar.map_err(Failure::from)?.map_err(|error| io::Error::other(error.message));
                Ok(streamed_reply("application/x-tar", tar))
            }
            _ => Err(HttpError::new(
                StatusCode::NOT_FOUND,
                "this server has POST /v1/chat/completions, /v1/responses and /v1/embeddings, and \
                 GET /v1/models",
            )),
        }
    }

    fn check_key(&self, headers: &HeaderMap) -> Result<(), HttpError> {
        let given =
            headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok()?.split_once(' '));
        let key = given.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
        if key.is_some_and(|(_, key)| Digest::plain(key.trim().as_bytes()) == self.key_digest) {
            return Ok(());
        }
        let message = "the API key is missing or wrong; 'polity model serve' names its file";
        Err(HttpError::new(StatusCode::UNAUTHORIZED, message))
    }

    /// Empty unless the request comes from a page with an allowed origin.
    fn cors_headers(&self, request: &HeaderMap) -> HeaderMap {
        let mut headers = HeaderMap::new();
        let Some(origin) = request.get(header::ORIGIN) else { return headers };
        if self.allowed_origins.iter().any(|allowed| allowed == "*" || origin == allowed.as_str()) {
            headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
            headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static("*"));
            headers.insert(header::VARY, HeaderValue::from_static("origin"));
            if let Some(names) = request.get(header::ACCESS_CONTROL_REQUEST_HEADERS) {
                headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, names.clone());
            }
        }
        headers
    }

    async fn answer<T: DeserializeOwned>(
        &self,
        body: Incoming,
        verify: Option<Verification>,
        read: impl FnOnce(T) -> Result<(Question, Form), HttpError>,
    ) -> Result<Reply, HttpError> {
        let slot = self.reading_slots.acquire().await;
        let (question, form) = read(read_json(body).await?)?;
        let waiter = self.ask(question, verify).await?;
        drop(slot);
        delivery::deliver(waiter, form).await
    }

    fn served_job(&self, job: &str) -> Result<JobId, HttpError> {
        let job = job.parse().ok().filter(|job| self.served_jobs.borrow().contains(job));
        let unknown = "this server has not run that job; its owner can use: polity job get JOB";
        job.ok_or_else(|| HttpError::new(StatusCode::NOT_FOUND, unknown))
    }

    async fn list_models(&self) -> Result<Reply, HttpError> {
        let search = SearchNames { query: "type=model".into(), ..SearchNames::default() };
        let entries =
            names::search_all(&connect::running(&self.data)?, search, MAX_LISTED_MODELS).await?;
        let data: Vec<_> =
            entries.iter().map(|EntryInfo { reference, .. }| model_json(reference)).collect();
        Ok(json_reply(&json!({ "object": "list", "data": data })))
    }
}

/// Browsers send this request without the API key.
fn preflight(is_allowed: bool) -> Reply {
    let message = "web pages of this origin need: polity model serve --allow-origin ORIGIN";
    match is_allowed {
        true => reply("text/plain", ""),
        false => HttpError::new(StatusCode::FORBIDDEN, message).reply(),
    }
}

fn model_json(reference: &str) -> Value {
    json!({ "id": reference, "object": "model", "created": 0, "owned_by": "polity" })
}

fn verification(headers: &HeaderMap) -> Result<Option<Verification>, HttpError> {
    let parse = |value: &HeaderValue| String::from_utf8_lossy(value.as_bytes()).parse();
    let parsed = headers.get(VERIFY_HEADER).map(parse).transpose();
    parsed.map_err(|error| HttpError::invalid(format!("Polity-Verify: {error}")))
}

async fn read_json<T: DeserializeOwned>(body: Incoming) -> Result<T, HttpError> {
    let read = request_body::read(body, MAX_BODY_BYTES, BODY_TIMEOUT, |_| true).await;
    let mut bytes = read.map_err(|(status, message)| HttpError::new(status, message))?;
    surrogates::replace_lone(&mut bytes);
    // Editors on Windows begin a file with a byte order mark.
    Ok(serde_json::from_slice(bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes))?)
}

fn json_reply(value: &Value) -> Reply {
    reply("application/json", value.to_string())
}

fn reply(media_type: &'static str, body: impl Into<Bytes>) -> Reply {
    let body: Bytes = body.into();
    let length = HeaderValue::from(body.len());
    let mut reply = streamed_reply(media_type, stream::iter([Ok(body)]));
    reply.headers_mut().insert(header::CONTENT_LENGTH, length);
    reply
}

fn streamed_reply(
    media_type: &'static str,
    body: impl Stream<Item = io::Result<Bytes>> + 'static,
) -> Reply {
    let mut reply = Response::new(StreamBody::new(body.map_ok(Frame::data).boxed_local()));
    reply.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    reply
}
