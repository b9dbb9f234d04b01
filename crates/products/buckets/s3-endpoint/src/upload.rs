//! Receives the content of an object or a part, in bounded memory.

use crate::{
    attributes::header,
    body::{self, BodyMeter},
    checksum::{Algorithm, Digests},
    node::Node,
    read::{self, Pieces},
};
use api::buckets::{DATA_BYTES, NewObject};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use objects::{CHUNK_BYTES, FileBuilder};
use s3s::{S3Request, S3Result, dto::StreamingBlob, s3_error};
use std::mem;
use tokio::sync::OwnedSemaphorePermit;

/// S3's limit for one request.
const MAX_BYTES: u64 = 5 << 30;
/// `s3s` holds each signed chunk of `aws-chunked` whole. Usual ones have 64 KiB to 1 MiB.
const MAX_CHUNK_BYTES: u64 = 16 << 20;
/// For the framing of chunks, and bytes that arrive together with the end of one.
const SLACK_BYTES: u64 = 1 << 20;

/// Content that has not arrived yet.
pub(crate) struct Upload {
    pieces: Pieces,
    size_bytes: u64,
    /// The memory that `pieces` may use.
    buffer_bytes: u64,
    digests: Digests,
}

impl Upload {
    pub(crate) fn of_request(
        request: S3Request<Option<StreamingBlob>>,
        required: Option<Algorithm>,
    ) -> S3Result<Self> {
        let S3Request { input, headers, mut extensions, trailing_headers, .. } = request;
        let is_chunked = trailing_headers.is_some();
        if !is_chunked && headers.contains_key("x-amz-decoded-content-length") {
            // Otherwise the framing would be stored as content.
            return Err(s3_error!(InvalidRequest, "chunks need x-amz-content-sha256: STREAMING-…"));
        }
        let length = if is_chunked { "x-amz-decoded-content-length" } else { "content-length" };
        let size_bytes = header(&headers, length).and_then(|text| text.parse::<u64>().ok());
        // A request that states neither a length nor an encoding has no body (RFC 9112, section 6.3).
        let is_empty = !is_chunked && !headers.contains_key("transfer-encoding");
        let size_bytes = size_bytes
            .or(is_empty.then_some(0))
            .ok_or_else(|| s3_error!(MissingContentLength, "send the header {length}"))?;
        let buffer_bytes = if is_chunked { size_bytes.min(MAX_CHUNK_BYTES) } else { 0 };
        let meter = extensions.remove::<BodyMeter>().unwrap_or_default();
        meter.allow(buffer_bytes + SLACK_BYTES);
        let pieces = stream::iter(input).flatten().map(move |piece| {
            meter.allow(buffer_bytes + SLACK_BYTES);
            piece.map_err(body::refused)
        });
        let digests = Digests::of_request(&headers, trailing_headers, required)?;
        Ok(Self { pieces: pieces.boxed(), size_bytes, buffer_bytes, digests })
    }

    pub(crate) fn of_copy(pieces: Pieces, size_bytes: u64, algorithm: Option<Algorithm>) -> Self {
        Self {
            pieces,
            size_bytes,
            buffer_bytes: read::BUFFER_BYTES,
            digests: Digests::new(algorithm),
        }
    }

    /// Small content travels with the write itself. Larger content goes ahead of it, as blocks.
    pub(crate) fn is_small(&self) -> bool {
        self.size_bytes <= DATA_BYTES as u64
    }

    /// Returns the checked object, the content to attach to its write, and the permit for that memory.
    pub(crate) async fn receive(
        mut self,
        node: &Node,
        key: String,
    ) -> S3Result<(NewObject, Bytes, OwnedSemaphorePermit)> {
        if self.size_bytes > MAX_BYTES {
            return Err(s3_error!(
                EntityTooLarge,
                "a request is limited to 5 GiB; upload in parts"
            ));
        }
        let permit =
            node.reserve(self.buffer_bytes + self.size_bytes.min(DATA_BYTES as u64)).await?;
        let mut builder = (!self.is_small()).then(FileBuilder::new);
        let mut content =
            Vec::with_capacity(if self.is_small() { self.size_bytes as usize } else { 0 });
        let (mut blocks, mut left_bytes) = (Vec::new(), self.size_bytes);
        let wrong_length =
            || s3_error!(IncompleteBody, "the content does not have its stated length");
        while let Some(piece) = self.pieces.try_next().await? {
            left_bytes = left_bytes.checked_sub(piece.len() as u64).ok_or_else(wrong_length)?;
            self.digests.update(&piece);
            match &mut builder {
                Some(builder) => builder.push(&piece, &mut blocks),
                None => content.extend_from_slice(&piece),
            }
            if blocks.len() * CHUNK_BYTES >= DATA_BYTES {
                node.store(mem::take(&mut blocks)).await?;
            }
        }
        if left_bytes > 0 {
            return Err(wrong_length());
        }
        let (etag, attributes) = self.digests.verify()?;
        let cid = builder.map(|builder| builder.finish(&mut blocks).cid);
        if !blocks.is_empty() {
            node.store(blocks).await?;
        }
        Ok((NewObject { key, cid, etag, attributes }, content.into(), permit))
    }
}
