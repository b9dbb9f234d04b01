//! Records how much a journal has acknowledged, which tells a loss from the torn end of a crash.
//!
//! The watermark rises after the data is durable, and falls durably before data is removed. So it is
//! never too high, and rising needs no sync. A missing or torn file counts as zero.
//!
//! The file holds the two numbers and their CRC-32, all little-endian.

use crate::frame::u32_at;
use disk::{Disk, DiskFile, OpenMode};
use std::{io, path::Path, sync::Arc};

pub(super) const FILE: &str = "acknowledged";
const FILE_BYTES: usize = 16;

#[derive(Debug)]
pub(super) struct Watermark {
    file: Arc<dyn DiskFile>,
    /// The index after the last entry.
    pub(super) end: u64,
    /// The number of named values. A journal never removes one.
    pub(super) values: u32,
}

impl Watermark {
    pub(super) fn open(disk: &dyn Disk, dir: &Path) -> io::Result<Self> {
        let file = disk.open(&dir.join(FILE), OpenMode::Any)?;
        let mut bytes = [0; FILE_BYTES];
        if file.length()? >= FILE_BYTES as u64 {
            file.read_at(&mut bytes, 0)?;
        }
        if crc32fast::hash(&bytes[..12]) != u32_at(&bytes, 12) {
            return Ok(Self { file, end: 0, values: 0 });
        }
        let end = u64::from_le_bytes(*bytes.first_chunk().expect("it has 16 bytes"));
        Ok(Self { file, end, values: u32_at(&bytes, 8) })
    }

    pub(super) fn set(&mut self, end: u64, values: u32) -> io::Result<()> {
        let mut bytes = [&end.to_le_bytes()[..], &values.to_le_bytes()].concat();
        bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
        self.file.write_at(&bytes, 0)?;
        self.end = end;
        self.values = values;
        Ok(())
    }

    /// Must precede the removal of the entries from `end` on.
    pub(super) fn lower(&mut self, end: u64) -> io::Result<()> {
        self.set(end, self.values)?;
        self.file.sync()
    }
}
