//! Calls a service over HTTP: at one instance, or as a task that several owners run.

use super::{read, read_whole};
use crate::{
    content::{blocks::split_stream, send::send_missing},
    exit::Exit,
    failure::Failure,
    text,
};
use api::{
    JobOrder, LimitsOrder, NodeApi, ServiceInfo, TaskOrder,
    request::{
        call,
        list::{GetReceipt, ListResults, OrderJob},
    },
};
use bytes::Bytes;
use futures::TryStreamExt;
use http_body_util::{BodyExt, Full};
use hyper_util::rt::TokioIo;
use protocol::{
    TaskIndex, Verification, limits,
    port::Stream,
    service::{Program, cgi},
};
use std::sync::Arc;
use tokio_util::{compat::FuturesAsyncReadCompatExt, task::AbortOnDropHandle};

#[derive(Clone, Debug)]
pub struct HttpCall {
    pub method: String,
    /// The path with its query.
    pub target: String,
    /// Their names are in lower case.
    pub headers: Vec<(String, String)>,
    pub body: Bytes,
}

/// Sends a request over a connection to a slot, and gives the body of the response to `take`.
/// Returns the response without it.
///
/// # Errors
/// If the request is malformed, or the connection breaks.
pub async fn send(
    stream: Stream,
    call: HttpCall,
    mut take: impl FnMut(&[u8]) -> Result<(), Failure>,
) -> Result<cgi::Response, Failure> {
    let request = hyper::Request::builder().method(&*call.method).uri(&call.target);
    let request =
        call.headers.iter().fold(request, |request, (name, value)| request.header(name, value));
    let request = request
        .body(Full::new(call.body))
        .map_err(|error| Failure::usage(format!("this is not a valid HTTP request: {error}")))?;
    let broken = |error: hyper::Error| {
        Failure::new(
            Exit::Stopped,
            format!("the service did not send a complete HTTP response: {error}"),
        )
    };
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream.compat()))
            .await
            .map_err(broken)?;
    let _connection = AbortOnDropHandle::new(tokio::spawn(connection));
    let (head, mut body) = sender.send_request(request).await.map_err(broken)?.into_parts();
    while let Some(frame) = body.frame().await {
        frame.map_err(broken)?.data_ref().map_or(Ok(()), |bytes| take(bytes))?;
    }
    let headers = head
        .headers
        .iter()
        .map(|(name, value)| (name.to_string(), cgi::header_text(value.as_bytes())));
    Ok(cgi::Response {
        status: head.status.as_u16(),
        headers: headers.collect(),
        body: Bytes::new(),
    })
}

/// Runs a call as a job with one task. Returns its response and the job's receipt.
///
/// # Errors
/// If the service cannot be compared between owners, or the task has no result.
pub async fn call_verified(
    node: Arc<impl NodeApi>,
    info: &ServiceInfo,
    request: HttpCall,
    verify: Verification,
) -> Result<(cgi::Response, Bytes), Failure> {
    let service = read(&*node, info.program).await?;
    let memory_bytes =
        info.settings.allowance(&service).limits.memory_bytes.min(limits::TASK_MEMORY_BYTES);
    let Program::Wasm(program) = service.program else {
        return Err(
            Failure::usage("the answer of a box cannot be verified").next("leave out --verify")
        );
    };
    if !info.settings.secrets.is_empty() {
        return Err(Failure::usage(
            "the service has secrets, and everybody who verifies a call would see them",
        ));
    }
    let HttpCall { method, target, headers, body } = request;
    let mut environment = cgi::variables((&method, &target), &headers, body.len());
    environment
        .extend(service.variables.into_iter().filter_map(|(name, value)| Some((name, value?))));
    environment.extend(info.settings.env.clone());
    let (stdin, _) = send_missing(node.clone(), move |take| split_stream(&body[..], take)).await?;
    let order = JobOrder {
        arguments: program.all_arguments(),
        inputs: program.files.into_iter().collect(),
        environment: environment.into_iter().collect(),
        tasks: Some(vec![TaskOrder {
            name: Some(info.name.clone()),
            stdin: Some(stdin.cid),
            ..TaskOrder::default()
        }]),
        verify: Some(verify),
        limits: LimitsOrder {
            memory_bytes: Some(memory_bytes),
            wall_ms: Some(service.timeout_ms),
            // The same limits as for a call that is not verified.
            fuel: Some(protocol::Limits::default().fuel),
            output_bytes: Some(protocol::Limits::default().output_bytes),
        },
        ..JobOrder::of(program.module)
    };
    let job = call(&*node, OrderJob { order }).await?.job;
    node.events(job).await?.try_for_each(|_| std::future::ready(Ok(()))).await?;
    let failed = |reason: String| {
        Failure::new(Exit::Stopped, reason)
            .next(format!("see why with: polity job explain {}", text::short_id(job)))
    };
    let result = call(&*node, ListResults { job, from: TaskIndex::default() }).await?.pop();
    let result = result.ok_or_else(|| failed("the owners have not agreed on an answer".into()))?;
    if !result.end.is_success() {
        return Err(failed(format!("the program ended with {}", result.end)));
    }
    Ok((
        cgi::Response::of(read_whole(&*node, result.stdout).await?),
        call(&*node, GetReceipt { job }).await?,
    ))
}
