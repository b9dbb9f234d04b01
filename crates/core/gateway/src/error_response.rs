//! Encodes API errors as HTTP responses; the only place that maps an error code to a status.

use api::{ApiError, Code, path};
use axum::{
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};

/// An API error as an HTTP response.
#[derive(Debug)]
pub(crate) struct ErrorResponse(pub(crate) ApiError);

impl From<ApiError> for ErrorResponse {
    fn from(error: ApiError) -> Self {
        Self(error)
    }
}

impl IntoResponse for ErrorResponse {
    fn into_response(self) -> Response {
        let body = serde_json::to_vec(&self.0).expect("an API error can always be written as JSON");
        // RFC 9110, section 15.5.2.
        let challenge =
            (self.0.code == Code::Unauthorized).then_some([(header::WWW_AUTHENTICATE, "Bearer")]);
        (status(self.0.code), challenge, [(header::CONTENT_TYPE, path::JSON)], body).into_response()
    }
}

/// The HTTP status of an error with this code.
pub fn status(code: Code) -> StatusCode {
    match code {
        Code::Malformed | Code::Cut | Code::BadSignature | Code::ContentMismatch => {
            StatusCode::BAD_REQUEST
        }
        Code::Unauthorized => StatusCode::UNAUTHORIZED,
        Code::NotAdmitted | Code::WrongHost => StatusCode::FORBIDDEN,
        Code::NotFound | Code::ObjectUnavailable => StatusCode::NOT_FOUND,
        Code::Unsupported => StatusCode::METHOD_NOT_ALLOWED,
        Code::Duplicate | Code::NotFinished | Code::StaleVersion | Code::Held | Code::LockLost => {
            StatusCode::CONFLICT
        }
        Code::CursorExpired => StatusCode::GONE,
        Code::OutcomeUnknown => StatusCode::GATEWAY_TIMEOUT,
        Code::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        Code::ForeignNetwork | Code::Expired | Code::Refused | Code::MissingObject => {
            StatusCode::UNPROCESSABLE_ENTITY
        }
        Code::Busy => StatusCode::TOO_MANY_REQUESTS,
        Code::DiskFull => StatusCode::INSUFFICIENT_STORAGE,
        Code::Unavailable | Code::Unreachable => StatusCode::SERVICE_UNAVAILABLE,
        Code::Internal | Code::Unknown => StatusCode::INTERNAL_SERVER_ERROR,
    }
}
