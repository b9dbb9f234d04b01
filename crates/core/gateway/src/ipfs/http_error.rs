//! Errors of the IPFS gateway and the HTTP status of each.

use crate::error_response::ErrorResponse;
use api::{ApiError, Code};
use axum::{
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use objects::Error as ContentError;

/// Seconds after which the client may retry a temporary failure.
const RETRY_S: u64 = 5;

/// The reason why the gateway does not respond with content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HttpError {
    pub(super) status: StatusCode,
    pub(super) message: String,
    /// The error that the node returned, if the failure came from the node.
    api_error: Option<ApiError>,
}

impl HttpError {
    pub(super) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self { status, message: message.into(), api_error: None }
    }

    /// The request is malformed or asks for something impossible.
    pub(super) fn bad_request(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    /// Whether the node returned this error: then a block could not be fetched.
    pub(super) fn came_from_node(&self) -> bool {
        self.api_error.is_some()
    }

    pub(super) fn timeout(message: impl Into<String>) -> Self {
        Self::new(StatusCode::GATEWAY_TIMEOUT, message)
    }
}

impl From<ApiError> for HttpError {
    fn from(error: ApiError) -> Self {
        let status = match error.code {
            Code::NotFound | Code::ObjectUnavailable | Code::MissingObject => StatusCode::NOT_FOUND,
            Code::ContentMismatch => StatusCode::BAD_GATEWAY,
            Code::Busy => StatusCode::TOO_MANY_REQUESTS,
            Code::Unavailable | Code::Unreachable => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self { api_error: Some(error.clone()), ..Self::new(status, error.message) }
    }
}

/// Converts the error for clients of the REST API.
impl From<HttpError> for ErrorResponse {
    fn from(error: HttpError) -> Self {
        let code = match error.status {
            StatusCode::BAD_REQUEST | StatusCode::NOT_IMPLEMENTED => Code::Malformed,
            StatusCode::NOT_FOUND => Code::NotFound,
            StatusCode::BAD_GATEWAY => Code::ContentMismatch,
            StatusCode::GATEWAY_TIMEOUT => Code::ObjectUnavailable,
            _ => Code::Internal,
        };
        Self(error.api_error.unwrap_or_else(|| ApiError::new(code, error.message)))
    }
}

impl From<ContentError> for HttpError {
    fn from(error: ContentError) -> Self {
        let status = match &error {
            ContentError::NoSuchName { .. } | ContentError::NotADirectory { .. } => {
                StatusCode::NOT_FOUND
            }
            ContentError::InsideValue(_) => StatusCode::NOT_IMPLEMENTED,
            ContentError::Mismatch(_) => StatusCode::BAD_GATEWAY,
            ContentError::NotWanted(_) => StatusCode::INTERNAL_SERVER_ERROR,
            _ => StatusCode::BAD_REQUEST,
        };
        Self::new(status, error.to_string())
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        let mut response = (self.status, format!("{}\n", self.message)).into_response();
        let headers = response.headers_mut();
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        let passes = [
            StatusCode::TOO_MANY_REQUESTS,
            StatusCode::BAD_GATEWAY,
            StatusCode::SERVICE_UNAVAILABLE,
            StatusCode::GATEWAY_TIMEOUT,
        ];
        if passes.contains(&self.status) {
            headers.insert(header::RETRY_AFTER, RETRY_S.into());
        }
        response
    }
}
