//! Answers the calls of a program without a slot: it runs once for each.

use super::{
    hosted::Endpoint,
    http::{self, Body},
    life::PreparedInstance,
};
use crate::{
    propagate_panic,
    wire::{CONNECTIONS, as_stream},
};
use anyhow::{anyhow, bail};
use bytes::Bytes;
use client::request_body;
use futures::FutureExt;
use hyper::{Request, Response, StatusCode, body::Incoming};
use identity::{Digest, canonical};
use protocol::{
    Limits, NoResult, limits,
    port::{RunRequest, RunResult},
    service::{Phase, Program, cgi},
};
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::{Semaphore, SemaphorePermit, mpsc},
    task::JoinSet,
    time::timeout,
};

const BODY_BYTES: usize = 64 << 20;
/// The bodies that one instance has in memory. A call for which there is no room gets 503.
const ALL_BODIES_BYTES: usize = 8 * BODY_BYTES;
/// Calls of one instance that run. Further ones wait.
const CALLS_AT_ONCE: usize = 8;
/// How long the calls under way may take after the instance was told to end.
const GRACE: Duration = Duration::from_secs(10);

/// What the calls of one instance share.
struct Permits {
    runs: Semaphore,
    body_bytes: Semaphore,
}

impl PreparedInstance {
    /// Returns when the instance is to end.
    pub(super) async fn serve_calls(self: Arc<Self>) {
        let hosted = &self.hosted;
        let calls = Arc::new(Permits {
            runs: Semaphore::new(CALLS_AT_ONCE),
            body_bytes: Semaphore::new(ALL_BODIES_BYTES),
        });
        let (sender, mut connections) = mpsc::channel(1);
        let mut open = JoinSet::new();
        hosted.set_endpoint(Some(Endpoint::Calls(sender)));
        hosted.update(|status| (status.phase, status.starts) = (Phase::Running, 1));
        loop {
            tokio::select! {
                () = hosted.until_ending() => break,
                Some((stream, caller)) = connections.recv(), if open.len() < CONNECTIONS => {
                    let prepared = self.clone();
                    let calls = calls.clone();
                    let handle =
                        move |request| prepared.clone().answer(request, caller, calls.clone()).boxed();
                    open.spawn(async move { http::serve(as_stream(stream), &handle).await });
                }
                Some(ended) = open.join_next() => if let Some(Err(error)) = propagate_panic(ended) {
                    tracing::debug!(%error, "a connection of a service ended early");
                },
            }
        }
        hosted.set_endpoint(None);
        if timeout(GRACE, calls.runs.acquire_many(CALLS_AT_ONCE as u32)).await.is_err() {
            hosted.log.append(b"polity: calls were cut off at its end\n");
        }
    }

    async fn answer(
        self: Arc<Self>,
        request: Request<Incoming>,
        caller: Option<cgi::Caller>,
        calls: Arc<Permits>,
    ) -> Response<Body> {
        let (head, body) = request.into_parts();
        let patience = Duration::from_millis(self.service.timeout_ms);
        // The body counts until the call ends.
        let mut reserved: Option<SemaphorePermit<'_>> = None;
        let reserve = |bytes: usize| {
            let Ok(permit) = calls.body_bytes.try_acquire_many(bytes as u32) else { return false };
            match &mut reserved {
                Some(earlier) => earlier.merge(permit),
                None => reserved = Some(permit),
            }
            true
        };
        let body = match request_body::read(body, BODY_BYTES, patience, reserve).await {
            Ok(body) => Bytes::from(body),
            Err((status, message)) => return http::error(status, message),
        };
        let _turn = calls.runs.acquire().await;
        let headers = head
            .headers
            .iter()
            .map(|(name, value)| (name.to_string(), cgi::header_text(value.as_bytes())));
        let target = head.uri.path_and_query().map_or("/", |it| it.as_str());
        let mut variables = cgi::variables(
            (head.method.as_str(), target),
            &headers.collect::<Vec<_>>(),
            body.len(),
        );
        variables.extend(caller.into_iter().flat_map(cgi::Caller::variables));
        self.run_once(variables, body).await.unwrap_or_else(|error| {
            // The caller may be a stranger, so only the owner learns the reason.
            self.hosted.note(None, format!("a call failed: {error:#}"));
            let is_busy = error.downcast_ref() == Some(&NoResult::Busy);
            let status = if is_busy {
                StatusCode::SERVICE_UNAVAILABLE
            } else {
                StatusCode::INTERNAL_SERVER_ERROR
            };
            http::error(status, "the program failed; its owner sees why with: polity service logs")
        })
    }

    async fn run_once(
        &self,
        mut env: std::collections::BTreeMap<String, String>,
        body: Bytes,
    ) -> anyhow::Result<Response<Body>> {
        // A caller cannot replace a variable of the owner.
        env.extend(self.environment()?);
        let memory_bytes = self.limits.memory_bytes.min(limits::TASK_MEMORY_BYTES);
        let mut request = RunRequest {
            program: self.cid,
            bytes: Bytes::new(),
            args: Vec::new(),
            inputs: Vec::new(),
            stdin: Some(body),
            stored: None,
            env: env.into_iter().collect(),
            seed: Digest(client::machine::entropy()?),
            limits: Limits { memory_bytes, wall_ms: self.service.timeout_ms, ..Limits::default() },
            host: None,
            watcher: None,
        };
        let result = match &self.service.program {
            Program::Box(_) => {
                let boxes = self.image.as_ref().map(|(boxes, _)| boxes);
                boxes
                    .expect("the image of a box is unpacked before its first call")
                    .call(RunRequest { bytes: canonical::encode(&self.service).into(), ..request })
                    .await
            }
            Program::Wasm(program) => {
                let mut room = memory_bytes;
                for (name, cid) in &program.files {
                    let bytes = self.services.home().fetcher.read_file(*cid, &[], room).await?;
                    room -= bytes.len() as u64;
                    request.inputs.push((name.clone(), bytes));
                }
                let run = self
                    .services
                    .context
                    .executor
                    .program(program.module, &[])
                    .await
                    .map_err(|reason| anyhow!(reason))?;
                run(RunRequest {
                    program: program.module,
                    args: program.all_arguments(),
                    ..request
                })
                .await
            }
        };
        let output = match result {
            RunResult::Done(output) => output,
            RunResult::NoResult(reason) => bail!(reason),
        };
        self.hosted.log.append(&output.stderr);
        if !output.end.is_success() {
            bail!("it ended with {}", output.end);
        }
        let cgi::Response { status, headers, body } = cgi::Response::raw(output.stdout);
        let response =
            headers.into_iter().fold(Response::builder().status(status), |it, (name, value)| {
                it.header(name, &value[..])
            });
        Ok(response.body(Body::Left(body.into()))?)
    }
}
