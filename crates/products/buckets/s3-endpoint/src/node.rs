//! The node's API as one access key uses it. Unlike [`api::Client`], this keeps connections open,
//! because opening one costs more than reading a small object.

use crate::{AccessKey, error::from_node, server::Transport};
use api::{
    ApiError,
    buckets::{BucketChange, ObjectInfo},
    client::Connect,
    path,
    request::{
        Format, HttpRequest, Request,
        list::{ChangeBucket, GetObject},
    },
};
use bytes::Bytes;
use client::{DataDir, connect::Tcp};
use concurrency::lock;
use futures::stream;
use http_body_util::{BodyExt, Limited, StreamBody};
use hyper::{body::Frame, client::conn::http1, header, http::request::Builder};
use hyper_util::rt::TokioIo;
use objects::{Block, Cid, car};
use s3s::{Body, S3Error, S3Result, StdError, s3_error};
use std::{
    convert::Infallible,
    io,
    ops::Range,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};
use tokio::{
    net::TcpStream,
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};
use tokio_util::{compat::FuturesAsyncReadCompatExt, task::AbortOnDropHandle};

/// Fewer than the 32 requests that the node allows a grant. Further ones wait here.
const REQUESTS_PER_KEY: usize = 24;
/// Half of the connections that the API takes by default.
const MAX_CONNECTIONS: usize = 128;
/// Well below the time after which the node closes an idle connection.
const MAX_IDLE: Duration = Duration::from_secs(2);
const BUFFERS_PER_KEY_MIB: usize = 512;
/// Shorter than the time for which clients wait for an answer.
const BUFFER_WAIT: Duration = Duration::from_secs(20);

pub(crate) struct Node {
    pub(crate) key: AccessKey,
    pool: Arc<ConnectionPool>,
    /// No permit is held while an S3 client sends or reads.
    requests: Semaphore,
    buffers_mib: Arc<Semaphore>,
}

impl Node {
    pub(crate) fn new(key: AccessKey, pool: Arc<ConnectionPool>) -> Self {
        let buffers_mib = Arc::new(Semaphore::new(BUFFERS_PER_KEY_MIB));
        Self { key, pool, requests: Semaphore::new(REQUESTS_PER_KEY), buffers_mib }
    }

    /// Waits until the key may use that much more memory.
    pub(crate) async fn reserve(&self, bytes: u64) -> S3Result<OwnedSemaphorePermit> {
        let permit = self.buffers_mib.clone().acquire_many_owned(bytes.div_ceil(1 << 20) as u32);
        let busy = |_| s3_error!(SlowDown, "this access key has too many transfers under way");
        timeout(BUFFER_WAIT, permit).await.map_err(busy)?.map_err(S3Error::internal_error)
    }

    pub(crate) async fn call<R: Request>(&self, request: R) -> S3Result<R::Answer> {
        self.call_with(request, Bytes::new()).await
    }

    /// Attaches content without copying it.
    async fn call_with<R: Request>(&self, request: R, content: Bytes) -> S3Result<R::Answer> {
        let HttpRequest { method, path, body } =
            HttpRequest::encode(&request).map_err(from_node)?;
        let head = Builder::new().method(method).uri(path).header(header::CONTENT_TYPE, path::JSON);
        let mut pieces = vec![body];
        if !content.is_empty() {
            pieces.extend([Bytes::from_static(&[0]), content]);
        }
        R::Format::decode(self.send(head, pieces).await?).map_err(from_node)
    }

    /// Describes an object, or one of its uploads.
    pub(crate) async fn describe(
        &self,
        bucket: &str,
        key: &str,
        upload: Option<&str>,
    ) -> S3Result<ObjectInfo> {
        let (bucket, key, upload) = (bucket.into(), key.into(), upload.map(String::from));
        Ok(self.call(GetObject { bucket, key, upload, offset: 0, length: 0 }).await?.info)
    }

    pub(crate) async fn change(&self, bucket: &str, change: BucketChange) -> S3Result<()> {
        self.call(ChangeBucket { bucket: bucket.into(), change, data: Bytes::new() })
            .await
            .map(drop)
    }

    /// Makes a change that writes an object, an upload or a part.
    pub(crate) async fn write(
        &self,
        bucket: &str,
        change: BucketChange,
        content: Bytes,
    ) -> S3Result<ObjectInfo> {
        let request = ChangeBucket { bucket: bucket.into(), change, data: Bytes::new() };
        let written = self.call_with(request, content).await?;
        written.ok_or_else(|| s3_error!(InternalError, "the node has written nothing"))
    }

