//! The keys of an index. Their first letter separates objects, parts and uploads.

use api::{
    ApiError,
    buckets::{BucketError, KEY_BYTES, ObjectInfo},
};
use std::ops::Range;
use work::buckets::Record;

pub(crate) const OBJECTS: &str = "o";
pub(crate) const UPLOADS: &str = "u";
pub(crate) const UPLOAD_ID_BYTES: usize = 32;

pub(crate) fn check(key: &str) -> Result<(), ApiError> {
    match key.len() {
        0 => Err(BucketError::InvalidArgument.because("the key is empty")),
        1..=KEY_BYTES => Ok(()),
        bytes => Err(BucketError::KeyTooLongError
            .because(format!("the key has {bytes} bytes; the limit is {KEY_BYTES}"))),
    }
}

pub(crate) fn object(key: &str) -> String {
    format!("{OBJECTS}{key}")
}

pub(crate) fn upload(key: &str, id: &str) -> Result<String, ApiError> {
    check(key)?;
    if id.len() != UPLOAD_ID_BYTES {
        return Err(no_such_upload());
    }
    Ok(format!("{UPLOADS}{key}\0{id}"))
}

pub(crate) fn parts(id: &str) -> Range<String> {
    with_prefix(format!("p{id}"))
}

pub(crate) fn part(id: &str, number: u32) -> String {
    format!("p{id}{number:010}")
}

pub(crate) fn all() -> Range<String> {
    String::new().."z".into()
}

pub(crate) fn only(key: &str) -> Range<String> {
    key.into()..after(key)
}

/// The lowest key above this one.
pub(crate) fn after(key: &str) -> String {
    [key, "\0"].concat()
}

pub(crate) fn with_prefix(prefix: String) -> Range<String> {
    let mut end = prefix.trim_end_matches(char::MAX).to_string();
    let last = end.pop().expect("a key begins with a letter");
    end.extend((last..=char::MAX).nth(1));
    prefix..end
}

/// Describes an entry of the index. A part has the empty key.
pub(crate) fn describe(stored: &str, record: Record) -> ObjectInfo {
    let rest = stored.get(1..).unwrap_or_default();
    let (key, upload, part) = if stored.starts_with(OBJECTS) {
        (rest, None, None)
    } else if let Some((key, id)) = rest.rsplit_once('\0') {
        (key, Some(id.into()), None)
    } else {
        ("", None, rest.get(UPLOAD_ID_BYTES..).and_then(|number| number.parse().ok()))
    };
    let Record { cid, size_bytes, etag, modified, attributes, .. } = record;
    let attributes = attributes.into_iter().collect();
    ObjectInfo { key: key.into(), cid, size_bytes, etag, modified, attributes, upload, part }
}

pub(crate) fn no_such_upload() -> ApiError {
    BucketError::NoSuchUpload
        .because("the upload was completed or aborted, expired, or never began")
}

pub(crate) fn no_such_key(key: &str) -> ApiError {
    let key = protocol::printable(key, 200);
    BucketError::NoSuchKey.because(format!("the bucket has no object '{key}'"))
}
