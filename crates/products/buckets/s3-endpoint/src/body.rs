//! Bounds how long a request's body may pause, and how much of it `s3s` may hold in memory.

use crate::{attributes::header, chunk_splitter::ChunkSplitter};
use bytes::Bytes;
use concurrency::lock;
use futures::{TryStreamExt, stream};
use http_body_util::{BodyExt, StreamBody};
use hyper::{
    HeaderMap, Method, Request, StatusCode,
    body::{Body as _, Frame, Incoming},
};
use s3s::{Body, S3Error, StdError, s3_error};
use std::{
    mem,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{sync::OwnedSemaphorePermit, time::timeout};

/// Enough for 10,000 parts with their checksums, or 1,000 keys of full length.
const XML_BYTES: u64 = 4 << 20;
/// Shorter XML does not count towards the buffers of its key, so it never waits for transfers.
const SMALL_XML_BYTES: u64 = 16 << 10;
/// How much larger XML can become when it is parsed: `<Part/>` makes a whole record.
const XML_GROWTH: u64 = 32;
/// What it costs to hold a piece, however short it is.
const MIN_PIECE_BYTES: u64 = 64;
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// Watches the bytes that go into `s3s`. It travels in the request's extensions.
#[derive(Clone, Default)]
pub(crate) struct BodyMeter(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    allowed_bytes: u64,
    /// The XML of a POST. `s3s` passes on only its meaning, and checksums are about its bytes.
    document: Option<Vec<u8>>,
    failure: Option<S3Error>,
    permit: Option<OwnedSemaphorePermit>,
}

impl BodyMeter {
    pub(crate) fn attach(&self, mut request: Request<Incoming>) -> Request<Body> {
        request.extensions_mut().insert(self.clone());
        if request.body().is_end_stream() {
            return request.map(|_| Body::empty());
        }
        self.allow(XML_BYTES);
        lock(&self.0).document = (request.method() == Method::POST).then(Vec::new);
        let mut splitter = ChunkSplitter::of_request(request.headers());
        request.map(|body| {
            let frames = stream::try_unfold((body, self.clone()), |(mut body, meter)| async move {
                let failure = match timeout(MAX_PAUSE, body.frame()).await {
                    Ok(None) => return Ok(None),
                    Ok(Some(Ok(frame))) if frame.data_ref().is_none_or(|it| meter.count(it)) => {
                        return Ok(Some((frame, (body, meter))));
                    }
                    Ok(Some(Ok(_))) => s3_error!(
                        MaxMessageLengthExceeded,
                        "XML is limited to 4 MiB, and a signed chunk to 16 MiB"
                    ),
                    Ok(Some(Err(error))) => s3_error!(IncompleteBody, "{error}"),
                    Err(_) => s3_error!(RequestTimeout, "the client has sent nothing for a minute"),
                };
                lock(&meter.0).failure = Some(failure);
                Err(StdError::from("the body was cut off"))
            });
            let frames = frames.map_ok(move |frame: Frame<Bytes>| match &mut splitter {
                Some(splitter) => frame.map_data(|piece| splitter.split(&piece)),
                None => frame,
            });
            Body::http_body_unsync(StreamBody::new(Box::pin(futures::StreamExt::fuse(frames))))
        })
    }

    /// Sets how much `s3s` may read from now on.
    pub(crate) fn allow(&self, bytes: u64) {
        lock(&self.0).allowed_bytes = bytes;
    }

    /// Keeps a permit for memory until the request is answered.
    pub(crate) fn hold(&self, permit: OwnedSemaphorePermit) {
        lock(&self.0).permit = Some(permit);
    }

    fn count(&self, piece: &[u8]) -> bool {
        let mut state = lock(&self.0);
        if let Some(document) = &mut state.document {
            document.extend_from_slice(piece);
        }
        state.allowed_bytes =
            state.allowed_bytes.saturating_sub(MIN_PIECE_BYTES.max(piece.len() as u64));
        state.allowed_bytes > 0
    }

    pub(crate) fn take_document(&self) -> Vec<u8> {
        mem::take(&mut lock(&self.0).document).unwrap_or_default()
    }

    /// Why the body was cut off. `s3s` does not pass the reason on.
    pub(crate) fn take_failure(&self) -> Option<S3Error> {
        lock(&self.0).failure.take()
    }
}

/// The memory to reserve before `s3s` reads a body as XML.
pub(crate) fn memory_for_xml(headers: &HeaderMap) -> Option<u64> {
    let is_chunked = ["transfer-encoding", "x-amz-decoded-content-length"]
        .iter()
        .any(|name| headers.contains_key(*name));
    let bytes =
        if is_chunked { XML_BYTES } else { header(headers, "content-length")?.parse().ok()? };
    (bytes > SMALL_XML_BYTES).then(|| bytes.min(XML_BYTES) * XML_GROWTH)
}

/// The error for a body that `s3s` has refused. Its types of errors are private.
pub(crate) fn refused(error: StdError) -> S3Error {
    match error.to_string().rsplit(' ').next() {
        Some("SignatureMismatch") => {
            s3_error!(SignatureDoesNotMatch, "a chunk has a wrong signature")
        }
        Some("Sha256Mismatch") => {
            let message = "the content does not match x-amz-content-sha256".into();
            crate::error::with_code("XAmzContentSHA256Mismatch", StatusCode::BAD_REQUEST, message)
        }
        _ => s3_error!(IncompleteBody, "the body is cut off, or its chunks are malformed: {error}"),
    }
}
