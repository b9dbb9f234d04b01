//! Bodies that are JSON, a zero byte, and then content. JSON itself has no zero byte.
//!
//! A small object thus travels in one request, without the cost of Base64.

use super::{Format, Json};
use crate::{ApiError, buckets::ObjectData, path};
use bytes::Bytes;

pub(super) fn join(json: Bytes, content: &[u8]) -> Bytes {
    if content.is_empty() { json } else { [&json[..], &[0], content].concat().into() }
}

/// The JSON of a body, and its attachment.
pub fn split_attachment(body: Bytes) -> (Bytes, Bytes) {
    match body.iter().position(|byte| *byte == 0) {
        Some(at) => (body.slice(..at), body.slice(at + 1..)),
        None => (body, Bytes::new()),
    }
}

/// An answer with an attachment.
#[derive(Clone, Copy, Debug)]
pub struct Attached;

impl Format<ObjectData> for Attached {
    const MEDIA: &'static str = path::BYTES;

    fn encode(answer: &ObjectData) -> Result<Bytes, ApiError> {
        Ok(join(Json::encode(&answer.info)?, &answer.data))
    }

    fn decode(bytes: Bytes) -> Result<ObjectData, ApiError> {
        let (json, data) = split_attachment(bytes);
        Ok(ObjectData { info: Json::decode(json)?, data })
    }
}
