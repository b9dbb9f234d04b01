//! An archive in an S3 bucket. Credentials come from the address and its secret alone.

use crate::{MAX_OBJECTS, bundle_store::MARKER, check_name, excerpt, http, offload, select_names};
use bytes::Bytes;
use md5::{Digest, Md5};
use protocol::{
    flow::S3Address,
    port::{Answer, Archive, ArchiveError, MAX_ARCHIVED_BYTES},
};
use reqwest::{Client, RequestBuilder, StatusCode};
use rusty_s3::{S3Action, UrlStyle, actions::ListObjectsV2};
use s3_credentials::{Provider, RENEWAL_ADVICE};
use std::{
    ops::Range,
    sync::atomic::{AtomicBool, Ordering},
    time::{Duration, UNIX_EPOCH},
};
use tokio::time::{Instant, sleep};

const SIGNATURE_LIFETIME: Duration = Duration::from_secs(3600);
const RETRY_PAUSES_MS: [u64; 3] = [50, 250, 1000];
/// A request that has failed only after this time is left to the caller to repeat.
const RETRY_WINDOW: Duration = Duration::from_secs(20);
/// A page has 1,000 keys of at most 1 KiB, each byte of which can be escaped.
const PAGE_BYTES: usize = 4 << 20;
const MAX_PAGES: usize = 10_000;
const REFUSAL_BYTES: usize = 4 << 10;
/// The only start of a listing that the library accepts.
const LIST_ROOT: &str = r#"<ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">"#;
const TRUNCATED: &str = "<IsTruncated>true</IsTruncated>";

pub struct Bucket {
    client: Client,
    bucket: rusty_s3::Bucket,
    credentials: Provider,
    /// Empty, or ends with a slash.
    prefix: String,
    /// Buckets with Object Lock demand an MD5. Others get none: it is slower than the encryption,
    /// and every object is read back.
    demands_md5: AtomicBool,
}

/// What a server says about the marker of a tier.
pub struct MarkerInfo {
    pub etag: String,
    pub modified_seconds: Option<u64>,
    pub is_from_polity: bool,
}

struct Reply {
    status: StatusCode,
    body: Bytes,
}

impl Bucket {
    /// # Errors
    /// If the address is malformed.
    pub async fn open(address: &S3Address, secret: Option<&str>) -> Result<Self, ArchiveError> {
        let refused = |text: &str| ArchiveError::Refused(text.into());
        let (name, prefix) = address.bucket_and_prefix().map_err(refused)?;
        let style =
            if address.has_bucket_in_host() { UrlStyle::VirtualHost } else { UrlStyle::Path };
        let bucket = http::parse_url(&address.server_url())
            .and_then(|url| rusty_s3::Bucket::new(url, style, name.to_string(), address.region.clone()).ok())
            .ok_or_else(|| refused("The endpoint is wrong. Write https://HOST or http://HOST:PORT, without a user or a password."))?;
        let parts = prefix.split('/').filter(|part| !part.is_empty());
        let secret = address.secret_key.as_ref().and(secret);
        Ok(Self {
            client: http::client_for(bucket.base_url()).await?,
            bucket,
            credentials: Provider::new(address.access_key.as_deref(), secret)
                .map_err(no_credentials)?,
            prefix: parts.flat_map(|part| [part, "/"]).collect(),
            demands_md5: false.into(),
        })
    }

    /// The bucket and the key.
    pub fn marker_location(&self) -> (String, String) {
        (self.bucket.name().into(), format!("{}{MARKER}", self.prefix))
    }

    /// Reads no content, for which the server might need this very tier.
    pub async fn describe_marker(&self) -> Result<MarkerInfo, ArchiveError> {
        let key = self.key(MARKER)?;
        let credentials = self.credentials.current().await.map_err(no_credentials)?;
        let url = self.bucket.head_object(credentials.as_ref(), &key).sign(SIGNATURE_LIFETIME);
        let response = http::send(self.client.head(url), 0).await?;
        Reply { status: response.status(), body: Bytes::new() }.success()?;
        let header = |name: &str| response.headers().get(name)?.to_str().ok();
        let modified_seconds = header("last-modified").and_then(|date| {
            Some(httpdate::parse_http_date(date).ok()?.duration_since(UNIX_EPOCH).ok()?.as_secs())
        });
        let etag = header("etag").unwrap_or_default().into();
        Ok(MarkerInfo { etag, modified_seconds, is_from_polity: header("polity-cid").is_some() })
    }

    fn key(&self, name: &str) -> Result<String, ArchiveError> {
        Ok(format!("{}{}", self.prefix, check_name(name)?))
    }

