//! Responds with a file or a block, whole or a byte range of it.

use super::{
    head::{ResponseHead, content_range, unsatisfiable},
    http_error::HttpError,
    prefetch::{BlockSource, PREFETCH_BLOCKS, Prefetcher},
    range::{self, RequestedRange},
    request::ContentRequest,
};
use axum::{
    body::{Body, Bytes},
    http::StatusCode,
    response::Response,
};
use futures::stream;
use objects::{Cid, FileWalker, Node, Resolved};
use std::{io, ops::Range};
use tokio::sync::OwnedSemaphorePermit;

/// Content with a known size, of which any range can be sent.
pub(crate) enum Content {
    /// Bytes in memory.
    Here(Bytes),
    /// The CID of a file, its first block, and its size in bytes.
    File(Cid, Bytes, u64),
}

impl Content {
    pub(crate) fn of(file: &Resolved) -> Self {
        match &file.node {
            Some(Node::File(node)) => Self::File(file.cid, file.bytes.clone(), node.size_bytes),
            _ => Self::Here(file.bytes.clone()),
        }
    }

    pub(crate) fn size_bytes(&self) -> u64 {
        match self {
            Self::Here(bytes) => bytes.len() as u64,
            Self::File(_, _, size_bytes) => *size_bytes,
        }
    }

    /// Streams the bytes of `part`. The stream holds `permit` until it ends.
    pub(crate) fn body(
        self,
        part: Range<u64>,
        source: BlockSource,
        permit: OwnedSemaphorePermit,
    ) -> Body {
        match self {
            // The range was checked against the size, which fits the memory.
            Self::Here(bytes) => Body::from(bytes.slice(part.start as usize..part.end as usize)),
            Self::File(root, first, size_bytes) => {
                let walker = FileWalker::range(root, size_bytes, part);
                let prefetcher = Prefetcher::new(source);
                let file_stream =
                    FileStream { walker, first: Some(first), prefetcher, _permit: permit };
                Body::from_stream(stream::try_unfold(file_stream, FileStream::step))
            }
        }
    }
}

/// Responds with `content`, or with the range of it that the client requested.
pub(super) fn respond(
    request: &ContentRequest,
    mut head: ResponseHead,
    content: Content,
    source: &BlockSource,
    permit: OwnedSemaphorePermit,
) -> Response {
    let size_bytes = content.size_bytes();
    head.ranges = true;
    if request.head || request.has(&head.etag) {
        // RFC 9110 defines ranges for responses with a body only.
        head.size_bytes = Some(size_bytes);
        return head.respond(request, StatusCode::OK, Body::empty());
    }
    let range =
        range::applicable_range(request.range.as_deref(), request.if_range.as_ref(), &head.etag);
    let (status, part) = match range::parse_range(range, size_bytes) {
        RequestedRange::Whole => (StatusCode::OK, 0..size_bytes),
        RequestedRange::Bytes(part) => (StatusCode::PARTIAL_CONTENT, part),
        RequestedRange::Unsatisfiable => return unsatisfiable(size_bytes),
    };
    head.size_bytes = Some(part.end - part.start);
    let body = content.body(part.clone(), source.clone(), permit);
    let mut response = head.respond(request, status, body);
    if status == StatusCode::PARTIAL_CONTENT {
        content_range(&mut response, &part, size_bytes);
    }
    response
}

struct FileStream {
    walker: FileWalker,
    /// The root block, which was already read for the response head.
    first: Option<Bytes>,
    prefetcher: Prefetcher,
    _permit: OwnedSemaphorePermit,
}

impl FileStream {
    /// The next bytes. An error breaks the connection, so that the client cannot take an incomplete
    /// file for a complete one.
    async fn step(mut self) -> Result<Option<(Bytes, Self)>, io::Error> {
        while let Some(cid) = self.walker.wanted() {
            let bytes = match self.first.take() {
                Some(first) => Ok(first),
                None => {
                    let wanted: Vec<_> = self.walker.upcoming().take(PREFETCH_BLOCKS).collect();
                    self.prefetcher.first(&wanted).await
                }
            };
            let given =
                bytes.and_then(|bytes| self.walker.give(cid, bytes).map_err(HttpError::from));
            let piece = given.map_err(|error| abort_body("file", cid, &error))?;
            if !piece.is_empty() {
                return Ok(Some((piece, self)));
            }
        }
        Ok(None)
    }
}

/// The error that breaks off a response body.
pub(crate) fn abort_body(what: &str, cid: Cid, error: &HttpError) -> io::Error {
    tracing::debug!(%cid, reason = error.message, "a {what} was cut off");
    io::Error::other(error.message.clone())
}
