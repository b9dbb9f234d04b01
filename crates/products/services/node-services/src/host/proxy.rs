//! The HTTP proxy through which a box reaches networks without a fixed port.

use super::{
    box_api::BoxApi,
    egress::DialError,
    http::{self, Body, Refusal},
};
use crate::wire::{as_stream, carry};
use concurrency::lock;
use futures::{FutureExt, future::BoxFuture};
use hyper::{Method, Request, Response, StatusCode, body::Incoming};
use hyper_util::rt::TokioIo;
use std::sync::{Arc, Mutex};

/// The work that follows on a connection to the proxy after its last response.
pub(super) type AfterResponse = Arc<Mutex<Option<BoxFuture<'static, anyhow::Result<()>>>>>;

impl BoxApi {
    /// Acts as an HTTP proxy (RFC 9110, section 9.3.6; RFC 9112, section 3.2.2).
    pub(super) async fn forward(
        &self,
        mut request: Request<Incoming>,
        after: AfterResponse,
    ) -> Result<Response<Body>, Refusal> {
        let uri = request.uri().clone();
        let failed = |error: anyhow::Error| (StatusCode::BAD_GATEWAY, format!("{error:#}"));
        if uri.scheme_str().is_some_and(|scheme| scheme != "http") {
            return Err((
                StatusCode::BAD_REQUEST,
                "use CONNECT for schemes other than http".into(),
            ));
        }
        let host = uri.host().unwrap_or_default();
        let port = uri.port_u16().unwrap_or(80);
        // Not every program heeds `no_proxy`, and asks here for what listens in its own box.
        let dialed = if ["localhost", "127.0.0.1"].contains(&host)
            && let Ok(stream) = self.sockets.connect_locally(port).await
        {
            Ok(as_stream(stream))
        } else {
            self.prepared.dial(host, port).await
        };
        let server = dialed.map_err(|error| match error {
            DialError::Forbidden(reason) => (StatusCode::FORBIDDEN, reason),
            DialError::Failed(error) => failed(error),
        })?;
        if request.method() == Method::CONNECT {
            let upgrade = hyper::upgrade::on(request);
            *lock(&after) = Some(
                async move { carry(as_stream(TokioIo::new(upgrade.await?)), server).await }.boxed(),
            );
            return Ok(Response::new(Body::Left(Default::default())));
        }
        *request.uri_mut() = uri.path_and_query().cloned().map(Into::into).unwrap_or_default();
        ["proxy-connection", "proxy-authorization"]
            .into_iter()
            .for_each(|name| drop(request.headers_mut().remove(name)));
        let (response, connection) =
            http::send(server, request.map(Body::Right)).await.map_err(failed)?;
        // The body still comes over this connection.
        *lock(&after) = Some(
            async move {
                drop(connection);
                Ok(())
            }
            .boxed(),
        );
        Ok(response.map(Body::Right))
    }
}
