//! Gives the node's errors S3's codes.

use api::{ApiError, Code, buckets::BucketError};
use hyper::StatusCode;
use s3s::{S3Error, S3ErrorCode, s3_error};
use std::fmt::Display;

pub(crate) fn from_node(error: ApiError) -> S3Error {
    let advice = error.next.as_ref().map(|next| format!("; {next}")).unwrap_or_default();
    if let Some((code, reason)) = BucketError::of(&error) {
        return with_code(
            &format!("{code:?}"),
            StatusCode::BAD_REQUEST,
            format!("{reason}{advice}"),
        );
    }
    let message = format!("{}{advice}", error.message);
    let code = match error.code {
        // The node's advice is about tokens, which S3 clients do not have.
        Code::Unauthorized => {
            return s3_error!(AccessDenied, "{error}; ask for another access key");
        }
        Code::DiskFull => {
            return with_code("InsufficientStorage", StatusCode::INSUFFICIENT_STORAGE, message);
        }
        Code::Busy => S3ErrorCode::SlowDown,
        Code::TooLarge => S3ErrorCode::EntityTooLarge,
        Code::Malformed | Code::Refused | Code::NotFinished => S3ErrorCode::InvalidRequest,
        Code::Internal | Code::Unknown => S3ErrorCode::InternalError,
        // Never NoSuchKey for missing blocks: a client that synchronises would delete its copy.
        _ => S3ErrorCode::ServiceUnavailable,
    };
    S3Error::with_message(code, message)
}

/// `status` applies if `s3s` does not know the code.
pub(crate) fn with_code(code: &str, status: StatusCode, message: String) -> S3Error {
    let Ok(code) = code.parse::<S3ErrorCode>();
    let mut error = S3Error::with_message(code, message);
    error.set_status_code(error.status_code().unwrap_or(status));
    error
}

pub(crate) fn not_offered(what: impl Display) -> S3Error {
    s3_error!(NotImplemented, "this endpoint does not offer {what}")
}

/// Turns one expected error into `None`.
pub(crate) fn unless<T>(
    code: S3ErrorCode,
    result: Result<T, S3Error>,
) -> Result<Option<T>, S3Error> {
    match result {
        Err(error) if *error.code() == code => Ok(None),
        result => result.map(Some),
    }
}
