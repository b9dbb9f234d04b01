//! Admits gRPC calls, and passes the REST requests that they become to the API's own router.

use crate::{
    access::{Access, Admitted, Lease, PeerAddr},
    error_response::ErrorResponse,
    handlers::malformed,
};
use api::{ApiError, Code, Reply, path, request::Caller};
use axum::{
    Router,
    body::{Body, to_bytes},
    extract::Request,
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use futures::{FutureExt, StreamExt, TryStreamExt, future::BoxFuture};
use grpc_endpoint::{Chunks, Endpoint, Rest, RestRequest};
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use std::{convert::Infallible, future::pending, sync::Arc};
use tokio::sync::watch;

/// The metadata of a call that its REST requests carry.
const PASSED: [HeaderName; 4] = [
    header::AUTHORIZATION,
    header::FORWARDED,
    header::HOST,
    HeaderName::from_static(path::REQUEST_ID),
];

/// The gRPC side of a listener.
pub(crate) struct Grpc {
    pub(crate) endpoint: Endpoint,
    pub(crate) access: Arc<Access>,
    pub(crate) router: Router,
}

impl Grpc {
    /// Answers an HTTP/2 request. `calls` counts those of its connection that have a valid token.
    pub(crate) async fn answer(
        &self,
        mut request: Request,
        peer: PeerAddr,
        calls: watch::Sender<usize>,
    ) -> Response {
        let media = crate::body::media_type(&request);
        if !matches!(media.as_str(), "application/grpc" | "application/grpc+proto") {
            let error = ApiError::new(Code::Unsupported, "this node uses HTTP/2 only for gRPC");
            let error = ErrorResponse(error.next("send this request with HTTP/1.1"));
            return (StatusCode::UNSUPPORTED_MEDIA_TYPE, error).into_response();
        }
        // In HTTP/2, `:authority` replaces `Host`.
        let host = request.uri().authority().map(|host| HeaderValue::from_str(host.as_str()));
        if let Some(Ok(host)) = host {
            request.headers_mut().insert(header::HOST, host);
        }
        request.extensions_mut().insert(peer);
        let admitted = match self.access.admit_call(&request) {
            Ok(Some(admitted)) => Ok(Some(self.rest_for(admitted, request.headers(), peer, calls))),
            Ok(None) => Ok(None),
            Err(refusal) => Err(refusal),
        };
        self.endpoint.answer(request, admitted).await.map(Body::new)
    }

    fn rest_for(
        &self,
        admitted: Admitted,
        metadata: &HeaderMap,
        peer: PeerAddr,
        calls: watch::Sender<usize>,
    ) -> Arc<dyn Rest> {
        let mut headers = HeaderMap::new();
        for name in PASSED {
            headers.extend(metadata.get(&name).map(|value| (name, value.clone())));
        }
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(path::JSON));
        let Admitted { caller, lease } = admitted;
        calls.send_modify(|count| *count += 1);
        Arc::new(RoutedCall { router: self.router.clone(), headers, peer, caller, lease, calls })
    }
}

struct RoutedCall {
    router: Router,
    headers: HeaderMap,
    peer: PeerAddr,
    caller: Caller,
    lease: Option<Lease>,
    calls: watch::Sender<usize>,
}

impl Drop for RoutedCall {
    fn drop(&mut self) {
        self.calls.send_modify(|count| *count -= 1);
    }
}

impl RoutedCall {
    fn http_request(&self, request: RestRequest) -> Result<Request, ApiError> {
        let RestRequest { method, path, range, body } = request;
        let mut builder = Request::builder().method(method).uri(path).extension(self.peer);
        if let Some(range) = range {
            builder = builder.header(header::RANGE, range);
        }
        if let Some(lease) = &self.lease {
            builder = builder.extension(lease.clone());
        }
        let mut request = builder.body(Body::from_stream(body)).map_err(malformed)?;
        request.headers_mut().extend(self.headers.clone());
        Ok(request)
    }
}

impl Rest for RoutedCall {
    fn caller(&self) -> &Caller {
        &self.caller
    }

    fn send(&self, request: RestRequest) -> Reply<'_, Chunks> {
        let router = TowerToHyperService::new(self.router.clone());
        let answering = self.http_request(request).map(|request| router.call(request).boxed());
        async move {
            let Ok(response) = answering?.await;
            if !response.status().is_success() {
                return Err(error_of(response).await);
            }
            let cut = |error: axum::Error| {
                ApiError::new(Code::Cut, format!("the answer stopped in the middle: {error}"))
                    .next("ask again")
            };
            Ok(response.into_body().into_data_stream().map_err(cut).boxed())
        }
        .boxed()
    }

    fn ended(&self) -> BoxFuture<'_, ApiError> {
        async move {
            let Some(lease) = &self.lease else { return pending().await };
            let Err(reason) = lease.run(pending::<Infallible>()).await;
            reason
        }
        .boxed()
    }
}

async fn error_of(response: Response) -> ApiError {
    let status = response.status();
    let body = to_bytes(response.into_body(), path::ANSWER_BYTES).await;
    let error = body.ok().and_then(|body| serde_json::from_slice(&body).ok());
    error.unwrap_or_else(|| ApiError::new(Code::Internal, format!("the API answered {status}")))
}
