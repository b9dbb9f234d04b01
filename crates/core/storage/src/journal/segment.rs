//! Segment files, each with a run of entries. A file is named after the index of its first entry.

use super::entry::{PAYLOAD_BYTES, PREFIX_BYTES, Prefix};
use crate::{
    Error,
    frame::{FILE_HEADER_BYTES, FileHeader, Framing, HEADER_BYTES},
};
use bytes::Bytes;
use concurrency::lock;
use disk::{Disk, DiskFile, OpenMode};
use std::{
    collections::hash_map::RandomState,
    hash::{BuildHasher, Hasher},
    io,
    ops::Range,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
};

const KIND: &[u8; 8] = b"plt-jrnl";
/// The version of the segment format.
const VERSION: u32 = 1;
/// Distance between two entries whose offsets are kept in memory, in bytes.
const OFFSET_EVERY_BYTES: u64 = 64 << 10;
/// Bytes that are read at a time if the entries are smaller.
const WINDOW_BYTES: usize = 64 << 10;

/// A segment: for the last one only the acknowledged part.
#[derive(Debug)]
pub(super) struct Segment {
    disk: Arc<dyn Disk>,
    pub(super) path: PathBuf,
    pub(super) framing: Framing,
    pub(super) range: Range<u64>,
    /// The end of the last entry in the file, in bytes.
    pub(super) end: u64,
    /// Index and offset of some entries, always with the first one. Empty until it is needed.
    offsets: Mutex<Vec<(u64, u64)>>,
}

impl Segment {
    /// Creates an empty segment for entries from `first` on. The file is durable afterwards.
    pub(super) fn create(
        disk: Arc<dyn Disk>,
        dir: &Path,
        first: u64,
    ) -> io::Result<(Self, Arc<dyn DiskFile>)> {
        let path = dir.join(format!("{first:020}.log"));
        let file = disk.open(&path, OpenMode::New)?;
        // Entries can hold bytes from other nodes. Without the salt those bytes cannot imitate an
        // entry.
        let salt = RandomState::new().build_hasher().finish();
        let header = FileHeader { version: VERSION, salt, number: first };
        file.write_at(&header.encode(KIND), 0)?;
        file.sync()?;
        disk.sync_dir(dir)?;
        Ok((Self::new(disk, path, header, first..first, FILE_HEADER_BYTES), file))
    }

    fn new(
        disk: Arc<dyn Disk>,
        path: PathBuf,
        header: FileHeader,
        range: Range<u64>,
        end: u64,
    ) -> Self {
        let framing = Framing::new(header.salt, PREFIX_BYTES as u64 + PAYLOAD_BYTES);
        Self { disk, path, framing, range, end, offsets: Mutex::default() }
    }

    /// Opens the segment that holds the entries `range`; `None` if it has no header.
    pub(super) fn open(
        disk: &Arc<dyn Disk>,
        path: &Path,
        range: Range<u64>,
    ) -> Result<Option<Self>, Error> {
        let io = Error::io(path);
        let file = disk.open(path, OpenMode::Existing).map_err(&io)?;
        let Some(header) = FileHeader::read(&*file, KIND).map_err(&io)? else {
            return Ok(None);
        };
        if header.version > VERSION {
            let path = path.to_path_buf();
            return Err(Error::Newer { path, found: header.version, known: VERSION });
        }
        if header.number != range.start {
            let reason = "its name does not match its header".into();
            return Err(Error::Damaged { path: path.to_path_buf(), reason });
        }
        let end = file.length().map_err(&io)?;
        Ok(Some(Self::new(disk.clone(), path.to_path_buf(), header, range, end)))
    }

    /// Opens the file for writing.
    pub(super) fn file(&self) -> io::Result<Arc<dyn DiskFile>> {
        self.disk.open(&self.path, OpenMode::Existing)
    }

    /// Adds an entry of `bytes` bytes at the end.
    pub(super) fn grow(&mut self, bytes: u64) {
        self.remember_offset(self.range.end, self.end);
        self.range.end += 1;
        self.end += bytes;
    }

    fn remember_offset(&self, index: u64, at: u64) {
        let mut offsets = lock(&self.offsets);
        if offsets.last().is_none_or(|(_, last)| at - last >= OFFSET_EVERY_BYTES) {
            offsets.push((index, at));
        }
    }

    /// Removes the entries from `index` on, the first of which is at offset `at`.
    pub(super) fn shrink(&mut self, index: u64, at: u64) {
        lock(&self.offsets).retain(|(known, _)| *known < index);
        self.range.end = index;
        self.end = at;
    }

