//! Authorizes API requests: checks the bearer token and the `Host` header.

use api::{ApiError, Code, GrantToken, NodeApi, path, request::Caller};
use axum::{
    extract::Request,
    http::{HeaderMap, header},
};
use identity::Digest;
use std::sync::Arc;

/// Checks the API token. It holds and compares digests, because comparing digests takes the same
/// time wherever two tokens differ.
pub(crate) struct TokenAuth {
    owner_token: Digest,
    /// Checks the tokens of grants.
    pub(crate) api: Arc<dyn NodeApi>,
    /// With TLS the client has checked the host name itself.
    has_tls: bool,
}

pub(crate) struct Authenticated {
    pub(crate) caller: Caller,
    /// `None` for the owner.
    pub(crate) token: Option<GrantToken>,
}

impl TokenAuth {
    pub(crate) fn new(token: &str, api: Arc<dyn NodeApi>, has_tls: bool) -> Self {
        Self { owner_token: digest(token), api, has_tls }
    }

    /// A web page can send requests to loopback, but the browser sets the `Host` header to the name
    /// that the page used (DNS rebinding).
    pub(crate) fn check_host(&self, headers: &HeaderMap) -> Result<(), ApiError> {
        if !self.has_tls && !host_is_one_of(headers, &LOOPBACK_HOSTS) {
            return Err(ApiError::new(Code::WrongHost, "this API answers to loopback names only")
                .next("use the host name 127.0.0.1"));
        }
        Ok(())
    }

    /// The rights of the caller; none for the description of the API, which anybody may read.
    pub(crate) fn check(&self, request: &Request) -> Result<Option<Authenticated>, ApiError> {
        let headers = request.headers();
        self.check_host(headers)?;
        if [path::OPENAPI_PATH, path::DOCS_PATH].contains(&request.uri().path()) {
            return Ok(None);
        }
        let token = bearer_token(headers);
        if token.is_some_and(|token| digest(token) == self.owner_token) {
            return Ok(Some(Authenticated { caller: Caller::owner(), token: None }));
        }
        match token.and_then(|token| token.parse().ok()) {
            Some(token) => {
                let caller = self.api.authenticate(&token)?;
                Ok(Some(Authenticated { caller, token: Some(token) }))
            }
            None => Err(ApiError::new(Code::Unauthorized, "the token is missing or wrong")
                .next("send 'Authorization: Bearer' with the content of api.token")),
        }
    }
}

/// The host names that mean loopback.
pub(crate) const LOOPBACK_HOSTS: [&str; 3] = ["127.0.0.1", "localhost", "[::1]"];

/// Whether the request's `Host` header is one of these names, whatever its port.
pub(crate) fn host_is_one_of(headers: &HeaderMap, names: &[impl AsRef<str>]) -> bool {
    host_is(text(headers, header::HOST), names)
}

/// Whether a host is one of these names, whatever its port.
pub(crate) fn host_is(host: &str, names: &[impl AsRef<str>]) -> bool {
    names.iter().any(|name| {
        let rest = host.strip_prefix(name.as_ref());
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(':'))
    })
}

/// The token of the `Authorization` header, whose scheme can have any case (RFC 9110, section
/// 11.1).
pub(crate) fn bearer_token(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = text(headers, header::AUTHORIZATION).split_once(' ')?;
    scheme.eq_ignore_ascii_case("Bearer").then(|| token.trim_start_matches(' '))
}

pub(crate) fn digest(token: &str) -> Digest {
    Digest::of("polity api token", &[token.as_bytes()])
}

fn text(headers: &HeaderMap, name: header::HeaderName) -> &str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}
