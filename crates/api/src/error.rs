//! The errors that the API returns, with stable codes.

use serde::{Deserialize, Serialize};
use std::fmt;

/// The stable codes of errors. Existing codes never change; later versions may add new ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Code {
    Malformed,
    /// The request has more bytes, or more items, than allowed.
    TooLarge,
    /// The token is missing or wrong.
    Unauthorized,
    /// The `Host` header names another host, so the request may come from a web page.
    WrongHost,
    /// The job, block, transaction or object does not exist.
    NotFound,
    /// The method or the version of the path is unknown.
    Unsupported,
    /// The order is for another network.
    ForeignNetwork,
    /// A signature is invalid.
    BadSignature,
    /// The owner or the node is not admitted.
    NotAdmitted,
    /// The order or the invitation has expired, or its time is too far in the future.
    Expired,
    /// The node has received the same order before.
    Duplicate,
    /// The request is well formed but not permitted.
    Refused,
    /// Bytes do not match their CID.
    ContentMismatch,
    /// The order refers to an object that was neither sent with it nor stored on the node.
    MissingObject,
    /// No connected peer has the object at the moment.
    ObjectUnavailable,
    /// Too many requests or jobs at the same time.
    Busy,
    /// The node's disk is full.
    DiskFull,
    /// The sender stopped in the middle of a request or an answer.
    Cut,
    /// The node is starting or stopping, or has no connection to its network.
    Unavailable,
    /// The job has no receipt yet, or the dispute no ruling.
    NotFinished,
    /// The client could not connect to the node. Only clients return this code.
    Unreachable,
    /// An internal error of the node.
    Internal,
    /// The key has another version than `if_version`. Nothing was changed.
    StaleVersion,
    /// A lock or an unfinished commit holds the key. Nothing was changed.
    Held,
    /// The lock with this fencing number has ended. Nothing was changed.
    LockLost,
    /// A watch cannot continue from this cursor without missing changes.
    CursorExpired,
    /// The write may have taken effect, or may still do so.
    OutcomeUnknown,
    /// A code that this version of the client does not know.
    #[serde(other)]
    Unknown,
}

impl Code {
    /// The code as it appears in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Malformed => "malformed",
            Self::TooLarge => "too_large",
            Self::Unauthorized => "unauthorized",
            Self::WrongHost => "wrong_host",
            Self::NotFound => "not_found",
            Self::Unsupported => "unsupported",
            Self::ForeignNetwork => "foreign_network",
            Self::BadSignature => "bad_signature",
            Self::NotAdmitted => "not_admitted",
            Self::Expired => "expired",
            Self::Duplicate => "duplicate",
            Self::Refused => "refused",
            Self::ContentMismatch => "content_mismatch",
            Self::MissingObject => "missing_object",
            Self::ObjectUnavailable => "object_unavailable",
            Self::Busy => "busy",
            Self::DiskFull => "disk_full",
            Self::Cut => "cut",
            Self::Unavailable => "unavailable",
            Self::NotFinished => "not_finished",
            Self::Unreachable => "unreachable",
            Self::Internal => "internal",
            Self::StaleVersion => "stale_version",
            Self::Held => "held",
            Self::LockLost => "lock_lost",
            Self::CursorExpired => "cursor_expired",
            Self::OutcomeUnknown => "outcome_unknown",
            Self::Unknown => "unknown",
        }
    }
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// An error of the API, with advice for the user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[error("{message}")]
pub struct ApiError {
    /// The kind of error, for programs.
    pub code: Code,
    /// What happened, for people: one sentence without a full stop.
    pub message: String,
    /// What the user can run or do next, if the node knows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

impl ApiError {
    /// An error without advice.
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), next: None }
    }

    /// The same error with advice.
    pub fn next(mut self, next: impl Into<String>) -> Self {
        self.next = Some(next.into());
        self
    }
}

/// The error for an answer that a client cannot read.
pub(crate) fn malformed_answer(error: impl ToString) -> ApiError {
    ApiError::new(
        Code::Malformed,
        format!("the node's answer cannot be read: {}", error.to_string()),
    )
    .next("does the node run a different version? compare: polity --version, polity node describe")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_code_is_its_json() {
        for code in [Code::Malformed, Code::DiskFull, Code::ObjectUnavailable, Code::Unknown] {
            assert_eq!(serde_json::to_string(&code).unwrap(), format!("\"{code}\""));
        }
        assert_eq!(serde_json::from_str::<Code>("\"later\"").unwrap(), Code::Unknown);
    }
}