    pub(crate) async fn store(&self, blocks: Vec<Block>) -> S3Result<()> {
        let mut pieces = vec![car::header(&[]).into()];
        for Block { cid, bytes } in blocks {
            pieces.extend([car::section_head(cid, bytes.len()).into(), bytes]);
        }
        let head = hyper::Request::post(path::PUT_PATH).header(header::CONTENT_TYPE, path::CAR);
        self.send(head, pieces).await.map(drop)
    }

    pub(crate) async fn read_file(&self, file: Cid, range: Range<u64>) -> S3Result<Bytes> {
        let head = hyper::Request::get(format!("{}/{file}", path::FILES_PATH));
        let range = format!("bytes={}-{}", range.start, range.end - 1);
        self.send(head.header(header::RANGE, range), Vec::new()).await
    }

    async fn send(&self, head: Builder, pieces: Vec<Bytes>) -> S3Result<Bytes> {
        let head = head
            .header(header::HOST, "localhost")
            .header(header::AUTHORIZATION, format!("Bearer {}", self.key.token))
            .header(header::CONTENT_LENGTH, pieces.iter().map(Bytes::len).sum::<usize>());
        let frames: Vec<Result<_, Infallible>> =
            pieces.into_iter().map(Frame::data).map(Ok).collect();
        let request = head.body(Body::http_body(StreamBody::new(stream::iter(frames))));
        let request = request.map_err(|error| s3_error!(InvalidURI, "{error}"))?;
        let _permit = self.requests.acquire().await.map_err(S3Error::internal_error)?;
        let answer = self.pool.exchange(request).await.map_err(|error| {
            s3_error!(ServiceUnavailable, "the node does not answer ({error}); see: polity status")
        })?;
        answer.map_err(from_node)
    }
}

/// The connections to the node, which all keys share.
pub(crate) struct ConnectionPool {
    data: DataDir,
    connector: Tcp,
    permits: Semaphore,
    idle: Mutex<Vec<(Instant, Connection)>>,
}

struct Connection {
    sender: http1::SendRequest<Body>,
    /// Its errors reach the request that is under way.
    _task: AbortOnDropHandle<hyper::Result<()>>,
}

impl ConnectionPool {
    pub(crate) fn new(data: DataDir, connector: Tcp) -> Self {
        Self { data, connector, permits: Semaphore::new(MAX_CONNECTIONS), idle: Mutex::default() }
    }

    async fn exchange(
        &self,
        request: hyper::Request<Body>,
    ) -> Result<Result<Bytes, ApiError>, StdError> {
        let _permit = self.permits.acquire().await?;
        let is_read = request.method().is_safe();
        let mut connection = self.take().await?;
        let (head, body) = connection.sender.send_request(request).await?.into_parts();
        let bytes = Limited::new(body, path::ANSWER_BYTES).collect().await?.to_bytes();
        // The node closes a connection if it refuses a request before reading its body.
        if is_read || head.status.is_success() {
            lock(&self.idle).push((Instant::now(), connection));
        }
        Ok(if head.status.is_success() { Ok(bytes) } else { Err(serde_json::from_slice(&bytes)?) })
    }

    async fn take(&self) -> Result<Connection, StdError> {
        let newest = || lock(&self.idle).pop();
        while let Some((since, mut connection)) = newest() {
            if since.elapsed() < MAX_IDLE && connection.sender.ready().await.is_ok() {
                return Ok(connection);
            }
        }
        let (sender, driver) = http1::handshake(TokioIo::new(self.open().await?)).await?;
        Ok(Connection { sender, _task: AbortOnDropHandle::new(tokio::spawn(driver)) })
    }

    /// Prefers a bare socket, because the connector's streams clear each buffer before they read.
    /// The connector knows TLS, and restarts a node in the background.
    async fn open(&self) -> io::Result<Box<dyn Transport>> {
        if let (Ok(Some(api)), Ok(None)) = (self.data.api(), self.data.api_authority())
            && let Ok(stream) = TcpStream::connect(api.addr).await
        {
            stream.set_nodelay(true)?;
            return Ok(Box::new(stream));
        }
        Ok(Box::new(self.connector.connect().await?.compat()))
    }
}
