//! The conditions of reads and writes (RFC 9110, section 13).

use crate::{
    attributes::{self, header, system_time},
    error::not_offered,
};
use api::buckets::{ObjectInfo, WriteCondition};
use hyper::HeaderMap;
use s3s::{S3Result, s3_error};
use std::time::SystemTime;

/// Checks the headers `if-match` and so on. Those about the source of a copy have a prefix.
pub(crate) fn check_read(headers: &HeaderMap, prefix: &str, object: &ObjectInfo) -> S3Result<()> {
    let value = |name| header(headers, &format!("{prefix}{name}"));
    let is_current = |tag: &str| tag == "*" || tag.trim_matches('"') == object.etag;
    let tags = |name| value(name).map(|list| list.split(',').map(str::trim));
    let unchanged_since = |name| Some(system_time(object.modified) <= parse_date(value(name)?)?);
    let is_expected = tags("if-match").map(|mut tags| tags.any(is_current));
    if is_expected.or_else(|| unchanged_since("if-unmodified-since")) == Some(false) {
        return Err(s3_error!(PreconditionFailed, "the object has changed"));
    }
    let is_known = tags("if-none-match")
        .map(|mut tags| tags.any(|tag| is_current(tag.trim_start_matches("W/"))));
    if is_known.or_else(|| unchanged_since("if-modified-since")) != Some(true) {
        return Ok(());
    }
    if !prefix.is_empty() {
        return Err(s3_error!(PreconditionFailed, "the object has not changed"));
    }
    let mut error = s3_error!(NotModified);
    error.set_headers(attributes::headers(object, &|name| {
        matches!(name, "cache-control" | "expires")
    }));
    Err(error)
}

/// Some SDKs write the day with one digit.
fn parse_date(text: &str) -> Option<SystemTime> {
    let padded = |_| httpdate::parse_http_date(&text.replacen(", ", ", 0", 1));
    httpdate::parse_http_date(text).or_else(padded).ok()
}

/// False if a client resumes the download of an object that has been replaced.
pub(crate) fn range_applies(headers: &HeaderMap, object: &ObjectInfo) -> bool {
    header(headers, "if-range").is_none_or(|value| {
        value.trim_matches('"') == object.etag
            || parse_date(value) == Some(system_time(object.modified))
    })
}

/// The node checks the condition and writes in one step.
pub(crate) fn of_write(headers: &HeaderMap) -> S3Result<Option<WriteCondition>> {
    match (header(headers, "if-match"), header(headers, "if-none-match")) {
        (tag, None) => Ok(tag.map(matching)),
        (None, Some("*")) => Ok(Some(WriteCondition::Absent)),
        _ => Err(not_offered("this condition; write with If-Match, or with 'If-None-Match: *'")),
    }
}

pub(crate) fn matching(tag: &str) -> WriteCondition {
    match tag {
        "*" => WriteCondition::Present,
        _ => WriteCondition::Etag(tag.trim_matches('"').into()),
    }
}
