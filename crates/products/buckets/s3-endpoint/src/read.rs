//! Reads objects, for clients and for copies.

use crate::{
    access,
    attributes::{self, header, is_metadata, timestamp},
    checksum::is_checksum,
    conditions,
    error::{not_offered, unless},
    multipart,
    node::Node,
    operations::Reply,
    request_checks::{check_version, query},
};
use api::{
    buckets::{ObjectData, ObjectInfo},
    request::list::GetObject,
};
use bytes::Bytes;
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use http_body_util::StreamBody;
use hyper::{HeaderMap, Uri, body::Frame, header::HeaderValue};
use s3s::{Body, S3Error, S3ErrorCode, S3Request, S3Response, S3Result, dto, s3_error};
use std::{ops::Range, sync::Arc};
use tokio_util::task::AbortOnDropHandle;

/// Each request to the node reads from one block.
const PIECE_BYTES: u64 = objects::CHUNK_BYTES as u64;
const READ_AHEAD: usize = 4;
pub(crate) const BUFFER_BYTES: u64 = READ_AHEAD as u64 * PIECE_BYTES;

pub(crate) type Pieces = BoxStream<'static, S3Result<Bytes>>;

/// An object as it was when a request began.
pub(crate) struct Source {
    node: Arc<Node>,
    pub(crate) bucket: String,
    pub(crate) object: ObjectInfo,
}

impl Source {
    pub(crate) async fn of_copy(
        node: &Arc<Node>,
        source: &dto::CopySource,
        headers: &HeaderMap,
    ) -> S3Result<Self> {
        let dto::CopySource::Bucket { bucket, key, version_id } = source else {
            return Err(not_offered("access points"));
        };
        check_version(version_id.as_deref())?;
        access::check_bucket(node, bucket)?;
        let object = node.describe(bucket, key, None).await?;
        conditions::check_read(headers, "x-amz-copy-source-", &object)?;
        Ok(Self { node: node.clone(), bucket: bucket.to_string(), object })
    }

    pub(crate) fn pieces(self, Range { start, end }: Range<u64>) -> Pieces {
        let source = Arc::new(self);
        let starts = std::iter::successors(Some(start), |start| Some(end_of_piece(*start)));
        // Tasks finish their requests to the node also while a slow client reads nothing.
        let reads = starts.take_while(move |start| *start < end).map(move |start| {
            AbortOnDropHandle::new(tokio::spawn(
                source.clone().read(start..end.min(end_of_piece(start))),
            ))
        });
        stream::iter(reads)
            .buffered(READ_AHEAD)
            .map(|read| read.map_err(S3Error::internal_error)?)
            .boxed()
    }

    async fn read(self: Arc<Self>, range: Range<u64>) -> S3Result<Bytes> {
        let read = read_range(&self.node, &self.bucket, &self.object.key, &range).await;
        match unless(S3ErrorCode::NoSuchKey, read)? {
            Some(ObjectData { info, data }) if info.cid == self.object.cid => Ok(data),
            // The object was replaced or deleted. Its blocks stay until the next collection.
            _ => self.node.read_file(self.object.cid, range).await,
        }
    }
}

fn end_of_piece(offset: u64) -> u64 {
    (offset / PIECE_BYTES + 1) * PIECE_BYTES
}

async fn read_range(
    node: &Node,
    bucket: &str,
    key: &str,
    range: &Range<u64>,
) -> S3Result<ObjectData> {
    let (offset, length) = (range.start, range.end - range.start);
    node.call(GetObject { bucket: bucket.into(), key: key.into(), upload: None, offset, length })
        .await
}

