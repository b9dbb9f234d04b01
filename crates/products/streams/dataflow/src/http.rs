//! The HTTP client of the connectors for HTTP and S3.

use crate::{Error, tls};
use concurrency::try_blocking;
use reqwest::{Client, RequestBuilder, Response, StatusCode, redirect::Policy};
use std::time::{Duration, SystemTime};
use url::{Host, Url};

const CONNECT_TIME: Duration = Duration::from_secs(10);
/// How long a request may take, besides the time for its bytes.
const ANSWER_TIME: Duration = Duration::from_secs(30);
/// A slower transfer times out.
const MIN_BYTES_PER_SECOND: usize = 64 << 10;
/// The maximum number of bytes read from an error response.
pub(crate) const REFUSAL_BYTES: usize = 4 << 10;

pub(crate) fn parse_url(url: &str) -> Result<Url, Error> {
    let wrong = |what: &str| Error::Failed(format!("{what}. Write https://HOST/PATH or http://."));
    let url = Url::parse(url).map_err(|error| wrong(&format!("The URL is wrong: {error}")))?;
    if !matches!(url.scheme(), "http" | "https") {
        return Err(wrong("The URL has another scheme"));
    }
    if url.password().is_some() || !url.username().is_empty() {
        return Err(wrong("The URL has a user or a password, and the connector takes a secret"));
    }
    Ok(url)
}

/// A client that follows no redirect, so that a secret reaches no other server.
pub(crate) async fn client_for(url: &Url) -> Result<Client, Error> {
    let tls = if url.scheme() == "https" { tls::verifying().await? } else { tls::unused() };
    let is_loopback = url.host().is_some_and(|host| match host {
        Host::Domain(name) => name == "localhost",
        Host::Ipv4(address) => address.is_loopback(),
        Host::Ipv6(address) => address.is_loopback(),
    });
    try_blocking(move || {
        let builder = Client::builder()
            .tls_backend_preconfigured(tls)
            .redirect(Policy::none())
            .connect_timeout(CONNECT_TIME)
            .user_agent(concat!("polity/", env!("CARGO_PKG_VERSION")));
        if is_loopback { builder.no_proxy() } else { builder }.build().map_err(failed)
    })
    .await?
}

/// `bytes` is the size of the request or of its answer.
pub(crate) async fn send(request: RequestBuilder, bytes: usize) -> Result<Response, Error> {
    let transfer = Duration::from_secs((bytes / MIN_BYTES_PER_SECOND) as u64);
    request.timeout(ANSWER_TIME + transfer).send().await.map_err(failed)
}

/// The first `max_bytes` of the body.
pub(crate) async fn body_of(mut response: Response, max_bytes: usize) -> Result<Vec<u8>, Error> {
    let mut body = Vec::new();
    while body.len() <= max_bytes
        && let Some(piece) = response.chunk().await.map_err(failed)?
    {
        body.extend_from_slice(&piece);
    }
    body.truncate(max_bytes);
    Ok(body)
}

/// The pause that `Retry-After` asks for, in seconds or as a date (RFC 9110, 10.2.3).
pub(crate) fn retry_after(response: &Response) -> Option<Duration> {
    let header = |name: &str| response.headers().get(name)?.to_str().ok();
    if let Ok(seconds) = header("Retry-After")?.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let date = |name: &str| httpdate::parse_http_date(header(name)?).ok();
    // The server's clock may differ from this machine's.
    date("Retry-After")?.duration_since(date("Date").unwrap_or_else(SystemTime::now)).ok()
}

/// The error for a status after which the same request may succeed later.
pub(crate) fn temporary_error(
    status: StatusCode,
    retry_after: Option<Duration>,
    text: &str,
) -> Option<Error> {
    let message = text.to_string();
    Some(match (status.as_u16(), retry_after) {
        (429 | 503, _) | (403 | 408 | 409 | 413 | 500..600, Some(_)) => {
            Error::Deferred { message, retry_after }
        }
        // 524 is Cloudflare's gateway timeout.
        (408 | 504 | 524, _) => Error::TooSlow(message),
        (500..600, _) => Error::Unavailable(message),
        _ => return None,
    })
}

/// The message has no URL, because its query can have a signature.
fn failed(error: reqwest::Error) -> Error {
    let host = error.url().map_or("the server", |url| url.authority()).to_string();
    let (is_unsent, is_timeout) = (error.is_connect(), error.is_timeout());
    match Error::of_connection(&format!("The request to {host} has failed"), &error.without_url()) {
        Error::Unavailable(message) if is_unsent => Error::Deferred { message, retry_after: None },
        Error::Unavailable(message) if is_timeout => Error::TooSlow(message),
        error => error,
    }
}
