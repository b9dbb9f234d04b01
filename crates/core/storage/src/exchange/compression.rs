//! Compresses blobs on their way if that saves time: the fetcher asks for it on a slow link, and the
//! server does it for blobs that shrink.

use bytes::Bytes;
use objects::{Cid, Codec};
use std::io;

const LEVEL: i32 = 1;
const SAMPLE_BYTES: usize = 32 << 10;
/// A blob must shrink by at least one part of this many.
const MIN_SAVING_DIVISOR: usize = 16;

/// A request that begins with this CID allows compressed answers. It is answered like any other CID,
/// so servers of earlier releases need not know it.
pub(super) fn marker() -> Cid {
    Cid::of(Codec::Raw, b"polity blob exchange: zstd")
}

/// `None` if the blob is small or does not shrink enough.
pub(super) async fn compress(blob: Bytes) -> io::Result<Option<Vec<u8>>> {
    if blob.len() < 2 * SAMPLE_BYTES {
        return Ok(None);
    }
    let work = move || match shrink(&blob[blob.len() / 2..][..SAMPLE_BYTES])? {
        Some(_) => shrink(&blob),
        None => Ok(None),
    };
    tokio::task::spawn_blocking(work).await?
}

fn shrink(bytes: &[u8]) -> io::Result<Option<Vec<u8>>> {
    let compressed = zstd::bulk::compress(bytes, LEVEL)?;
    Ok((compressed.len() <= bytes.len() - bytes.len() / MIN_SAVING_DIVISOR).then_some(compressed))
}

/// `None` unless the frame is valid and states a size of at most `limit_bytes`. Allocates only that
/// size.
pub(super) fn decompress(frame: &[u8], limit_bytes: usize) -> Option<Bytes> {
    let stated_bytes = zstd::zstd_safe::get_frame_content_size(frame).ok()??;
    let size_bytes = usize::try_from(stated_bytes).ok().filter(|size| *size <= limit_bytes)?;
    zstd::bulk::decompress(frame, size_bytes).ok().map(Bytes::from)
}
