//! The frames of the blob exchange.
//!
//! A request is the concatenation of 1 to [`MAX_WANTS`] CIDs of 36 bytes. An answer begins with one
//! byte: 0 if the blob is not available, or 1 if the bytes of the blob follow. If the request allows
//! compression, it may also be 2, and a zstd frame follows that states the size of the blob. If it
//! accepts referrals, it may be 3, and the key of a peer follows that has asked for the blob before.

use super::compression;
use bytes::Bytes;
use futures::io::AsyncWrite;
use identity::PublicKey;
use objects::Cid;
use protocol::port::write_with_header;
use std::io;

/// Maximum number of CIDs in one request.
pub const MAX_WANTS: usize = 256;
const CID_BYTES: usize = 36;
/// Bytes of the largest request.
pub(super) const REQUEST_BYTES: usize = MAX_WANTS * CID_BYTES;
/// Bytes of an answer before the blob.
pub(super) const ANSWER_HEADER_BYTES: usize = 1;
const MISSING: u8 = 0;
const PLAIN: u8 = 1;
const COMPRESSED: u8 = 2;
const REFERRAL: u8 = 3;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Answer {
    Missing,
    Blob(Bytes),
    Referral(PublicKey),
}

pub(super) fn encode_request(wants: &[Cid]) -> Vec<u8> {
    wants.iter().flat_map(Cid::to_bytes).collect()
}

/// Decodes a request; `None` if it is malformed.
pub(super) fn decode_request(frame: &[u8]) -> Option<Vec<Cid>> {
    if frame.is_empty() || frame.len() > REQUEST_BYTES {
        return None;
    }
    frame.chunks(CID_BYTES).map(|bytes| Cid::try_from(bytes).ok()).collect()
}

/// Writes an answer without copying the blob.
pub(super) async fn write_answer(
    stream: &mut (impl AsyncWrite + Unpin + ?Sized),
    blob: Option<&Bytes>,
) -> io::Result<()> {
    match blob {
        Some(bytes) => write_tagged(stream, PLAIN, bytes).await,
        None => write_tagged(stream, MISSING, &[]).await,
    }
}

/// As [`write_answer`], but compresses the blob if that is allowed and pays.
pub(super) async fn write_shortest_answer(
    stream: &mut (impl AsyncWrite + Unpin + ?Sized),
    blob: Option<&Bytes>,
    may_compress: bool,
) -> io::Result<()> {
    if let Some(blob) = blob.filter(|_| may_compress)
        && let Some(compressed) = compression::compress(blob.clone()).await?
    {
        return write_tagged(stream, COMPRESSED, &compressed).await;
    }
    write_answer(stream, blob).await
}

pub(super) async fn write_referral(
    stream: &mut (impl AsyncWrite + Unpin + ?Sized),
    peer: PublicKey,
) -> io::Result<()> {
    write_tagged(stream, REFERRAL, &peer.0).await
}

async fn write_tagged(
    stream: &mut (impl AsyncWrite + Unpin + ?Sized),
    tag: u8,
    bytes: &[u8],
) -> io::Result<()> {
    let length = u32::try_from(ANSWER_HEADER_BYTES + bytes.len())
        .map_err(|_| io::Error::from(io::ErrorKind::InvalidInput))?;
    let mut header = length.to_be_bytes().to_vec();
    header.push(tag);
    write_with_header(stream, &header, bytes).await
}

/// `None` if the answer is malformed, or decompresses to more than `limit_bytes`.
pub(super) fn decode_answer(frame: Bytes, limit_bytes: usize) -> Option<Answer> {
    match frame.split_first()? {
        (&MISSING, []) => Some(Answer::Missing),
        (&PLAIN, _) => Some(Answer::Blob(frame.slice(ANSWER_HEADER_BYTES..))),
        (&COMPRESSED, rest) => compression::decompress(rest, limit_bytes).map(Answer::Blob),
        (&REFERRAL, key) => Some(Answer::Referral(PublicKey(key.try_into().ok()?))),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::Codec;
    use protocol::port::read_frame;

    #[test]
    fn a_request_has_the_documented_bytes() {
        let wants = [Cid::of(Codec::Raw, b"a"), Cid::of(Codec::DagPb, b"b")];
        let frame = encode_request(&wants);
        assert_eq!(frame.len(), 72);
        assert_eq!(frame[..4], [1, 0x55, 0x12, 0x20]);
        assert_eq!(decode_request(&frame), Some(wants.to_vec()));
    }

    #[test]
    fn cut_empty_and_oversized_requests_are_refused() {
        let frame = encode_request(&[Cid::of(Codec::Raw, b"a")]);
        let many = frame.repeat(MAX_WANTS + 1);
        for wrong in [&frame[..35], &[], &[frame.as_slice(), &[1]].concat(), &[0; 36], &many] {
            assert_eq!(decode_request(wrong), None);
        }
    }

    #[tokio::test]
    async fn answers_are_decoded_as_they_were_encoded() {
        let mut sent = Vec::new();
        let blob = Bytes::from_static(b"blob");
        write_answer(&mut sent, Some(&blob)).await.expect("memory takes it");
        write_answer(&mut sent, None).await.expect("memory takes it");
        assert_eq!(sent, b"\0\0\0\x05\x01blob\0\0\0\x01\0");
        let mut received = &sent[..];
        let mut next = async || read_frame(&mut received, 5).await.expect("whole").expect("one");
        assert_eq!(decode_answer(next().await, 4), Some(Answer::Blob(blob)));
        assert_eq!(decode_answer(next().await, 4), Some(Answer::Missing));
        for wrong in [&b""[..], b"\x02", b"\0x", b"\x03key"] {
            assert_eq!(decode_answer(Bytes::from_static(wrong), 4), None);
        }
    }
}
