//! Reads a pack record by record, also if parts of it are damaged.

use super::{
    pack::{OVERHEAD_BYTES, Pack, Packs},
    record::{CID_BYTES, Record},
};
use crate::frame::{HEADER_BYTES, u32_at};
use bytes::Bytes;
use objects::Cid;
use std::{io, sync::Arc};

/// Minimum number of bytes that are read at a time.
const WINDOW_BYTES: u64 = 1 << 20;

/// The next part of a pack.
#[derive(Debug)]
pub(super) enum PackPart {
    /// A valid record and its offset.
    Record(Record, u64),
    /// A part that cannot be read.
    Damaged {
        from: u64,
        to: u64,
        /// The CID and size of the blob in that part, if its header still has them.
        blob: Option<(Cid, u32)>,
    },
    /// The end of the pack. The last record ends at this offset.
    End(u64),
}

/// The reader of one pack.
#[derive(Debug)]
pub(super) struct PackReader {
    pack: Arc<Pack>,
    /// Offset of the next record.
    at: u64,
    /// Size of the file when the reader was created.
    end: u64,
    window: Vec<u8>,
    window_at: u64,
}

impl PackReader {
    /// Reads a pack from an offset on, at which a record must begin.
    pub(super) fn new(packs: &Packs, number: u32, at: u64) -> io::Result<Self> {
        Self::over(packs.pack(number)?, at)
    }

    /// As [`Self::new`], for an open pack.
    pub(super) fn over(pack: Arc<Pack>, at: u64) -> io::Result<Self> {
        let end = pack.file.length()?;
        Ok(Self { pack, at, end, window: Vec::new(), window_at: 0 })
    }

    /// Offset of the next record.
    pub(super) fn at(&self) -> u64 {
        self.at
    }

    /// Size of the file.
    pub(super) fn end(&self) -> u64 {
        self.end
    }

    pub(super) fn step(&mut self) -> io::Result<PackPart> {
        let from = self.at;
        if let Some(body) = self.frame(from)? {
            let bytes = HEADER_BYTES + body.len() as u64;
            self.at = from + bytes;
            return Ok(match Record::parse(body) {
                Some(record) => PackPart::Record(record, from),
                None => PackPart::Damaged { from, to: self.at, blob: None },
            });
        }
        // There may be acknowledged records behind the damaged part.
        match self.pack.framing.find(&*self.pack.file, from + 1)? {
            Some(to) => {
                self.at = to;
                Ok(PackPart::Damaged { from, to, blob: self.lost(from, to)? })
            }
            None => Ok(PackPart::End(from)),
        }
    }

    /// The body of the frame at an offset; `None` if the frame is invalid.
    fn frame(&mut self, at: u64) -> io::Result<Option<Bytes>> {
        let framing = self.pack.framing;
        let Some(header) = self.read(at, HEADER_BYTES)? else { return Ok(None) };
        let Some(length) = framing.length(header) else { return Ok(None) };
        let Some(frame) = self.read(at, HEADER_BYTES + length)? else { return Ok(None) };
        let (header, body) = frame.split_at(HEADER_BYTES as usize);
        Ok(framing.is_valid(header, body).then(|| Bytes::copy_from_slice(body)))
    }

    /// The blob that was in a damaged part, if its length and its CID are plausible.
    fn lost(&mut self, from: u64, to: u64) -> io::Result<Option<(Cid, u32)>> {
        let Some(bytes) = self.read(from, OVERHEAD_BYTES)? else { return Ok(None) };
        let is_whole = from + HEADER_BYTES + u64::from(u32_at(bytes, 4)) == to;
        let cid = Cid::try_from(&bytes[HEADER_BYTES as usize..]).ok().filter(|_| is_whole);
        let length = u32_at(bytes, 4).checked_sub(CID_BYTES as u32);
        Ok(cid.zip(length))
    }

    /// Reads bytes of the file; `None` if it ends before that.
    fn read(&mut self, at: u64, length: u64) -> io::Result<Option<&[u8]>> {
        if at.saturating_add(length) > self.end {
            return Ok(None);
        }
        let is_here =
            at >= self.window_at && at + length <= self.window_at + self.window.len() as u64;
        if !is_here {
            let bytes = length.max(WINDOW_BYTES).min(self.end - at);
            self.window.resize(bytes as usize, 0);
            // After a failed read the window has no valid bytes.
            let read = self.pack.file.read_at(&mut self.window, at);
            if let Err(error) = read {
                self.window.clear();
                let is_short = error.kind() == io::ErrorKind::UnexpectedEof;
                return if is_short { Ok(None) } else { Err(error) };
            }
            self.window_at = at;
        }
        let begin = (at - self.window_at) as usize;
        Ok(Some(&self.window[begin..begin + length as usize]))
    }
}
