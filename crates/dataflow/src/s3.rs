//! The requests to a bucket of S3. Credentials come from the address and its secret alone.

use crate::{Error, Part, error::excerpt, http};
use bytes::Bytes;
use protocol::flow::S3Address;
use reqwest::{Client, RequestBuilder, Response, StatusCode};
use rusty_s3::{Credentials, S3Action, UrlStyle, actions::ListObjectsV2};
use std::time::Duration;

/// How long the signature of a request is valid.
const SIGNATURE_TIME: Duration = Duration::from_secs(900);
/// A page has 1,000 names of at most 1 KiB, each byte of which can be escaped.
const LIST_BYTES: usize = 4 << 20;

pub(crate) struct Bucket {
    client: Client,
    bucket: rusty_s3::Bucket,
    credentials: Option<Credentials>,
    pub(crate) prefix: String,
}

/// Names of objects in their order.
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
        let keys = address.access_key.as_ref().zip(part.secret.as_ref());
        let credentials = keys.map(|(access, secret)| Credentials::new(access, secret.as_str()));
        Ok(Self { client: http::client_for(bucket.base_url()).await?, bucket, credentials, prefix })
    }

    /// The next names that begin with the prefix.
    pub(crate) async fn list(&self, after: &str) -> Result<Page, Error> {
        let mut token: Option<String> = None;
        loop {
            let mut list = self.bucket.list_objects_v2(self.credentials.as_ref());
            if !self.prefix.is_empty() {
                list.with_prefix(self.prefix.as_str());
            }
            match token {
                Some(token) => list.with_continuation_token(token),
                None if after.is_empty() => {}
                None => list.with_start_after(after),
            }
            let response = send(self.client.get(list.sign(SIGNATURE_TIME)), 0).await?;
            let text = http::body_of(response, LIST_BYTES).await?;
            let page = ListObjectsV2::parse_response(&String::from_utf8_lossy(&text));
            let page = page.map_err(|error| {
                let error = excerpt(&error.to_string());
                Error::Failed(format!(
                    "The server sends no list of S3: {error}. Check the endpoint."
                ))
            })?;
            token = page.next_continuation_token;
            // A page can be empty and have a successor, where many objects were deleted.
            if token.is_none() || !page.contents.is_empty() {
                let keys = page.contents.into_iter().map(|object| object.key).collect();
                return Ok(Page { keys, is_last: token.is_none() });
            }
        }
    }

    /// At most `count` bytes from an offset on, or `None` if there is no such object.
    pub(crate) async fn read(
        &self,
        key: &str,
        offset: u64,
        count: usize,
    ) -> Result<Option<Piece>, Error> {
        let url = self.bucket.get_object(self.credentials.as_ref(), key).sign(SIGNATURE_TIME);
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
        let url = self.bucket.put_object(self.credentials.as_ref(), key).sign(SIGNATURE_TIME);
        let request = self.client.put(url).header("Content-Type", "text/plain; charset=utf-8");
        let bytes = text.len();
        send(request.body(text), bytes).await.map(drop)
    }

    pub(crate) async fn delete(&self, key: &str) -> Result<(), Error> {
        let url = self.bucket.delete_object(self.credentials.as_ref(), key).sign(SIGNATURE_TIME);
        send(self.client.delete(url), 0).await.map(drop)
    }
}

/// Whether a URL can name the object. It cannot have `.` or `..` between slashes.
pub(crate) fn is_addressable(key: &str) -> bool {
    !key.split('/').any(|segment| matches!(segment, "." | ".."))
}

fn parse(address: &S3Address) -> Result<(rusty_s3::Bucket, String), Error> {
    let wrong = |what: &str| Error::Failed(what.into());
    let path = address.url.strip_prefix("s3://").unwrap_or_default();
    let (name, prefix) = path.split_once('/').unwrap_or((path, ""));
    let is_name =
        name.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-".contains(letter));
    if name.is_empty() || !is_name || !is_addressable(path) {
        return Err(wrong("The URL names no bucket or prefix. Write s3://BUCKET/PREFIX."));
    }
    if address.access_key.is_some() != address.secret_key.is_some() {
        return Err(wrong(
            "Give both an access key and a secret key, or none for a public bucket.",
        ));
    }
    if address.region.is_empty() {
        return Err(wrong("The region is empty. Most stores other than AWS take us-east-1."));
    }
    let (endpoint, region) = (http::parse_url(&address.endpoint)?, address.region.clone());
    let bucket = rusty_s3::Bucket::new(endpoint, UrlStyle::Path, name.to_string(), region);
    Ok((bucket.map_err(|error| wrong(&format!("The endpoint is wrong: {error}.")))?, prefix.into()))
}

async fn send(request: RequestBuilder, bytes: usize) -> Result<Response, Error> {
    let response = http::send(request, bytes).await?;
    if response.status().is_success() { Ok(response) } else { Err(refusal(response).await) }
}

/// The message has only the code of the answer, because the rest can repeat the signature.
async fn refusal(response: Response) -> Error {
    let status = response.status();
    let body = match http::body_of(response, http::REFUSAL_BYTES).await {
        Ok(body) => String::from_utf8_lossy(&body).into_owned(),
        Err(error) => return error,
    };
    let code = body.split_once("<Code>").and_then(|(_, rest)| rest.split('<').next());
    let code = excerpt(code.unwrap_or("no code"));
    let text = format!("The S3 server answers {status} ({code}).");
    let advice = match status.as_u16() {
        _ if http::is_passing(status) || code == "RequestTimeout" => {
            return Error::Unavailable(text);
        }
        401 | 403 => {
            "Check the access key, its rights and this machine's clock, and set the secret key with \
             `polity secret set`."
        }
        404 => "Create the bucket, or correct its name.",
        _ => "Check the endpoint and the region of the bucket.",
    };
    Error::Failed(format!("{text} {advice}"))
}
