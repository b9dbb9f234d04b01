//! An HTTP server with the routes of OpenAI's API for chats, embeddings and the list of models.

mod chat;
mod embeddings;
mod error;
mod jobs;

use api::{EntryInfo, NodeApi, request::list::SearchNames};
use bytes::Bytes;
use chat::ChatRequest;
use client::{DataDir, Failure, connect, names, request_body};
use embeddings::EmbeddingsRequest;
use error::HttpError;
use futures::{StreamExt, stream::FuturesUnordered};
use http_body_util::Full;
use hyper::{
    Method, Request, Response, StatusCode,
    body::Incoming,
    header::{AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderValue},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use identity::Digest;
use jobs::Answered;
use percent_encoding::percent_decode_str;
use protocol::{JobId, Verification};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use std::{cell::RefCell, collections::VecDeque, convert::Infallible, io, time::Duration};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::Semaphore,
};

const MAX_CONNECTIONS: usize = 256;
/// Further requests wait before their bodies are read.
const MAX_JOBS: usize = 16;
const MAX_BODY_BYTES: usize = 32 << 20;
/// How long a client may be silent while it sends a body.
const BODY_TIMEOUT: Duration = Duration::from_secs(60);
const MAX_LISTED_MODELS: usize = 10_000;
/// The server gives out the receipts of this many of its latest jobs, and of no other jobs.
const MAX_RECEIPTS: usize = 100_000;
const RECEIPTS_PATH: &str = "/v1/receipts/";
const VERIFY_HEADER: &str = "polity-verify";

type Reply = Response<Full<Bytes>>;

/// Orders jobs with the owner's key, for every client that has the API key.
pub struct Server {
    data: DataDir,
    /// Comparing digests does not show how much of a guessed key is right.
    key_digest: Digest,
    verify: Option<Verification>,
    job_slots: Semaphore,
    served_jobs: RefCell<VecDeque<JobId>>,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a text or a list of texts, not token ids")]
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
    pub fn new(data: DataDir, api_key: &str, verify: Option<Verification>) -> Self {
        let (key_digest, job_slots) = (Digest::plain(api_key.as_bytes()), Semaphore::new(MAX_JOBS));
        Self { data, key_digest, verify, job_slots, served_jobs: RefCell::default() }
    }

    /// Serves until the future is dropped, or the listener fails.
    pub async fn serve(&self, listener: TcpListener) -> io::Error {
        let mut connections = FuturesUnordered::new();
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
            }
        }
    }

    async fn serve_connection(&self, stream: TcpStream) -> hyper::Result<()> {
        let service = service_fn(|request| async {
            Ok::<_, Infallible>(self.route(request).await.unwrap_or_else(HttpError::reply))
        });
        // With a timer, hyper closes a connection that sends no request for 30 s.
        let mut builder = http1::Builder::new();
        // A job keeps its slot after its client has left, so that retries cannot pile up jobs.
        builder.half_close(true);
        builder.timer(TokioTimer::new()).serve_connection(TokioIo::new(stream), service).await
    }

    async fn route(&self, request: Request<Incoming>) -> Result<Reply, HttpError> {
        let (head, body) = request.into_parts();
        self.check_key(&head.headers)?;
        let verify = verification(&head.headers)?;
        match (head.method, &*percent_decode_str(head.uri.path()).decode_utf8_lossy()) {
            (Method::POST, "/v1/chat/completions") => {
                let _slot = self.job_slots.acquire().await;
                let request: ChatRequest = read_json(body).await?;
                let answered = self.ask(request.question()?, verify).await?;
                Ok(self.with_receipt(request.reply(&answered)?, &answered))
            }
            (Method::POST, "/v1/embeddings") => {
                let _slot = self.job_slots.acquire().await;
                let request: EmbeddingsRequest = read_json(body).await?;
                let answered = self.ask(request.question()?, verify).await?;
                Ok(self.with_receipt(request.reply(&answered)?, &answered))
            }
            (Method::GET, "/v1/models") => self.list_models().await,
            (Method::GET, path) if let Some(name) = path.strip_prefix("/v1/models/") => {
                Ok(json_reply(&model_json(&self.find_model(name).await?.reference())))
            }
            (Method::GET, path) if let Some(job) = path.strip_prefix(RECEIPTS_PATH) => {
                self.receipt(job).await
            }
            _ => Err(HttpError::new(
                StatusCode::NOT_FOUND,
                "this server has POST /v1/chat/completions, POST /v1/embeddings and GET /v1/models",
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

    fn with_receipt(
        &self,
        mut reply: Reply,
        Answered { job, verification, .. }: &Answered,
    ) -> Reply {
        let mut served = self.served_jobs.borrow_mut();
        served.push_front(*job);
        served.truncate(MAX_RECEIPTS);
        for (name, value) in [
            ("polity-job", job.to_string()),
            ("polity-receipt", format!("{RECEIPTS_PATH}{job}")),
            (VERIFY_HEADER, verification.to_string()),
        ] {
            reply.headers_mut().insert(name, value.parse().expect("ids and numbers are ASCII"));
        }
        reply
    }

    async fn receipt(&self, job: &str) -> Result<Reply, HttpError> {
        let job = job.parse().ok().filter(|job| self.served_jobs.borrow().contains(job));
        let unknown = "this server has not run that job; its owner can use: polity job get JOB";
        let job = job.ok_or_else(|| HttpError::new(StatusCode::NOT_FOUND, unknown))?;
        let receipt = connect::running(&self.data)?.receipt(job).await.map_err(Failure::from)?;
        Ok(reply("application/octet-stream", receipt))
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
    let bytes = read.map_err(|(status, message)| HttpError::new(status, message))?;
    serde_json::from_slice(&bytes)
        .map_err(|error| HttpError::invalid(format!("the request is invalid: {error}")))
}

fn json_reply(value: &Value) -> Reply {
    reply("application/json", value.to_string())
}

fn reply(media_type: &'static str, body: impl Into<Bytes>) -> Reply {
    let mut reply = Response::new(Full::new(body.into()));
    reply.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    reply
}
