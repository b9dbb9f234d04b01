//! Encodes API errors as gRPC statuses; the only place that maps an error code to one.

use crate::pb;
use api::{ApiError, Code};
use prost::Message;
use protocol::printable;
use std::fmt::Display;
use tonic::{Status, metadata::MetadataValue};

/// The trailer with the stable code.
pub(crate) const CODE_TRAILER: &str = "polity-code";
/// Clients refuse more than 8 KiB of trailers, which hold each text three times, once escaped.
const MAX_TEXT_BYTES: usize = 600;

/// `google.rpc.Status`, in which gRPC carries the details of an error.
#[derive(Message)]
pub(crate) struct RichStatus {
    #[prost(int32, tag = "1")]
    code: i32,
    #[prost(string, tag = "2")]
    message: String,
    #[prost(message, repeated, tag = "3")]
    pub(crate) details: Vec<prost_types::Any>,
}

/// The status of a call with a valid token.
pub(crate) fn status(error: ApiError) -> Status {
    let grpc_code = match error.code {
        Code::Malformed | Code::BadSignature | Code::ContentMismatch => {
            tonic::Code::InvalidArgument
        }
        Code::Unauthorized | Code::NotAdmitted | Code::WrongHost => tonic::Code::PermissionDenied,
        Code::NotFound | Code::ObjectUnavailable => tonic::Code::NotFound,
        Code::Unsupported => tonic::Code::Unimplemented,
        Code::Duplicate => tonic::Code::AlreadyExists,
        Code::StaleVersion | Code::Held => tonic::Code::Aborted,
        Code::CursorExpired => tonic::Code::OutOfRange,
        Code::TooLarge | Code::Busy | Code::DiskFull => tonic::Code::ResourceExhausted,
        Code::ForeignNetwork
        | Code::Expired
        | Code::Refused
        | Code::MissingObject
        | Code::NotFinished
        | Code::LockLost => tonic::Code::FailedPrecondition,
        Code::Cut | Code::Unavailable | Code::Unreachable => tonic::Code::Unavailable,
        Code::Internal => tonic::Code::Internal,
        // Clients repeat a call after `UNAVAILABLE`, which could apply a write twice.
        Code::OutcomeUnknown | Code::Unknown => tonic::Code::Unknown,
    };
    encode(grpc_code, error.code.as_str(), &error.message, error.next.as_deref())
}

/// The status of a call that was not admitted, or whose grant has ended.
pub(crate) fn refusal(error: ApiError) -> Status {
    if error.code != Code::Unauthorized {
        return status(error);
    }
    encode(tonic::Code::Unauthenticated, error.code.as_str(), &error.message, error.next.as_deref())
}

pub(crate) fn deadline_exceeded() -> Status {
    let next = "allow more time; a change may have taken place, and an ordered job goes on";
    let message = "the deadline of the call has passed";
    encode(tonic::Code::DeadlineExceeded, "deadline_exceeded", message, Some(next))
}

/// Gives a stable code to a status that tonic created. `message_bytes` is the limit of the call.
pub(crate) fn with_stable_code(plain: Status, message_bytes: usize) -> Status {
    if plain.metadata().contains_key(CODE_TRAILER) {
        return plain;
    }
    status(match (plain.code(), plain.message()) {
        (tonic::Code::OutOfRange, _) => ApiError::new(
            Code::TooLarge,
            format!("with your rights, this call takes messages of up to {message_bytes} bytes"),
        )
        .next("send a large file to UploadFile in pieces, and many tasks in several orders"),
        (tonic::Code::Unimplemented, "") => unknown_method(),
        (tonic::Code::Unimplemented, compression) => {
            ApiError::new(Code::Unsupported, compression).next("turn compression off")
        }
        (tonic::Code::NotFound, message) => ApiError::new(Code::NotFound, message),
        (_, message) => {
            ApiError::new(Code::Malformed, format!("the request cannot be read: {message}"))
                .next("generate the client from this node's polity.proto")
        }
    })
}

pub(crate) fn unknown_method() -> ApiError {
    ApiError::new(Code::Unsupported, "this node has no such method")
        .next("if your program is newer than the node, update the node")
}

pub(crate) fn malformed(field: &str, reason: impl Display) -> ApiError {
    ApiError::new(Code::Malformed, format!("{field}: {reason}"))
}

fn encode(grpc_code: tonic::Code, code: &'static str, message: &str, next: Option<&str>) -> Status {
    let (message, next) = (shortened(message), shortened(next.unwrap_or_default()));
    let text = if next.is_empty() { message.clone() } else { format!("{message}; next: {next}") };
    let detail = prost_types::Any {
        type_url: "type.googleapis.com/polity.v1.Error".into(),
        value: pb::Error { code: code.into(), message, next }.encode_to_vec(),
    };
    let rich = RichStatus { code: grpc_code as i32, message: text.clone(), details: vec![detail] };
    let mut status = Status::with_details(grpc_code, text, rich.encode_to_vec().into());
    status.metadata_mut().insert(CODE_TRAILER, MetadataValue::from_static(code));
    status
}

/// Tools print a status to the terminal as it is.
fn shortened(text: &str) -> String {
    let mut text = printable(text, MAX_TEXT_BYTES);
    text.truncate(text.floor_char_boundary(MAX_TEXT_BYTES));
    text
}
