//! Reads the bytes of a file, which gzip may have compressed, and compares them.

use super::{name::Compression, progress::Cursor};
use crate::local::{FINGERPRINT_BYTES, read_at};
use flate2::read::MultiGzDecoder;
use std::{
    fs::File,
    io::{self, Read},
    os::unix::fs::FileExt,
    path::Path,
    sync::Arc,
};

/// The start of a file, which is cheap to read even if the file is compressed.
const HEAD_BYTES: usize = 4 << 10;
/// Bytes that are decompressed at once.
const STEP_BYTES: u64 = 32 << 10;

pub(super) struct Content {
    file: Arc<File>,
    gzip: Option<Gzip>,
}

/// Bytes from an offset on, with the earlier bytes that fingerprints need. So a cursor describes what
/// the source has read, even if the file is truncated a moment later.
pub(super) struct Piece {
    head: Vec<u8>,
    start: u64,
    bytes: Vec<u8>,
}

impl Content {
    pub(super) fn new(file: Arc<File>, path: &Path) -> Self {
        let gzip = (Compression::of(path) == Compression::Gzip).then(|| Gzip::new(file.clone()));
        Self { file, gzip }
    }

    /// Whether a read has ended at compressed data that is damaged or incomplete.
    pub(super) fn is_damaged(&self) -> bool {
        self.gzip.as_ref().is_some_and(|gzip| gzip.is_damaged)
    }

    pub(super) fn length(&mut self) -> io::Result<u64> {
        let Some(gzip) = &mut self.gzip else { return Ok(self.file.metadata()?.len()) };
        while gzip.step(u64::MAX)? {}
        Ok(gzip.end())
    }

    /// Up to `count` bytes from `offset` on; `None` if the content ends before the offset.
    pub(super) fn piece(&mut self, offset: u64, count: usize) -> io::Result<Option<Piece>> {
        let start = offset.saturating_sub(FINGERPRINT_BYTES);
        let bytes = self.read(start, (offset - start) as usize + count)?;
        let end = start + bytes.len() as u64;
        let head_bytes = end.min(HEAD_BYTES as u64) as usize;
        let head =
            if start == 0 { bytes[..head_bytes].to_vec() } else { self.read(0, head_bytes)? };
        Ok((end >= offset && head.len() == head_bytes).then_some(Piece { head, start, bytes }))
    }

    /// Whether the content begins with the bytes that a cursor has passed.
    pub(super) fn matches(&mut self, cursor: &Cursor) -> io::Result<bool> {
        Ok(self.shares_head(cursor)? != Some(false)
            && self.fingerprint(cursor.offset)? == Some(cursor.fingerprint))
    }

    /// Whether the content starts like the file of a cursor; `None` if it is too short to tell.
    pub(super) fn shares_head(&mut self, cursor: &Cursor) -> io::Result<Option<bool>> {
        let count = head_bytes(cursor.offset);
        let bytes = self.read(0, count)?;
        Ok(cursor.head.filter(|_| bytes.len() == count).map(|head| head == crc32fast::hash(&bytes)))
    }

    /// The length of this content, if it has any and `other` begins with all of it.
    pub(super) fn length_within(&mut self, other: &mut Self) -> io::Result<Option<u64>> {
        let head = self.read(0, HEAD_BYTES)?;
        if head.is_empty() || other.read(0, head.len())? != head {
            return Ok(None);
        }
        let length = self.length()?;
        let own = self.fingerprint(length)?;
        Ok((own.is_some() && own == other.fingerprint(length)?).then_some(length))
    }

    /// Compares each of the first `length` bytes. Fingerprints cover only both ends.
    pub(super) fn equals_until(&mut self, other: &mut Self, length: u64) -> io::Result<bool> {
        for offset in (0..length).step_by(STEP_BYTES as usize) {
            let count = STEP_BYTES.min(length - offset) as usize;
            if self.read(offset, count)? != other.read(offset, count)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn fingerprint(&mut self, offset: u64) -> io::Result<Option<u32>> {
        Ok(self.piece(offset, 0)?.map(|piece| piece.fingerprint(offset)))
    }

    fn read(&mut self, offset: u64, count: usize) -> io::Result<Vec<u8>> {
        let Some(gzip) = &mut self.gzip else { return read_at(&self.file, offset, count) };
        if offset == 0 && count <= gzip.head.len() {
            return Ok(gzip.head[..count].to_vec());
        }
        if offset < gzip.start {
            *gzip = Gzip::new(self.file.clone());
        }
        while gzip.end() < offset + count as u64 && gzip.step(offset)? {}
        let rest = gzip.window.get((offset - gzip.start) as usize..).unwrap_or_default();
        Ok(rest[..count.min(rest.len())].to_vec())
    }
}

impl Piece {
    pub(super) fn after(&self, offset: u64) -> &[u8] {
        &self.bytes[(offset - self.start) as usize..]
    }

    /// Equals [`crate::local::fingerprint`] of the file.
    pub(super) fn fingerprint(&self, offset: u64) -> u32 {
        let count = offset.min(FINGERPRINT_BYTES);
        let mut hasher = crc32fast::Hasher::new();
        hasher.update(&self.head[..count as usize]);
        hasher.update(&self.after(offset - count)[..count as usize]);
        hasher.finalize()
    }

    /// Moves a cursor to an offset within this piece.
    pub(super) fn advance(&self, cursor: &mut Cursor, offset: u64) {
        cursor.offset = offset;
        cursor.fingerprint = self.fingerprint(offset);
        cursor.head = Some(crc32fast::hash(&self.head[..head_bytes(offset)]));
    }
}

/// The bytes that [`Cursor::head`] covers.
fn head_bytes(offset: u64) -> usize {
    offset.div_ceil(2).min(HEAD_BYTES as u64) as usize
}

/// A window that moves forward over decompressed bytes.
struct Gzip {
    decoder: MultiGzDecoder<SharedFile>,
    head: Vec<u8>,
    start: u64,
    window: Vec<u8>,
    is_damaged: bool,
}

impl Gzip {
    fn new(file: Arc<File>) -> Self {
        let decoder = MultiGzDecoder::new(SharedFile { file, offset: 0 });
        Self { decoder, head: Vec::new(), start: 0, window: Vec::new(), is_damaged: false }
    }

    fn end(&self) -> u64 {
        self.start + self.window.len() as u64
    }

    /// Decompresses more, and drops the bytes before `needed`. Returns false at the end.
    fn step(&mut self, needed: u64) -> io::Result<bool> {
        if self.is_damaged {
            return Ok(false);
        }
        let end = self.end();
        let start = needed.min(end.saturating_sub(FINGERPRINT_BYTES)).max(self.start);
        self.window.drain(..(start - self.start) as usize);
        self.start = start;
        match self.decoder.by_ref().take(STEP_BYTES).read_to_end(&mut self.window) {
            Err(error) if error.raw_os_error().is_some() => return Err(error),
            result => self.is_damaged = result.is_err(),
        }
        if end == 0 {
            self.head = self.window[..self.window.len().min(HEAD_BYTES)].to_vec();
        }
        Ok(self.end() > end)
    }
}

/// Reads a file without the offset of its descriptor, which other readers move.
struct SharedFile {
    file: Arc<File>,
    offset: u64,
}

impl Read for SharedFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read_at(buffer, self.offset).inspect(|count| self.offset += *count as u64)
    }
}
