//! What happens around every request to the API: it is authorized, counted against the limits of its
//! caller, and logged if it is refused or privileged.

mod audit;
mod lease;
mod limits;

pub(crate) use lease::Lease;

use crate::{
    auth::{Authenticated, TokenAuth},
    error_response::ErrorResponse,
};
use api::{
    ApiError, path,
    request::{Caller, Scope},
};
use audit::{AuditLog, AuditedRequest};
use axum::{
    extract::{Request, State},
    http::HeaderMap,
    middleware::Next,
    response::{IntoResponse, Response},
};
use limits::CallerLimits;
use protocol::fleet::Grant;
use std::{net::SocketAddr, sync::Arc};
use tracing::{Instrument, Span};

/// The address of the client, which the server adds to every request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PeerAddr(pub(crate) SocketAddr);

pub(crate) struct Access {
    auth: TokenAuth,
    limits: CallerLimits,
    audit: AuditLog,
}

impl Access {
    pub(crate) fn new(auth: TokenAuth) -> Arc<Self> {
        Arc::new(Self { auth, limits: CallerLimits::default(), audit: AuditLog::new() })
    }

    async fn answer(
        &self,
        Authenticated { caller, token }: Authenticated,
        mut request: Request,
        next: Next,
    ) -> Result<Response, ApiError> {
        let rate = allowed_rate(&caller, &request);
        request.extensions_mut().insert(caller);
        let Some(token) = token else { return Ok(next.run(request).await) };
        let permit = self.limits.admit(Grant::id(&token.0.payload.chain.grants()[0]), rate)?;
        let lease = Lease::new(self.auth.api.clone(), token, permit);
        request.extensions_mut().insert(lease.clone());
        let response = lease.run(next.run(request)).await?;
        Ok(lease.bind(response))
    }
}

/// In requests per second.
fn allowed_rate(caller: &Caller, request: &Request) -> u32 {
    let path = request.uri().path();
    let is_object = path.starts_with("/v1/buckets/")
        && (path.ends_with("/object") || path.ends_with("/changes"));
    match caller.is_observed() {
        true => limits::DEFAULT_RATE / 4,
        false if is_object && caller.check(Scope::Read).is_ok() => limits::OBJECT_RATE,
        false => limits::DEFAULT_RATE,
    }
}

/// Middleware that passes an authorized request on and answers any other with its error.
pub(crate) async fn guard(
    State(access): State<Arc<Access>>,
    request: Request,
    next: Next,
) -> Response {
    let checked = access.auth.check(&request);
    let caller = checked.as_ref().ok().and_then(Option::as_ref).map(|it| &it.caller);
    let mut audited = AuditedRequest::of(&access.audit, &request, caller);
    let span = request_span(request.headers());
    let answered = match checked {
        Ok(Some(caller)) => access.answer(caller, request, next).instrument(span).await,
        Ok(None) => Ok(next.run(request).instrument(span).await),
        Err(error) => Err(error),
    };
    let response = answered.unwrap_or_else(|error| ErrorResponse(error).into_response());
    audited.status = Some(response.status());
    response
}

/// The log span of a request: everything that the node logs while it handles the request carries
/// the id that the client sent. The span has the target of the node's own log, so it is shown
/// wherever that log is.
fn request_span(headers: &HeaderMap) -> Span {
    let id = headers.get(path::REQUEST_ID).and_then(|value| value.to_str().ok());
    let plain = |id: &&str| {
        (1..=path::REQUEST_ID_BYTES).contains(&id.len())
            && id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    id.filter(plain)
        .map_or_else(Span::none, |request| tracing::info_span!(target: "node", "api", request))
}
