//! Errors in the form of OpenAI's API.

use super::{Reply, json_reply};
use client::{Exit, Failure};
use hyper::{StatusCode, header::HeaderValue};
use serde_json::json;

#[derive(Debug)]
pub(super) struct HttpError {
    pub(super) status: StatusCode,
    pub(super) message: String,
}

impl HttpError {
    pub(super) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self { status, message: message.into() }
    }

    pub(super) fn invalid(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    pub(super) fn wrong_answer() -> Self {
        Self::new(StatusCode::BAD_GATEWAY, "the nodes gave an answer of the wrong kind")
    }

    pub(super) fn reply(self) -> Reply {
        let kind =
            if self.status.is_server_error() { "server_error" } else { "invalid_request_error" };
        let error = json!({ "message": self.message, "type": kind, "param": null, "code": null });
        let mut reply = json_reply(&json!({ "error": error }));
        *reply.status_mut() = self.status;
        if matches!(self.status, StatusCode::BAD_GATEWAY | StatusCode::GATEWAY_TIMEOUT) {
            // OpenAI's clients would otherwise hide a disagreement behind another job.
            reply.headers_mut().insert("x-should-retry", HeaderValue::from_static("false"));
        }
        reply
    }
}

impl From<Failure> for HttpError {
    fn from(Failure { exit, message, next, .. }: Failure) -> Self {
        let status = match exit {
            Exit::Usage => StatusCode::BAD_REQUEST,
            Exit::Refused | Exit::NoNode => StatusCode::SERVICE_UNAVAILABLE,
            Exit::Timeout => StatusCode::GATEWAY_TIMEOUT,
            Exit::NotAgreed | Exit::Unverified => StatusCode::BAD_GATEWAY,
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self::new(status, next.map_or(message.clone(), |next| format!("{message}; {next}")))
    }
}