    async fn upload(&self, key: &str, bytes: Bytes, with_md5: bool) -> Result<Reply, ArchiveError> {
        let credentials = self.credentials.current().await.map_err(no_credentials)?;
        let mut put = self.bucket.put_object(credentials.as_ref(), key);
        let request = if with_md5 {
            let bytes = bytes.clone();
            let md5 =
                offload(move || Ok(data_encoding::BASE64.encode(&Md5::digest(&bytes)))).await?;
            put.headers_mut().insert("content-md5", md5.clone());
            self.client.put(put.sign(SIGNATURE_LIFETIME)).header("Content-MD5", md5)
        } else {
            self.client.put(put.sign(SIGNATURE_LIFETIME))
        };
        let size = bytes.len();
        let request = request.header("Content-Type", "application/octet-stream");
        exchange(request.header("Content-Length", size).body(bytes), size, REFUSAL_BYTES).await
    }
}

impl Archive for Bucket {
    fn put<'a>(
        &'a self,
        name: &'a str,
        bytes: Bytes,
    ) -> Answer<'a, Result<Option<String>, ArchiveError>> {
        Box::pin(async move {
            let (key, with_md5) = (self.key(name)?, self.demands_md5.load(Ordering::Relaxed));
            let began = Instant::now();
            let reply = self.upload(&key, bytes.clone(), with_md5).await;
            // A server that refuses early may close the connection before its reason arrives.
            let is_refused = reply
                .as_ref()
                .map_or(began.elapsed() < RETRY_WINDOW, |reply| reply.status.is_client_error());
            if with_md5 || !is_refused {
                return reply?.success().map(|_| None);
            }
            self.upload(&key, bytes, true).await?.success()?;
            self.demands_md5.store(true, Ordering::Relaxed);
            Ok(None)
        })
    }

    fn get<'a>(&'a self, name: &'a str) -> Answer<'a, Result<Bytes, ArchiveError>> {
        self.read(name, 0..MAX_ARCHIVED_BYTES as u64)
    }

    fn read<'a>(
        &'a self,
        name: &'a str,
        range: Range<u64>,
    ) -> Answer<'a, Result<Bytes, ArchiveError>> {
        Box::pin(async move {
            let key = self.key(name)?;
            let credentials = self.credentials.current().await.map_err(no_credentials)?;
            let url = self.bucket.get_object(credentials.as_ref(), &key).sign(SIGNATURE_LIFETIME);
            let request = http::with_range(self.client.get(url), &range);
            let reply = exchange(request, 0, (range.end - range.start) as usize).await?;
            match reply.status {
                StatusCode::RANGE_NOT_SATISFIABLE => Ok(Bytes::new()),
                StatusCode::OK if range.start > 0 => Err(not_s3("it ignores ranges")),
                _ if reply.is_missing() => Err(ArchiveError::Missing(name.into())),
                _ => reply.success(),
            }
        })
    }

    fn list<'a>(&'a self, prefix: &'a str) -> Answer<'a, Result<Vec<String>, ArchiveError>> {
        Box::pin(async move {
            let (mut names, mut token, mut marker) = (Vec::new(), None::<String>, None::<String>);
            for _ in 0..MAX_PAGES {
                let credentials = self.credentials.current().await.map_err(no_credentials)?;
                let mut list = self.bucket.list_objects_v2(credentials.as_ref());
                list.with_prefix(format!("{}{prefix}", self.prefix));
                if let Some(token) = token {
                    list.with_continuation_token(token);
                } else if let Some(marker) = marker.clone() {
                    // The store knows only the first version of listings.
                    list.query_mut().remove("list-type");
                    list.query_mut().insert("marker", marker);
                }
                let request = self.client.get(list.sign(SIGNATURE_LIFETIME));
                let body = exchange(request, 0, PAGE_BYTES).await?.success()?;
                let text = String::from_utf8_lossy(&body);
                let (mut keys, next) =
                    parse_page(&text).ok_or_else(|| not_s3("it sends no listing"))?;
                let own = keys.iter().filter_map(|key| key.strip_prefix(&self.prefix));
                names.extend(select_names(own.map(String::from).collect(), prefix));
                if next.is_none() && !text.contains(TRUNCATED) {
                    return Ok(select_names(names, prefix));
                }
                if names.len() > MAX_OBJECTS || (next.is_none() && keys.last() <= marker.as_ref()) {
                    break;
                }
                (token, marker) = (next, keys.pop());
            }
            Err(not_s3("its listing does not end"))
        })
    }

    fn delete<'a>(&'a self, name: &'a str) -> Answer<'a, Result<(), ArchiveError>> {
        Box::pin(async move {
            let key = self.key(name)?;
            let credentials = self.credentials.current().await.map_err(no_credentials)?;
            let url =
                self.bucket.delete_object(credentials.as_ref(), &key).sign(SIGNATURE_LIFETIME);
            let reply = exchange(self.client.delete(url), 0, REFUSAL_BYTES).await?;
            // Google Cloud Storage reports an object that is gone already.
            if reply.is_missing() { Ok(()) } else { reply.success().map(drop) }
        })
    }
}

