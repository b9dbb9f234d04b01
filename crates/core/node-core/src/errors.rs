//! Turns the errors of a node's parts into answers of the API.

use crate::fetch::ObjectError;
use api::{ApiError, Code, path};
use ledger::Refusal;
use objects::Cid;
use protocol::{JobId, port::BlobError};
use storage::exchange::FetchError;

/// The next step when no connected node has some content.
pub const UNAVAILABLE_ADVICE: &str = "if the machines that had it are lost, put the same files \
    again or repeat the job; otherwise try again when more nodes are connected: polity node list";

pub fn internal(error: impl std::fmt::Display) -> ApiError {
    ApiError::new(Code::Internal, error.to_string()).next("look at the node's log")
}

pub fn refused(error: impl ToString) -> ApiError {
    ApiError::new(Code::Refused, error.to_string())
}

pub fn unknown_job(job: &JobId) -> ApiError {
    ApiError::new(Code::NotFound, format!("this node has no job {job}"))
        .next("list the jobs with: polity job list")
}

/// The store lacks an object that a request names.
pub fn missing(cid: Cid, what: &str) -> ApiError {
    ApiError::new(Code::MissingObject, format!("this node lacks {what}, {cid}")).next(format!(
        "upload it with POST {}, such as: curl --data-binary @FILE, or: polity put FILE",
        path::FILES_PATH
    ))
}

/// The cluster did not answer.
pub fn unavailable(error: cluster::Error) -> ApiError {
    let next = match error.is_transient() {
        true => "see which machines are offline: polity cluster status",
        false => "look at the node's log",
    };
    ApiError::new(Code::Unavailable, error.to_string()).next(next)
}

/// The error for a key that belongs to no owner, or that its owner has replaced.
pub(crate) fn refused_key(refusal: Refusal) -> ApiError {
    ApiError::new(Code::NotAdmitted, refusal.to_string()).next(match refusal {
        Refusal::ReplacedKey(_) => data_dir::owner_key::REPLACED_ADVICE,
        _ => "ask an owner of this network to run: polity invite",
    })
}

pub fn blob_error(error: BlobError) -> ApiError {
    let code = match &error {
        BlobError::Mismatch(_) => Code::ContentMismatch,
        BlobError::TooLarge { .. } => Code::TooLarge,
        BlobError::Full { .. }
        | BlobError::Quota { .. }
        | BlobError::StillFull { .. }
        | BlobError::NoRoom(_) => Code::DiskFull,
        BlobError::Corrupt(_) | BlobError::Tier(_) => Code::ObjectUnavailable,
        BlobError::Io(_) => Code::Internal,
    };
    ApiError::new(code, error.to_string())
}

pub fn store_error(error: impl Into<storage::Error>) -> ApiError {
    match error.into() {
        storage::Error::Blob(error) => blob_error(error),
        error @ storage::Error::Busy => ApiError::new(Code::Busy, error.to_string()),
        error @ (storage::Error::Missing(_) | storage::Error::Note { .. }) => {
            ApiError::new(Code::Refused, error.to_string())
        }
        error => internal(error),
    }
}

/// An object could not be fetched completely. `what` names the consequence and starts the message.
pub fn incomplete(what: &str, error: ObjectError) -> ApiError {
    match error {
        ObjectError::Store(error) => store_error(error),
        ObjectError::Fetch(FetchError::Store(error)) => blob_error(error),
        error @ ObjectError::Fetch(_) => {
            ApiError::new(Code::ObjectUnavailable, format!("{what}: {error}"))
                .next(UNAVAILABLE_ADVICE)
        }
        error => ApiError::new(Code::Refused, error.to_string()),
    }
}

/// The error while [`crate::chain::Chain::member_proofs`] has no answer.
pub fn members_not_proven() -> ApiError {
    ApiError::new(Code::Unavailable, "this node needs the next block to prove who the members are")
        .next("try again")
}
