//! The server of `polity web`: the files of the view, and a proxy to the API of a node.
//!
//! It is a process beside the node, so the view keeps its address while the node restarts. Callers
//! authenticate with a header and never with a cookie, so a page of another site has no rights.

mod files;
mod proxy;
mod sessions;

pub use sessions::{Sessions, new_secret};

use crate::{
    Config, Error, ServerHandle,
    auth::{LOOPBACK_HOSTS, bearer_token, host_is_one_of},
    error_response::ErrorResponse,
    handlers::{self, HandlerResult},
    server::{self, ConnectionLimits},
};
use api::{ApiError, Code, client::Connect};
use axum::{
    Json, Router,
    extract::{Path, Request, State},
    http::{HeaderMap, HeaderValue, Uri, header},
    middleware::{self, Next},
    response::{Html, IntoResponse, Response},
    routing::{any, get, post},
};
use bytes::Bytes;
use std::{io, net::SocketAddr, sync::Arc};
use tokio::{net::TcpListener, sync::oneshot};
use tokio_rustls::rustls::ServerConfig;
use zeroize::Zeroizing;

const POLICY: &str = "default-src 'none'; script-src 'self' 'wasm-unsafe-eval'; style-src 'self'; \
                      img-src 'self' data:; connect-src 'self'; worker-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
/// Half of the node's connection limit, so that the owner's commands always get through.
const CONNECTIONS: usize = 128;

/// The connection to a node's API.
pub struct Upstream {
    pub connect: Box<dyn Connect>,
    /// The token with the owner's rights, as it is now.
    pub owner_token: Box<dyn Fn() -> io::Result<Zeroizing<String>> + Send + Sync>,
}

/// What the server of the view needs.
pub struct View {
    pub node: Upstream,
    pub sessions: Arc<Sessions>,
    /// `verify.html`, which has a policy of its own.
    pub verify_page: Bytes,
    /// Its parts that the view uses too, by their paths below `/web/`.
    pub verify_parts: &'static [(&'static str, &'static [u8])],
}

/// Serves the view until `stop` is sent or dropped. Beyond loopback it needs TLS.
///
/// # Errors
/// [`Error`], which says what the operator can do.
pub async fn serve(
    addr: SocketAddr,
    tls: Option<ServerConfig>,
    view: View,
    stop: oneshot::Receiver<()>,
) -> Result<ServerHandle, Error> {
    if tls.is_none() && !addr.ip().is_loopback() {
        return Err(Error::NotLoopback(addr));
    }
    let verify_page = view.verify_page.clone();
    let verify_policy = [(header::CONTENT_SECURITY_POLICY, "frame-ancestors 'none'")];
    let router = Router::new()
        .route("/v1/{*path}", any(proxy::forward))
        .route("/web/session", post(open_session))
        .route("/web/{*path}", get(file))
        .route("/verify.html", get((verify_policy, Html(verify_page))))
        .fallback(get(page))
        .layer(middleware::from_fn_with_state(tls.is_some(), guard))
        .with_state(Arc::new(view));
    let limits = ConnectionLimits::of(&Config { connections: CONNECTIONS, ..Config::default() });
    let failed = |source| Error::Listen { addr, source };
    let listener = TcpListener::bind(addr).await.map_err(failed)?;
    let tls = tls.map(|tls| Arc::new(tls).into());
    server::start(listener, tls, router, limits, stop).map_err(failed)
}

/// Refuses other names for loopback (DNS rebinding), and adds the headers that every answer has.
async fn guard(State(has_tls): State<bool>, request: Request, next: Next) -> Response {
    let host = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
    let is_loopback = host
        .and_then(|host| host.parse().ok())
        .is_some_and(|addr: SocketAddr| addr.ip().is_loopback());
    if !has_tls && !is_loopback && !host_is_one_of(request.headers(), &LOOPBACK_HOSTS) {
        let error = ApiError::new(Code::WrongHost, "this view answers to loopback names only");
        let next = "use the host name 127.0.0.1; a proxy must send 'Host: localhost' (nginx: \
                    proxy_set_header Host localhost; Caddy: header_up Host localhost)";
        return ErrorResponse(error.next(next)).into_response();
    }
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    headers.entry(header::CONTENT_SECURITY_POLICY).or_insert(HeaderValue::from_static(POLICY));
    for (name, value) in [
        ("cache-control", "no-store"),
        ("cross-origin-opener-policy", "same-origin"),
        ("cross-origin-resource-policy", "same-origin"),
        ("referrer-policy", "no-referrer"),
        // nginx would hold back the events.
        ("x-accel-buffering", "no"),
        ("x-content-type-options", "nosniff"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

async fn open_session(State(view): State<Arc<View>>, headers: HeaderMap) -> HandlerResult {
    let opened = view.sessions.open(bearer_token(&headers).unwrap_or_default());
    let token = opened.map_err(|error| ApiError::new(Code::Internal, error.to_string()))?;
    let token = token.ok_or_else(|| {
        ApiError::new(Code::Unauthorized, "this link was used already, or is older than an hour")
            .next("press Enter where 'polity web' runs, which prints a new one")
    })?;
    Ok(Json(token).into_response())
}

async fn page(uri: Uri) -> Html<String> {
    Html(files::page(uri.path()))
}

async fn file(State(view): State<Arc<View>>, Path(path): Path<String>) -> Response {
    match files::FILES.iter().chain(view.verify_parts).find(|(known, _)| *known == path) {
        Some((_, bytes)) => {
            ([(header::CONTENT_TYPE, files::media_type(&path))], *bytes).into_response()
        }
        None => handlers::unknown_path().await.into_response(),
    }
}