impl Reply {
    /// Errors repeat only this part of a refusal, because the rest can contain the signature.
    fn code(&self) -> String {
        let text = String::from_utf8_lossy(&self.body);
        let code = text.split_once("<Code>").and_then(|(_, rest)| rest.split('<').next());
        excerpt(code.unwrap_or("no code"))
    }

    /// A missing bucket, or a proxy's own 404, does not mean that the object is lost.
    fn is_missing(&self) -> bool {
        self.status == StatusCode::NOT_FOUND && self.code() == "NoSuchKey"
    }

    fn success(&self) -> Result<Bytes, ArchiveError> {
        use ArchiveError::{Full, Refused, Unavailable};
        if self.status.is_success() {
            return Ok(self.body.clone());
        }
        let code = self.code();
        let text = |advice| format!("The S3 server answers {} ({code}). {advice}", self.status);
        Err(match (self.status.as_u16(), code.as_str()) {
            (status, _) if status == 507 || code.contains("Quota") => {
                Full(text("The bucket is full. Free some space, or raise its quota."))
            }
            (408 | 429 | 500.., _) | (_, "RequestTimeout" | "OperationAborted" | "BadDigest") => {
                Unavailable(text("It is overloaded, full or failing; see its log."))
            }
            (_, "InvalidObjectState") => Refused(text(
                "The object is in offline storage, such as Glacier. Restore it there, and exempt the tier from that lifecycle rule.",
            )),
            (413, _) | (_, "EntityTooLarge") => Refused(text("Let it accept objects of 128 MiB.")),
            (_, "ExpiredToken" | "InvalidToken") => Refused(text(RENEWAL_ADVICE)),
            (401 | 403, _) => Refused(text(
                "Check the access key, its rights and the node's clock, and set the secret key with `polity secret set`.",
            )),
            (_, "NoSuchBucket") => Refused(text("Create the bucket, or correct its name.")),
            _ => Refused(text("Check the endpoint and the region of the bucket.")),
        })
    }
}

/// Sends a request, and repeats it after a temporary failure.
fn exchange(
    request: RequestBuilder,
    body_bytes: usize,
    max_bytes: usize,
) -> Answer<'static, Result<Reply, ArchiveError>> {
    let attempt = move |request| async move {
        let response = http::send(request, body_bytes).await?;
        let status = response.status();
        let max_bytes = if status.is_success() { max_bytes } else { REFUSAL_BYTES };
        Ok(Reply { status, body: http::body(response, max_bytes).await? })
    };
    Box::pin(async move {
        let began = Instant::now();
        for pause_ms in RETRY_PAUSES_MS {
            let Some(copy) = request.try_clone() else { break };
            let reply = attempt(copy).await;
            let outcome = reply.as_ref().map_err(ArchiveError::clone).and_then(Reply::success);
            if !matches!(outcome, Err(ArchiveError::Unavailable(_)))
                || began.elapsed() > RETRY_WINDOW
            {
                return reply;
            }
            sleep(Duration::from_millis(pause_ms)).await;
        }
        attempt(request).await
    })
}

/// The keys and the continuation token. Stores use other XML namespaces than AWS or none, and some
/// truncate a listing without a token; the library refuses both.
fn parse_page(text: &str) -> Option<(Vec<String>, Option<String>)> {
    let content = text.split_once("<ListBucketResult")?.1.split_once('>')?.1.replace(TRUNCATED, "");
    let page = ListObjectsV2::parse_response(&format!("{LIST_ROOT}{content}")).ok()?;
    Some((
        page.contents.into_iter().map(|object| object.key).collect(),
        page.next_continuation_token,
    ))
}

fn no_credentials(error: s3_credentials::Error) -> ArchiveError {
    ArchiveError::Refused(error.to_string())
}

fn not_s3(reason: &str) -> ArchiveError {
    ArchiveError::Refused(format!(
        "The server does not behave like S3: {reason}. Check the endpoint."
    ))
}
