//! The requests to a bucket of S3. Credentials come from the address and its secret alone.

use crate::{Error, Part, error::excerpt, http};
use bytes::Bytes;
use md5::{Digest, Md5};
use protocol::flow::S3Address;
use reqwest::{Client, RequestBuilder, Response, StatusCode};
use rusty_s3::{S3Action, UrlStyle, actions::ListObjectsV2};
use s3_credentials::{Provider, RENEWAL_ADVICE};
use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

/// How long the signature of a request is valid.
const SIGNATURE_TIME: Duration = Duration::from_secs(900);
/// A page has 1,000 names of at most 1 KiB, each byte of which can be escaped.
const LIST_BYTES: usize = 4 << 20;
/// The only root element of a listing that the library accepts.
const LIST_ROOT: &str = r#"<ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">"#;
const TRUNCATED: &str = "<IsTruncated>true</IsTruncated>";

pub(crate) struct Bucket {
    client: Client,
    bucket: rusty_s3::Bucket,
    credentials: Provider,
    /// Whether the store has ignored `start-after`, as those do that lack `ListObjectsV2`.
    lists_by_marker: AtomicBool,
    pub(crate) prefix: String,
}

/// Object names, sorted.
pub(crate) struct Page {
    pub(crate) keys: Vec<String>,
    pub(crate) is_last: bool,
}

/// Some bytes of an object.
pub(crate) struct Piece {
    pub(crate) bytes: Vec<u8>,
    /// It changes when the object is replaced. `None` if the object ends before the offset.
    pub(crate) etag: Option<String>,
    pub(crate) is_last: bool,
}

impl Bucket {
    pub(crate) fn check(address: &S3Address) -> Result<(), Error> {
        parse(address).map(drop)
    }

    pub(crate) async fn open(address: &S3Address, part: &Part) -> Result<Self, Error> {
        let (bucket, prefix) = parse(address)?;
        let secret = address.secret_key.as_ref().and(part.secret.as_deref()).map(String::as_str);
        let credentials =
            Provider::new(address.access_key.as_deref(), secret).map_err(no_credentials)?;
        let client = http::client_for(bucket.base_url()).await?;
        Ok(Self { client, bucket, credentials, lists_by_marker: false.into(), prefix })
    }

    /// The next names that begin with the prefix.
    pub(crate) async fn list(&self, after: &str) -> Result<Page, Error> {
        let mut token: Option<String> = None;
        loop {
            let credentials = self.credentials.current().await.map_err(no_credentials)?;
            let mut list = self.bucket.list_objects_v2(credentials.as_ref());
            if !self.prefix.is_empty() {
                list.with_prefix(self.prefix.as_str());
            }
            let by_marker = self.lists_by_marker.load(Ordering::Relaxed);
            match token.take() {
                Some(token) => list.with_continuation_token(token),
                None if after.is_empty() => {}
                None if by_marker => {
                    list.query_mut().remove("list-type");
                    list.query_mut().insert("marker", after);
                }
                None => list.with_start_after(after),
            }
            let response = send(self.client.get(list.sign(SIGNATURE_TIME)), 0).await?;
            let text = http::body_of(response, LIST_BYTES).await?;
            let (mut page, next_token) = parse_listing(&String::from_utf8_lossy(&text))?;
            if !by_marker && page.keys.first().is_some_and(|key| key.as_str() <= after) {
                self.lists_by_marker.store(true, Ordering::Relaxed);
                continue;
            }
            page.keys.retain(|key| key != after);
            if page.is_last || !page.keys.is_empty() {
                return Ok(page);
            }
            // A page can be empty and have a successor, where many objects were deleted.
            token = Some(next_token.ok_or_else(|| no_listing("it breaks off without a name"))?);
        }
    }

    /// At most `count` bytes from an offset on, or `None` if there is no such object.
    pub(crate) async fn read(
        &self,
        key: &str,
        offset: u64,
        count: usize,
    ) -> Result<Option<Piece>, Error> {
        let credentials = self.credentials.current().await.map_err(no_credentials)?;
        let url = self.bucket.get_object(credentials.as_ref(), key).sign(SIGNATURE_TIME);
        let range = format!("bytes={offset}-{}", offset + count as u64 - 1);
        let response = http::send(self.client.get(url).header("Range", range), count).await?;
        let header = |name| response.headers().get(name).and_then(|value| value.to_str().ok());
        let size = match response.status() {
            StatusCode::NOT_FOUND => return Ok(None),
            StatusCode::RANGE_NOT_SATISFIABLE => {
                return Ok(Some(Piece { bytes: Vec::new(), etag: None, is_last: true }));
            }
            StatusCode::OK => response.content_length().filter(|_| offset == 0),
            StatusCode::PARTIAL_CONTENT => {
                header("Content-Range").and_then(|range| range.rsplit('/').next()?.parse().ok())
            }
            _ => return Err(refusal(response).await),
        };
        let size = size.ok_or_else(|| {
            Error::Failed(format!("The server sends no range of {key:?}. Check the endpoint."))
        })?;
        let etag = Some(excerpt(header("ETag").unwrap_or_default()));
        let bytes = http::body_of(response, count).await?;
        let is_last = offset + bytes.len() as u64 >= size;
        if bytes.len() < count && !is_last {
            return Err(Error::Unavailable(format!("The server has sent too little of {key:?}.")));
        }
        Ok(Some(Piece { bytes, etag, is_last }))
    }

