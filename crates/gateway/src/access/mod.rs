//! What happens around every request to the API: it is authorized, counted against the limits of its
//! caller, and logged if it is refused or privileged.

mod audit;
mod limits;

use crate::{auth::TokenAuth, error_response::ErrorResponse};
use api::{path, request::Caller};
use audit::{AuditLog, AuditedRequest};
use axum::{
    body::Body,
    extract::{Request, State},
    http::HeaderMap,
    middleware::Next,
    response::{IntoResponse, Response},
};
use http_body_util::BodyExt;
use limits::CallerLimits;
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
}

/// Middleware that passes an authorized request on and answers any other with its error.
pub(crate) async fn guard(
    State(access): State<Arc<Access>>,
    mut request: Request,
    next: Next,
) -> Response {
    let checked = access.auth.check(&request);
    let caller = checked.as_ref().ok().and_then(Option::as_ref);
    let mut audited = AuditedRequest::of(&access.audit, &request, caller);
    let holder = caller.and_then(Caller::holder);
    let admitted = checked.and_then(|caller| {
        Ok((caller, holder.map(|holder| access.limits.admit(holder)).transpose()?))
    });
    let response = match admitted {
        Err(error) => ErrorResponse(error).into_response(),
        Ok((caller, permit)) => {
            if let Some(caller) = caller {
                request.extensions_mut().insert(caller);
            }
            let span = request_span(request.headers());
            let response = next.run(request).instrument(span).await;
            match permit {
                Some(permit) => response.map(|body| holding(body, permit)),
                None => response,
            }
        }
    };
    audited.status = Some(response.status());
    response
}

/// A body that keeps `permit` until it has been sent, because a stream outlives its handler.
fn holding(body: Body, permit: impl Send + 'static) -> Body {
    Body::new(body.map_err(move |error| {
        let _held = &permit;
        error
    }))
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
