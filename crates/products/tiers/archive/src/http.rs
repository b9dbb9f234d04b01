//! HTTP requests to buckets and Filecoin providers, bounded in time and size.

use crate::{excerpt, offload};
use bytes::Bytes;
use protocol::port::ArchiveError;
use reqwest::{Client, RequestBuilder, Response, Url, redirect::Policy};
use rustls::{ClientConfig, RootCertStore, crypto::aws_lc_rs};
use std::{net::IpAddr, ops::Range, sync::Arc, time::Duration};
use tokio::time::{Instant, timeout, timeout_at};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a server may be silent.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// The slowest transfer that is not a failure. Several share one link.
const MIN_BYTES_PER_SECOND: usize = 32 << 10;

pub(crate) fn parse_url(text: &str) -> Option<Url> {
    let url = Url::parse(text).ok()?;
    let is_plain = url.username().is_empty() && url.password().is_none() && url.query().is_none();
    (is_plain && matches!(url.scheme(), "http" | "https")).then_some(url)
}

pub(crate) fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

/// A client that follows no redirect, so that a signature reaches no other server.
pub(crate) async fn client_for(url: &Url) -> Result<Client, ArchiveError> {
    let url = url.clone();
    offload(move || {
        let mut roots = RootCertStore::empty();
        if url.scheme() == "https" {
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        }
        let tls = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .expect("aws-lc supports TLS 1.2 and 1.3")
            .with_root_certificates(roots)
            .with_no_client_auth();
        let builder = Client::builder()
            .tls_backend_preconfigured(tls)
            .redirect(Policy::none())
            .connect_timeout(CONNECT_TIMEOUT)
            .user_agent(concat!("polity/", env!("CARGO_PKG_VERSION")));
        if is_loopback(&url) { builder.no_proxy() } else { builder }.build().map_err(failure)
    })
    .await
}

pub(crate) fn with_range(request: RequestBuilder, range: &Range<u64>) -> RequestBuilder {
    request.header("Range", format!("bytes={}-{}", range.start, range.end - 1))
}

pub(crate) async fn send(
    request: RequestBuilder,
    body_bytes: usize,
) -> Result<Response, ArchiveError> {
    timeout(time_for(body_bytes), request.send()).await.map_err(|_| too_slow())?.map_err(failure)
}

/// The first `max_bytes` of the body.
pub(crate) async fn body(mut response: Response, max_bytes: usize) -> Result<Bytes, ArchiveError> {
    let announced = response.content_length().unwrap_or(0).min(max_bytes as u64);
    let (mut body, began) = (Vec::with_capacity(announced as usize), Instant::now());
    while body.len() <= max_bytes {
        let deadline = (began + time_for(body.len())).min(Instant::now() + ANSWER_TIMEOUT);
        let chunk = timeout_at(deadline, response.chunk()).await.map_err(|_| too_slow())?;
        let Some(chunk) = chunk.map_err(failure)? else { break };
        body.extend_from_slice(&chunk);
    }
    body.truncate(max_bytes);
    Ok(body.into())
}

fn time_for(bytes: usize) -> Duration {
    ANSWER_TIMEOUT + Duration::from_secs((bytes / MIN_BYTES_PER_SECOND) as u64)
}

fn too_slow() -> ArchiveError {
    ArchiveError::Unavailable(format!(
        "The server was silent for {} s, or slower than {} KiB/s. Check the server and the link to it.",
        ANSWER_TIMEOUT.as_secs(),
        MIN_BYTES_PER_SECOND >> 10
    ))
}

/// The message has no URL, because its query can have a signature.
fn failure(error: reqwest::Error) -> ArchiveError {
    let host = error.url().map_or("the server", Url::authority).to_string();
    let error = error.without_url();
    let mut cause: &dyn std::error::Error = &error;
    while let Some(deeper) = cause.source() {
        cause = deeper;
    }
    let text = format!("The request to {host} failed: {}.", excerpt(&cause.to_string()));
    if text.contains("peer certificate") {
        return ArchiveError::Refused(format!(
            "{text} Check the server's certificate, or start the node with its issuer in SSL_CERT_FILE."
        ));
    }
    ArchiveError::Unavailable(format!(
        "{text} Check that the server is up, and that the node can reach it."
    ))
}
