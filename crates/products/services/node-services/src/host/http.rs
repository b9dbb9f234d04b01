//! Speaks HTTP/1.1 over the connections of instances.

use bytes::Bytes;
use futures::future::BoxFuture;
use http_body_util::{Either, Full};
use hyper::{
    Request, Response, StatusCode, body::Incoming, header::CONTENT_TYPE, service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use protocol::port::Stream;
use std::{convert::Infallible, time::Duration};
use tokio_util::{compat::FuturesAsyncReadCompatExt, task::AbortOnDropHandle};

/// How long a connection may be without the head of a request.
const IDLE: Duration = Duration::from_secs(60);

pub(super) type Body = Either<Full<Bytes>, Incoming>;
pub(super) type Handler<'a> =
    dyn Fn(Request<Incoming>) -> BoxFuture<'static, Response<Body>> + Send + Sync + 'a;
/// The status and the reason of a request that is not served.
pub(super) type Refusal = (StatusCode, String);
/// The task that carries a connection. It ends when this is dropped.
pub(crate) type Connection = AbortOnDropHandle<hyper::Result<()>>;

pub(crate) fn server() -> hyper::server::conn::http1::Builder {
    let mut server = hyper::server::conn::http1::Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(IDLE).half_close(true);
    server
}

pub(super) async fn serve(stream: Stream, handle: &Handler<'_>) -> anyhow::Result<()> {
    let service =
        service_fn(|request| futures::FutureExt::map(handle(request), Ok::<_, Infallible>));
    Ok(server().serve_connection(TokioIo::new(stream.compat()), service).with_upgrades().await?)
}

pub(super) async fn send(
    stream: Stream,
    request: Request<Body>,
) -> anyhow::Result<(Response<Incoming>, Connection)> {
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream.compat())).await?;
    let connection = AbortOnDropHandle::new(tokio::spawn(connection));
    Ok((sender.send_request(request).await?, connection))
}

pub(super) fn json(status: StatusCode, value: &serde_json::Value) -> Response<Body> {
    let response = Response::builder().status(status).header(CONTENT_TYPE, "application/json");
    response.body(Either::Left(format!("{value}\n").into())).expect("status and header are valid")
}

pub(super) fn error(status: StatusCode, message: impl ToString) -> Response<Body> {
    json(status, &serde_json::json!({ "error": message.to_string() }))
}
