//! Passes the page's requests on to the node's API. The node decides what each caller may do.

use super::View;
use crate::{
    access::PeerAddr, auth::bearer_token, error_response::ErrorResponse, handlers::malformed,
};
use api::{ApiError, Code};
use axum::{
    Extension,
    body::Body,
    extract::{Request, State},
    http::{HeaderName, HeaderValue, Uri, header},
    response::Response,
};
use hyper_util::rt::TokioIo;
use std::sync::Arc;
use tokio_util::compat::FuturesAsyncReadCompatExt;

/// The headers of a request that the node gets.
const PASSED: [HeaderName; 5] = [
    header::ACCEPT,
    header::AUTHORIZATION,
    header::CONTENT_LENGTH,
    header::CONTENT_TYPE,
    header::RANGE,
];

pub(super) async fn forward(
    State(view): State<Arc<View>>,
    Extension(PeerAddr(peer)): Extension<PeerAddr>,
    request: Request,
) -> Result<Response, ErrorResponse> {
    let (mut head, body) = request.into_parts();
    let given = std::mem::take(&mut head.headers);
    for name in PASSED {
        head.headers.extend(given.get(&name).map(|value| (name, value.clone())));
    }
    head.uri = head.uri.path_and_query().cloned().map(Uri::from).unwrap_or_default();
    head.headers.insert(header::HOST, HeaderValue::from_static("localhost"));
    let client = HeaderValue::try_from(format!("for=\"{peer}\"")).map_err(malformed)?;
    head.headers.insert(header::FORWARDED, client);

    let stream = view.node.connect.connect().await.map_err(unreachable)?;
    if bearer_token(&given).is_some_and(|token| view.sessions.has(token)) {
        let token = (view.node.owner_token)().map_err(unreachable)?;
        let mut value = HeaderValue::try_from(format!("Bearer {}", *token)).map_err(malformed)?;
        value.set_sensitive(true);
        head.headers.insert(header::AUTHORIZATION, value);
    }
    let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream.compat()));
    let (mut sender, connection) = handshake.await.map_err(unreachable)?;
    // The connection ends with the body of the answer, which reports its errors.
    tokio::spawn(connection);
    let answer = sender.send_request(Request::from_parts(head, body)).await.map_err(unreachable)?;
    let mut answer = answer.map(Body::new);
    let headers = answer.headers_mut();
    headers.remove(header::CONNECTION);
    // Files of the store come from anybody, and must not act as a page of this site.
    headers.insert(
        header::CONTENT_SECURITY_POLICY,
        HeaderValue::from_static("default-src 'none'; sandbox"),
    );
    Ok(answer)
}

fn unreachable(error: impl std::fmt::Display) -> ApiError {
    ApiError::new(Code::Unreachable, format!("the node does not answer: {error}"))
        .next("see whether it runs with: polity status")
}