    pub(crate) async fn put(&self, key: &str, text: Bytes) -> Result<(), Error> {
        // Buckets with Object Lock demand a checksum.
        let checksum = data_encoding::BASE64.encode(&Md5::digest(&text));
        let credentials = self.credentials.current().await.map_err(no_credentials)?;
        let mut put = self.bucket.put_object(credentials.as_ref(), key);
        put.headers_mut().insert("content-md5", checksum.clone());
        let request = (self.client.put(put.sign(SIGNATURE_TIME)))
            .header("Content-Type", "text/plain; charset=utf-8")
            .header("Content-MD5", checksum);
        let bytes = text.len();
        send(request.body(text), bytes).await.map(drop)
    }

    pub(crate) async fn delete(&self, key: &str) -> Result<(), Error> {
        let credentials = self.credentials.current().await.map_err(no_credentials)?;
        let url = self.bucket.delete_object(credentials.as_ref(), key).sign(SIGNATURE_TIME);
        let response = http::send(self.client.delete(url), 0).await?;
        // Google Cloud Storage reports an object that is gone already.
        if response.status().is_success() || response.status() == StatusCode::NOT_FOUND {
            return Ok(());
        }
        Err(refusal(response).await)
    }
}

/// Returns the page and its continuation token. Stores use other XML namespaces than AWS or none,
/// and some truncate a listing without a token; the library refuses both.
fn parse_listing(text: &str) -> Result<(Page, Option<String>), Error> {
    let root = text.split_once("<ListBucketResult").and_then(|(_, rest)| rest.split_once('>'));
    let (_, content) = root.ok_or_else(|| no_listing("it has no ListBucketResult"))?;
    let listing =
        ListObjectsV2::parse_response(&format!("{LIST_ROOT}{}", content.replace(TRUNCATED, "")))
            .map_err(|error| no_listing(&excerpt(&error.to_string())))?;
    let token = listing.next_continuation_token;
    let keys = listing.contents.into_iter().map(|object| object.key).collect();
    Ok((Page { keys, is_last: token.is_none() && !content.contains(TRUNCATED) }, token))
}

fn no_credentials(error: s3_credentials::Error) -> Error {
    Error::Failed(error.to_string())
}

fn no_listing(reason: &str) -> Error {
    Error::Failed(format!(
        "The server's answer is not an S3 listing: {reason}. Check the endpoint."
    ))
}

fn parse(address: &S3Address) -> Result<(rusty_s3::Bucket, String), Error> {
    let wrong = |what: &str| Error::Failed(what.into());
    let (name, prefix) = address.bucket_and_prefix().map_err(wrong)?;
    let style = if address.has_bucket_in_host() { UrlStyle::VirtualHost } else { UrlStyle::Path };
    let endpoint = http::parse_url(&address.server_url())?;
    let bucket = rusty_s3::Bucket::new(endpoint, style, name.to_string(), address.region.clone());
    Ok((bucket.map_err(|error| wrong(&format!("The endpoint is wrong: {error}.")))?, prefix.into()))
}

async fn send(request: RequestBuilder, bytes: usize) -> Result<Response, Error> {
    let response = http::send(request, bytes).await?;
    if response.status().is_success() { Ok(response) } else { Err(refusal(response).await) }
}

/// The message has only the code of the answer, because the rest can repeat the signature.
async fn refusal(response: Response) -> Error {
    let (status, retry_after) = (response.status(), http::retry_after(&response));
    let body = match http::body_of(response, http::REFUSAL_BYTES).await {
        Ok(body) => String::from_utf8_lossy(&body).into_owned(),
        Err(error) => return error,
    };
    let code = body.split_once("<Code>").and_then(|(_, rest)| rest.split('<').next());
    let code = excerpt(code.unwrap_or("no code"));
    let text = format!("The S3 server answers {status} ({code}).");
    if let Some(error) = http::temporary_error(status, retry_after, &text) {
        return error;
    }
    let advice = match status.as_u16() {
        _ if code == "RequestTimeout" => return Error::TooSlow(text),
        _ if code == "BadDigest" || code == "OperationAborted" => return Error::Unavailable(text),
        status if status == 413 || code == "EntityTooLarge" => {
            return Error::Rejected(format!("{text} Raise its limit for the size of an object."));
        }
        _ if code == "ExpiredToken" || code == "InvalidToken" => RENEWAL_ADVICE,
        401 | 403 => {
            "Check the access key, its rights and this machine's clock, and set the secret key with \
             `polity secret set`."
        }
        404 => "Create the bucket, or correct its name.",
        _ => "Check the endpoint and the region of the bucket.",
    };
    Error::Failed(format!("{text} {advice}"))
}

#[cfg(test)]
mod tests {
    use super::{S3Address, parse};

    #[test]
    fn the_endpoint_says_whether_the_bucket_is_in_the_host_name() {
        for (endpoint, base) in [
            ("https://logs.example.org", "https://logs.example.org/logs/"),
            ("https://{bucket}.example.org", "https://logs.example.org/"),
        ] {
            let (url, endpoint, region) = ("s3://logs/a".into(), endpoint.into(), "auto".into());
            let address = S3Address { url, endpoint, region, access_key: None, secret_key: None };
            assert_eq!(parse(&address).unwrap().0.base_url().as_str(), base);
        }
    }
}
