//! Refuses requests that `s3s` would accept: those with unsigned parts, and those that ask for
//! something that the endpoint would silently ignore.

use crate::{attributes::header, error::not_offered};
use client::machine;
use hyper::{HeaderMap, Method, Uri};
use s3s::{S3Result, s3_error};
use std::collections::BTreeMap;
use url::form_urlencoded;

const MAX_PRESIGNED_SECONDS: u32 = 7 * 86_400;
/// How far the signer's clock may be ahead.
const MAX_SKEW_SECONDS: u32 = 15 * 60;
/// Prefixes of headers after `x-amz-`, each with the values that request no feature.
const NOT_OFFERED: [(&str, &[&str]); 12] = [
    ("acl", &["private", "bucket-owner-full-control", "bucket-owner-read"]),
    ("bucket-object-lock-", &["false"]),
    ("copy-source-server-side-encryption", &[]),
    ("grant-", &[]),
    ("if-match-", &[]),
    ("object-lock-", &[]),
    ("object-ownership", &["BucketOwnerEnforced"]),
    ("server-side-encryption", &[]),
    ("storage-class", &["STANDARD"]),
    ("tagging", &["COPY", "REPLACE"]),
    ("website-redirect-location", &[]),
    ("write-offset-bytes", &[]),
];
/// `s3s` takes an unknown operation, such as `PUT ?renameObject`, for one of these.
const FALLBACK_OPERATIONS: [&str; 5] =
    ["PutObject", "CopyObject", "DeleteObject", "CreateBucket", "DeleteBucket"];
/// Prefixes of the parameters that those operations take.
const KNOWN_PARAMETERS: [&str; 6] =
    ["x-", "awsaccesskeyid", "signature", "expires", "content-", "versionid"];

pub(crate) fn query(uri: &Uri) -> form_urlencoded::Parse<'_> {
    form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes())
}

/// Checks that the signature, which `s3s` verifies afterwards, covers all that matters. Otherwise an
/// added `x-amz-copy-source` turns a presigned upload into a copy of anything that its signer reads.
pub(crate) fn check_signed(method: &Method, uri: &Uri, headers: &HeaderMap) -> S3Result<()> {
    // `s3s` would read the whole form into memory before it asks for a key.
    let media = headers.get("content-type").map(|it| it.as_bytes().to_ascii_lowercase());
    if method == Method::POST && media.is_some_and(|it| it.starts_with(b"multipart/form-data")) {
        return Err(not_offered("uploads by form; use a presigned PUT"));
    }
    // Signatures leave out repeated parameters, and headers that are not text.
    let parameters: BTreeMap<_, _> = query(uri).collect();
    if parameters.len() != query(uri).count() {
        return Err(s3_error!(InvalidArgument, "the query repeats a parameter"));
    }
    if let Some((name, _)) = headers.iter().find(|(_, it)| str::from_utf8(it.as_bytes()).is_err()) {
        return Err(s3_error!(InvalidArgument, "the header {name} is not UTF-8"));
    }
    let parameter = |name: &str| parameters.get(name).map(|value| &**value);
    let signed = match (
        header(headers, "authorization"),
        parameter("X-Amz-Signature"),
        parameter("Signature"),
    ) {
        // Version 2 signs every `x-amz-` header.
        (None, None, Some(_)) => return check_expiry(parameter("Expires"), machine::now().0),
        (None | Some(""), None, None) => {
            return Err(s3_error!(AccessDenied, "sign the request with an access key"));
        }
        (None, Some(_), None) => {
            let seconds = parameter("X-Amz-Expires").and_then(|it| it.parse().ok());
            if !matches!(seconds, Some(1..=MAX_PRESIGNED_SECONDS)) {
                return Err(s3_error!(
                    AccessDenied,
                    "a presigned URL is valid for 1 second to 7 days"
                ));
            }
            parameter("X-Amz-SignedHeaders").unwrap_or_default()
        }
        (Some(authorization), None, None) => signed_headers(authorization)?,
        _ => return Err(s3_error!(InvalidArgument, "the request has several signatures")),
    };
    // The hash of the content is a part of the signed text anyway.
    let matters = |name: &&str| {
        *name == "host" || (name.starts_with("x-amz-") && *name != "x-amz-content-sha256")
    };
    let mut names = headers.keys().map(|name| name.as_str()).filter(matters);
    match names.find(|name| !signed.split(';').any(|it| it == *name)) {
        Some(name) => Err(s3_error!(AccessDenied, "the header {name} is not signed")),
        None => Ok(()),
    }
}

/// A URL of version 2 does not say when it was signed, so only its remaining time has a limit.
fn check_expiry(expires: Option<&str>, now_ms: u64) -> S3Result<()> {
    let latest = now_ms / 1_000 + u64::from(MAX_PRESIGNED_SECONDS + MAX_SKEW_SECONDS);
    match expires.map(str::parse::<u64>) {
        Some(Ok(expires)) if expires <= latest => Ok(()),
        _ => Err(s3_error!(AccessDenied, "a presigned URL must expire within 7 days")),
    }
}

/// Refuses version 2, whose date `s3s` does not check: such a request could be replayed forever.
fn signed_headers(authorization: &str) -> S3Result<&str> {
    match authorization.split("SignedHeaders=").collect::<Vec<_>>()[..] {
        [start, rest] if start.starts_with("AWS4-HMAC-SHA256 ") => {
            Ok(rest.split(',').next().unwrap_or(rest))
        }
        _ => Err(s3_error!(InvalidRequest, "sign the request with AWS4-HMAC-SHA256 (version 4)")),
    }
}

pub(crate) fn check_offered(operation: &str, uri: &Uri, headers: &HeaderMap) -> S3Result<()> {
    for (name, value) in query(uri) {
        let name = name.to_ascii_lowercase();
        if FALLBACK_OPERATIONS.contains(&operation)
            && !KNOWN_PARAMETERS.iter().any(|it| name.starts_with(it))
        {
            return Err(not_offered(format!("the parameter {name:?} here")));
        }
        match &*name {
            "versionid" => check_version(Some(&value))?,
            "x-amz-copy-source" if !headers.contains_key(&name) => {
                return Err(not_offered("the source of a copy in the query"));
            }
            _ => check_option(&name, value.as_bytes())?,
        }
    }
    headers.iter().try_for_each(|(name, value)| check_option(name.as_str(), value.as_bytes()))
}

fn check_option(name: &str, value: &[u8]) -> S3Result<()> {
    let Some(option) = name.strip_prefix("x-amz-").filter(|_| !value.is_empty()) else {
        return Ok(());
    };
    match NOT_OFFERED.iter().find(|(start, _)| option.starts_with(start)) {
        Some((_, harmless))
            if !harmless.iter().any(|it| value.eq_ignore_ascii_case(it.as_bytes())) =>
        {
            Err(not_offered(format!("{name:?}; leave it out")))
        }
        _ => Ok(()),
    }
}

/// In a bucket without versions, every object has the version `null`.
pub(crate) fn check_version(version: Option<&str>) -> S3Result<()> {
    match version {
        None | Some("null") => Ok(()),
        Some(_) => Err(s3_error!(InvalidArgument, "objects have no versions here")),
    }
}