pub(crate) async fn get_object(
    node: &Arc<Node>,
    request: S3Request<dto::GetObjectInput>,
) -> Reply<dto::GetObjectOutput> {
    let dto::GetObjectInput { bucket, key, range, part_number, .. } = request.input;
    // The first piece comes with the description, if its place is known.
    let first = match (range, part_number) {
        (None, None) => 0..PIECE_BYTES,
        (Some(dto::Range::Int { first, last }), None) => {
            first..end_of_piece(first).min(last.map_or(u64::MAX, |last| last + 1))
        }
        _ => 0..0,
    };
    let ObjectData { info: object, data } = read_range(node, &bucket, &key, &first).await?;
    let (range, headers) = select(&request.uri, &request.headers, range, part_number, &object)?;
    let last_modified = Some(timestamp(object.modified));
    let data = if first.start == range.start { data } else { Bytes::new() };
    let rest = range.start + data.len() as u64..range.end;
    let body = if rest.is_empty() {
        Body::from(data)
    } else {
        let permit = node.reserve(BUFFER_BYTES.min(rest.end - rest.start)).await?;
        let rest = Source { node: node.clone(), bucket, object }.pieces(rest);
        Body::http_body_unsync(StreamBody::new(stream::iter([Ok(data)]).chain(rest).map(
            move |piece| {
                let _held = &permit;
                piece.map(Frame::data)
            },
        )))
    };
    let output =
        dto::GetObjectOutput { body: Some(body.into()), last_modified, ..Default::default() };
    Ok(S3Response::with_headers(output, headers))
}

pub(crate) async fn head_object(
    node: &Node,
    request: S3Request<dto::HeadObjectInput>,
) -> Reply<dto::HeadObjectOutput> {
    let S3Request { input, uri, headers, .. } = request;
    let object = node.describe(&input.bucket, &input.key, None).await?;
    let (_, headers) = select(&uri, &headers, input.range, input.part_number, &object)?;
    let last_modified = Some(timestamp(object.modified));
    Ok(S3Response::with_headers(
        dto::HeadObjectOutput { last_modified, ..Default::default() },
        headers,
    ))
}

/// Objects have no tags, but `aws s3 cp` asks for them before it copies.
pub(crate) async fn get_object_tagging(
    node: &Node,
    request: S3Request<dto::GetObjectTaggingInput>,
) -> Reply<dto::GetObjectTaggingOutput> {
    node.describe(&request.input.bucket, &request.input.key, None).await?;
    Ok(S3Response::new(Default::default()))
}

/// The bytes that a request asks for, and the headers of the answer.
fn select(
    uri: &Uri,
    asked: &HeaderMap,
    range: Option<dto::Range>,
    part: Option<i32>,
    object: &ObjectInfo,
) -> S3Result<(Range<u64>, HeaderMap)> {
    conditions::check_read(asked, "", object)?;
    let (size_bytes, mut headers) = (object.size_bytes, HeaderMap::new());
    let range = match (range, part) {
        (Some(_), Some(_)) => {
            return Err(s3_error!(InvalidRequest, "ask for a range or a part, not both"));
        }
        (Some(range), None) if conditions::range_applies(asked, object) => Some(
            range
                .check(size_bytes)
                .map_err(|_| s3_error!(InvalidRange, "the object has {size_bytes} bytes"))?,
        ),
        (None, Some(number)) => {
            let (range, count) = multipart::locate_part(object, number)?;
            if let Some(count) = count {
                headers.insert("x-amz-mp-parts-count", count.into());
            }
            Some(range)
        }
        (_, None) => None,
    };
    if let Some(Range { start, end }) = range.clone().filter(|range| !range.is_empty()) {
        let value = HeaderValue::try_from(format!("bytes {start}-{}/{size_bytes}", end - 1));
        headers.insert("content-range", value.map_err(S3Error::internal_error)?);
    }
    let range = range.unwrap_or(0..size_bytes);
    headers.insert("content-length", (range.end - range.start).into());
    // The last two keep a stored page from running scripts in a browser.
    for (name, value) in [
        ("accept-ranges", "bytes"),
        ("content-type", "binary/octet-stream"),
        ("content-security-policy", "sandbox"),
        ("x-content-type-options", "nosniff"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    let wants_checksum = range == (0..size_bytes) && header(asked, "x-amz-checksum-mode").is_some();
    headers.extend(attributes::headers(object, &|name| {
        is_metadata(name) || (wants_checksum && is_checksum(name))
    }));
    // `s3s` applies these overrides only to GET.
    for (parameter, value) in query(uri) {
        let wanted = parameter.strip_prefix("response-");
        if let Some(name) = attributes::STANDARD.into_iter().find(|it| Some(*it) == wanted) {
            let invalid = |_| s3_error!(InvalidArgument, "{parameter} is not a valid header");
            headers.insert(name, HeaderValue::from_str(&value).map_err(invalid)?);
        }
    }
    Ok((range, headers))
}
