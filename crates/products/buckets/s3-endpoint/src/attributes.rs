//! The headers that are stored with an object, and sent back with it.

use crate::request_checks::query;
use api::buckets::{Attributes, ObjectInfo};
use hyper::{
    HeaderMap, Uri,
    header::{HeaderName, HeaderValue},
};
use protocol::Time;
use s3s::{
    S3Result,
    dto::{ETag, Timestamp},
    s3_error,
};
use std::time::{Duration, SystemTime};

const METADATA: &str = "x-amz-meta-";
/// Four times S3's limit. The rest of the node's limit is for checksums and the sizes of parts.
const METADATA_BYTES: usize = 8 << 10;
pub(crate) const STANDARD: [&str; 6] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-type",
    "expires",
];

pub(crate) fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    str::from_utf8(headers.get(name)?.as_bytes()).ok()
}

pub(crate) fn is_metadata(name: &str) -> bool {
    name.starts_with(METADATA) || STANDARD.contains(&name)
}

pub(crate) fn of_request(uri: &Uri, headers: &HeaderMap) -> S3Result<Attributes> {
    let mut attributes = Attributes::new();
    // Some clients presign metadata as parameters. Version 2 does not sign those.
    if query(uri).any(|(name, _)| name == "X-Amz-Signature") {
        let all = query(uri).map(|(name, value)| (name.to_ascii_lowercase(), value.into_owned()));
        attributes.extend(all.filter(|(name, _)| name.starts_with(METADATA)));
    }
    for name in headers.keys().map(HeaderName::as_str).filter(|name| is_metadata(name)) {
        attributes.extend(header(headers, name).map(|value| (name.into(), value.into())));
    }
    // `aws-chunked` describes the request, not the object.
    if let Some((name, all)) = attributes.remove_entry("content-encoding") {
        let kept: Vec<_> = all.split(',').filter(|it| it.trim() != "aws-chunked").collect();
        attributes.extend((!kept.is_empty()).then(|| (name, kept.join(",").trim().into())));
    }
    if attributes.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>()
        > METADATA_BYTES
    {
        return Err(s3_error!(MetadataTooLarge, "metadata is limited to {METADATA_BYTES} bytes"));
    }
    Ok(attributes)
}

/// The object's ETag and CID, and the chosen attributes. Writers that use the node's API can store
/// any text, so attributes that HTTP cannot carry are left out.
pub(crate) fn headers(object: &ObjectInfo, is_chosen: &dyn Fn(&str) -> bool) -> HeaderMap {
    let chosen = object.attributes.iter().filter(|(name, _)| is_chosen(name));
    let own = [("etag", format!("\"{}\"", object.etag)), ("polity-cid", object.cid.to_string())];
    let all = chosen.map(|(name, value)| (name.as_str(), value.clone())).chain(own);
    all.filter_map(|(name, value)| {
        HeaderName::try_from(name).ok().zip(HeaderValue::try_from(value).ok())
    })
    .collect()
}

pub(crate) fn etag(object: &ObjectInfo) -> ETag {
    ETag::Strong(object.etag.clone())
}

/// In whole seconds, so that listings and headers agree.
pub(crate) fn system_time(time: Time) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(time.0 / 1_000)
}

pub(crate) fn timestamp(time: Time) -> Timestamp {
    system_time(time).into()
}
