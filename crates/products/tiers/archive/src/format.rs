//! The bytes of bundles and records. Numbers are little-endian.
//!
//! | bytes | content |
//! | --- | --- |
//! | 8 | `POLTIER1` |
//! | 8 | the id of the key |
//! | 4 | the length of the head |
//! | a part | the head: a record's content, or for each block its CID, stored size and size |
//! | parts | a bundle's blocks, in the order of the head |
//! | the rest | zeros, if the object would have fewer than 128 bytes |
//!
//! A part is a random nonce, then under AES-256-GCM a method (0: stored, 1: zstd) and the data.
//! A block's CID is its associated data. Nothing is parsed or unpacked before it is authenticated.

use crate::TierKey;
use aws_lc_rs::aead::{Aad, LessSafeKey, NONCE_LEN, Nonce};
use bytes::{Bytes, BytesMut};
use objects::{Block, Checked, Cid};
use protocol::port::{ArchiveError, MAX_ARCHIVED_BYTES};
use std::ops::Range;
use zstd::bulk::Compressor;

const MAGIC: &[u8; 8] = b"POLTIER1";
pub(crate) const HEADER_BYTES: usize = 20;
const CID_BYTES: usize = 36;
const ENTRY_BYTES: usize = CID_BYTES + 8;
/// The nonce, the method and the tag.
const PART_OVERHEAD_BYTES: usize = NONCE_LEN + 1 + 16;
/// Filecoin providers refuse fewer than 127 bytes.
const MIN_OBJECT_BYTES: usize = 128;
const STORED: u8 = 0;
const ZSTD: u8 = 1;
/// Higher levels save a few percent more and take twice as long.
const ZSTD_LEVEL: i32 = 1;
/// Four samples of this size decide whether a large block is worth compressing.
const SAMPLE_BYTES: usize = 4 << 10;

/// Where a block is in its bundle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    pub cid: Cid,
    pub offset: u32,
    /// The size in the bundle, compressed and encrypted.
    pub stored_bytes: u32,
    pub size_bytes: u32,
}

impl Entry {
    pub(crate) fn range(&self) -> Range<u64> {
        self.offset.into()..u64::from(self.offset) + u64::from(self.stored_bytes)
    }
}

/// Encodes and decodes the object of one name.
pub(crate) struct ObjectCodec {
    pub(crate) name: String,
    key_id: [u8; 8],
    cipher: LessSafeKey,
}

impl ObjectCodec {
    pub(crate) fn new(key: &TierKey, name: String) -> Self {
        Self { key_id: key.fingerprint(), cipher: key.cipher(&name), name }
    }

    pub(crate) fn damaged(&self) -> ArchiveError {
        ArchiveError::Damaged(self.name.clone())
    }

    pub(crate) fn encode_bundle(
        &self,
        blocks: Vec<Block>,
    ) -> Result<(Bytes, Vec<Entry>), ArchiveError> {
        let head_end = HEADER_BYTES + PART_OVERHEAD_BYTES + blocks.len() * ENTRY_BYTES;
        let parts = blocks.iter().map(|block| block.bytes.len() + PART_OVERHEAD_BYTES);
        let mut out = Vec::with_capacity(self.bounded(head_end + parts.sum::<usize>())?);
        out.resize(head_end, 0);
        let (mut packer, mut index, mut entries) = (Packer::new(), Vec::new(), Vec::new());
        for Block { cid, bytes } in blocks {
            let (offset, name) = (out.len() as u32, cid.to_bytes());
            self.seal(packer.pack(&bytes), &name, &mut out);
            let (stored_bytes, size_bytes) = (out.len() as u32 - offset, bytes.len() as u32);
            index.extend(name);
            index.extend(stored_bytes.to_le_bytes());
            index.extend(size_bytes.to_le_bytes());
            entries.push(Entry { cid, offset, stored_bytes, size_bytes });
        }
        out[..head_end].copy_from_slice(&self.encode_head((STORED, &index)));
        Ok((padded(out), entries))
    }

    pub(crate) fn encode_record(&self, content: &[u8]) -> Result<Bytes, ArchiveError> {
        self.bounded(HEADER_BYTES + PART_OVERHEAD_BYTES + content.len())?;
        Ok(padded(self.encode_head(Packer::new().pack(content))))
    }

    /// Whether an object that begins with `start` names another key.
    pub(crate) fn is_foreign(&self, start: &[u8]) -> bool {
        start.starts_with(MAGIC) && start.get(8..16).is_some_and(|id| id != self.key_id)
    }

    /// The offset at which the head ends, from the start of an object.
    pub(crate) fn head_end(&self, start: &[u8]) -> Result<usize, ArchiveError> {
        if start.len() < HEADER_BYTES || !start.starts_with(MAGIC) || self.is_foreign(start) {
            return Err(self.damaged());
        }
        let end = HEADER_BYTES.saturating_add(number(&start[16..]) as usize);
        if end > MAX_ARCHIVED_BYTES { Err(self.damaged()) } else { Ok(end) }
    }

    pub(crate) fn decode_head(&self, start: &[u8]) -> Result<Bytes, ArchiveError> {
        let part = start.get(HEADER_BYTES..self.head_end(start)?);
        part.and_then(|part| self.open(part.into(), &[])).ok_or_else(|| self.damaged())
    }