    /// Reads entries, which must all be in the segment.
    pub(super) fn read(&self, range: Range<u64>, out: &mut Vec<Bytes>) -> io::Result<()> {
        let (mut index, at) = self.nearest_offset(range.start)?;
        let mut reader = SegmentReader::open(self, at)?;
        while index < range.start {
            reader.skip(index)?;
            index += 1;
        }
        for index in range {
            out.push(reader.entry(index)?);
        }
        Ok(())
    }

    /// Compares the entries with their checksums, except the purged ones before `start`.
    pub(super) fn check(&self, start: u64) -> Result<(), Error> {
        if self.range.end <= start {
            return Ok(());
        }
        let reader = SegmentReader::open(self, FILE_HEADER_BYTES);
        let mut reader = reader.map_err(Error::io(&self.path))?;
        for index in self.range.clone() {
            let read =
                if index < start { reader.skip(index) } else { reader.entry(index).map(drop) };
            read.map_err(|error| Error::Damaged {
                path: self.path.clone(),
                reason: error.to_string(),
            })?;
        }
        Ok(())
    }

    /// The offset of an entry.
    pub(super) fn offset_of(&self, index: u64) -> io::Result<u64> {
        let (mut before, at) = self.nearest_offset(index)?;
        let mut reader = SegmentReader::open(self, at)?;
        while before < index {
            reader.skip(before)?;
            before += 1;
        }
        Ok(reader.at)
    }

    /// Index and offset of the nearest known entry at or before `index`.
    fn nearest_offset(&self, index: u64) -> io::Result<(u64, u64)> {
        if lock(&self.offsets).is_empty() {
            let mut reader = SegmentReader::open(self, FILE_HEADER_BYTES)?;
            for index in self.range.clone() {
                self.remember_offset(index, reader.at);
                reader.skip(index)?;
            }
        }
        let offsets = lock(&self.offsets);
        let after = offsets.partition_point(|(known, _)| *known <= index);
        Ok(after.checked_sub(1).map_or((self.range.start, FILE_HEADER_BYTES), |at| offsets[at]))
    }
}

/// Reads a segment entry by entry.
struct SegmentReader {
    file: Arc<dyn DiskFile>,
    framing: Framing,
    /// The offset of the next entry.
    at: u64,
    /// The end of the last entry.
    end: u64,
    /// A part of the file, and its offset.
    window: Vec<u8>,
    window_at: u64,
}

impl SegmentReader {
    fn open(segment: &Segment, at: u64) -> io::Result<Self> {
        let (file, framing, end) = (segment.file()?, segment.framing, segment.end);
        Ok(Self { file, framing, at, end, window: Vec::new(), window_at: 0 })
    }

    /// Fills `out` from the current offset, and moves behind it.
    fn read(&mut self, out: &mut [u8]) -> io::Result<()> {
        let from = self.at;
        self.at += out.len() as u64;
        if out.len() >= WINDOW_BYTES {
            return self.file.read_at(out, from);
        }
        let window_end = self.window_at + self.window.len() as u64;
        if from < self.window_at || self.at > window_end {
            let bytes = self.end.saturating_sub(from).min(WINDOW_BYTES as u64);
            self.window = self.file.bytes_at(bytes as usize, from)?;
            self.window_at = from;
        }
        let start = (from - self.window_at) as usize;
        let found = self.window.get(start..start + out.len());
        out.copy_from_slice(found.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    /// Reads the header of the next frame, and returns it with the length of the body.
    fn header(&mut self, index: u64) -> io::Result<([u8; HEADER_BYTES as usize], u64)> {
        let mut header = [0; HEADER_BYTES as usize];
        self.read(&mut header)?;
        let length = self.framing.length(&header).ok_or_else(|| damaged(index))?;
        Ok((header, length))
    }

    fn skip(&mut self, index: u64) -> io::Result<()> {
        let (_, length) = self.header(index)?;
        self.at += length;
        Ok(())
    }

    fn entry(&mut self, index: u64) -> io::Result<Bytes> {
        let (header, length) = self.header(index)?;
        let mut body = vec![0; length as usize];
        self.read(&mut body)?;
        let is_valid = self.framing.is_valid(&header, &body);
        match Prefix::split(body.into()) {
            Some((prefix, payload)) if is_valid && prefix.index == index => Ok(payload),
            _ => Err(damaged(index)),
        }
    }
}

fn damaged(index: u64) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("entry {index} is damaged"))
}
