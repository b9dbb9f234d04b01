//! Errors in the form of OpenAI's API.

use super::{Reply, json_reply};
use client::{Exit, Failure};
use hyper::{StatusCode, header::HeaderValue};
use serde_json::{Value, json};

#[derive(Clone, Debug)]
pub(super) struct HttpError {
    pub(super) status: StatusCode,
    pub(super) message: String,
    pub(super) code: Option<&'static str>,
}

impl HttpError {
    pub(super) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self { status, message: message.into(), code: None }
    }

    pub(super) fn invalid(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    pub(super) fn wrong_answer() -> Self {
        Self::new(StatusCode::BAD_GATEWAY, "the nodes gave an answer of the wrong kind")
    }

    /// Clients shorten their conversation when they see this code.
    pub(super) fn too_long(message: impl Into<String>) -> Self {
        Self { code: Some("context_length_exceeded"), ..Self::invalid(message) }
    }

    pub(super) fn json(&self) -> Value {
        let kind =
            if self.status.is_server_error() { "server_error" } else { "invalid_request_error" };
        let error =
            json!({ "message": self.message, "type": kind, "param": null, "code": self.code });
        json!({ "error": error })
    }

    pub(super) fn reply(self) -> Reply {
        let mut reply = json_reply(&self.json());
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

impl From<serde_json::Error> for HttpError {
    fn from(error: serde_json::Error) -> Self {
        Self::invalid(format!("the request is invalid: {error}"))
    }
}