    /// The entries of a bundle, and its size.
    pub(crate) fn decode_index(&self, start: &[u8]) -> Result<(Vec<Entry>, u64), ArchiveError> {
        let (mut offset, mut entries) = (self.head_end(start)? as u32, Vec::new());
        for entry in self.decode_head(start)?.chunks_exact(ENTRY_BYTES) {
            let (cid, sizes) = entry.split_at(CID_BYTES);
            let cid = Cid::try_from(cid).map_err(|_| self.damaged())?;
            let (stored_bytes, size_bytes) = (number(sizes), number(&sizes[4..]));
            entries.push(Entry { cid, offset, stored_bytes, size_bytes });
            offset = offset.checked_add(stored_bytes).ok_or_else(|| self.damaged())?;
        }
        Ok((entries, u64::from(offset).max(MIN_OBJECT_BYTES as u64)))
    }

    /// `bytes` are those of the bundle from `offset` on, which is not after the entry's.
    pub(crate) fn decode_block(
        &self,
        entry: &Entry,
        bytes: &[u8],
        offset: u64,
    ) -> Result<Checked, ArchiveError> {
        let Range { start, end } = entry.range();
        let part = bytes.get((start - offset) as usize..(end - offset) as usize);
        let plain = part.and_then(|part| self.open(part.into(), &entry.cid.to_bytes()));
        plain.and_then(|plain| Checked::check(entry.cid, plain).ok()).ok_or_else(|| self.damaged())
    }

    fn bounded(&self, size_bytes: usize) -> Result<usize, ArchiveError> {
        if size_bytes > MAX_ARCHIVED_BYTES {
            return Err(ArchiveError::Refused(format!(
                "{} would have {size_bytes} bytes, and a tier takes at most {MAX_ARCHIVED_BYTES}.",
                self.name
            )));
        }
        Ok(size_bytes)
    }

    fn encode_head(&self, packed: (u8, &[u8])) -> Vec<u8> {
        let length = (packed.1.len() + PART_OVERHEAD_BYTES) as u32;
        let mut out = [&MAGIC[..], &self.key_id, &length.to_le_bytes()].concat();
        self.seal(packed, &[], &mut out);
        out
    }

    fn seal(&self, (method, data): (u8, &[u8]), context: &[u8], out: &mut Vec<u8>) {
        let (nonce, start) = (crate::random::<NONCE_LEN>(), out.len() + NONCE_LEN);
        [&nonce[..], &[method], data].iter().for_each(|part| out.extend_from_slice(part));
        let nonce = Nonce::assume_unique_for_key(nonce);
        let tag =
            self.cipher.seal_in_place_separate_tag(nonce, Aad::from(context), &mut out[start..]);
        out.extend_from_slice(tag.expect("a part is far below the limit of GCM").as_ref());
    }

    fn open(&self, mut part: BytesMut, context: &[u8]) -> Option<Bytes> {
        let (nonce, sealed) = part.split_first_chunk_mut()?;
        let nonce = Nonce::assume_unique_for_key(*nonce);
        match self.cipher.open_in_place(nonce, Aad::from(context), sealed).ok()?.split_first()? {
            (&STORED, data) => {
                let length = data.len();
                Some(part.freeze().slice(NONCE_LEN + 1..NONCE_LEN + 1 + length))
            }
            (&ZSTD, frame) => {
                let size = zstd::zstd_safe::get_frame_content_size(frame).ok()??;
                let capacity = size.min(MAX_ARCHIVED_BYTES as u64) as usize;
                zstd::bulk::decompress(frame, capacity).ok().map(Bytes::from)
            }
            _ => None,
        }
    }
}

/// Compresses data where that saves at least a sixteenth.
struct Packer {
    compressor: Compressor<'static>,
    buffer: Vec<u8>,
}

impl Packer {
    fn new() -> Self {
        let compressor = Compressor::new(ZSTD_LEVEL).expect("zstd has this level");
        Self { compressor, buffer: Vec::new() }
    }

    /// Returns the method and its data.
    fn pack<'a>(&'a mut self, plain: &'a [u8]) -> (u8, &'a [u8]) {
        let is_promising = plain.len() < 16 * SAMPLE_BYTES
            || plain.chunks_exact(plain.len() / 4).any(|part| self.shrinks(&part[..SAMPLE_BYTES]));
        if is_promising && self.shrinks(plain) { (ZSTD, &self.buffer) } else { (STORED, plain) }
    }

    fn shrinks(&mut self, plain: &[u8]) -> bool {
        self.buffer.clear();
        self.buffer.reserve(zstd::zstd_safe::compress_bound(plain.len()));
        let size = self.compressor.compress_to_buffer(plain, &mut self.buffer);
        size.expect("the buffer holds the worst case") < plain.len() - plain.len() / 16
    }
}

fn padded(mut object: Vec<u8>) -> Bytes {
    object.resize(object.len().max(MIN_OBJECT_BYTES), 0);
    object.into()
}

fn number(bytes: &[u8]) -> u32 {
    u32::from_le_bytes(*bytes.first_chunk().expect("the caller has checked the length"))
}
