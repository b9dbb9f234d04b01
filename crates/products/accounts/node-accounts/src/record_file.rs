//! A file of records that grows at its end. Unlike a journal of `storage`, it can append without
//! waiting for the disk, which a worker does before every reveal.

use disk::{Disk, DiskFile, OpenMode, RealDisk};
use identity::{Digest, canonical};
use serde::de::DeserializeOwned;
use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

/// The length of a record, and the start of its digest.
const HEAD_BYTES: usize = 12;
/// A file that has grown by less is not worth rewriting.
const SPARE_BYTES: u64 = 1 << 20;

pub(crate) struct RecordFile {
    dir: PathBuf,
    name: &'static str,
    file: Arc<dyn DiskFile>,
    end: u64,
    /// The size after the last rewrite.
    compact_bytes: u64,
}

impl RecordFile {
    /// Passes each record with its offset to `each`. Whatever follows the last intact record moves to
    /// a file of its own.
    pub(crate) fn open(
        dir: &Path,
        name: &'static str,
        each: &mut dyn FnMut(u64, &[u8]) -> io::Result<()>,
    ) -> io::Result<Self> {
        let file = RealDisk.open(&dir.join(name), OpenMode::Any)?;
        let mut this = Self { dir: dir.into(), name, end: file.length()?, file, compact_bytes: 0 };
        let mut at = 0;
        while let Some(record) = this.intact(at)? {
            each(at, &record)?;
            at += (HEAD_BYTES + record.len()) as u64;
        }
        if at < this.end {
            let copy = format!("{name}.damaged-{at}");
            tracing::warn!(file = %dir.join(&copy).display(), "set aside damaged records of the accounts");
            RealDisk.replace(dir, &copy, &this.file.bytes_at((this.end - at) as usize, at)?)?;
            this.file.set_length(at)?;
            this.end = at;
        }
        Ok(this)
    }

    pub(crate) fn read(&self, at: u64) -> io::Result<Vec<u8>> {
        self.intact(at)?.ok_or_else(|| io::Error::other(format!("{} is damaged", self.name)))
    }

    fn intact(&self, at: u64) -> io::Result<Option<Vec<u8>>> {
        let (mut found, start) = ([0; HEAD_BYTES], at + HEAD_BYTES as u64);
        if start > self.end {
            return Ok(None);
        }
        self.file.read_at(&mut found, at)?;
        let length = u32::from_be_bytes(std::array::from_fn(|at| found[at]));
        if start + u64::from(length) > self.end {
            return Ok(None);
        }
        let record = self.file.bytes_at(length as usize, start)?;
        Ok((head(&record) == found).then_some(record))
    }

    /// Appends a record that survives the process, but not a loss of power.
    pub(crate) fn append_unsynced(&mut self, record: Vec<u8>) -> io::Result<()> {
        let bytes = frames(&[record]);
        self.write_at_end(&bytes)?;
        self.end += bytes.len() as u64;
        Ok(())
    }

    /// Appends durably, and returns the offsets. After a failure the next call writes to the same place.
    pub(crate) fn append(&mut self, records: &[Vec<u8>]) -> io::Result<Vec<u64>> {
        if !records.is_empty() {
            self.write_at_end(&frames(records))?;
            self.file.sync()?;
        }
        let offset = |record: &Vec<u8>| {
            let at = self.end;
            self.end += (HEAD_BYTES + record.len()) as u64;
            at
        };
        Ok(records.iter().map(offset).collect())
    }

    /// Removes a partial write, because a start on a full disk could not set it aside.
    fn write_at_end(&self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_at(bytes, self.end).or_else(|error| {
            self.file.set_length(self.end)?;
            Err(error)
        })
    }

    pub(crate) fn is_wasteful(&self) -> bool {
        self.end > 2 * self.compact_bytes + SPARE_BYTES
    }

    /// Replaces all records atomically.
    pub(crate) fn rewrite(&mut self, records: &[Vec<u8>]) -> io::Result<()> {
        let (bytes, draft) = (frames(records), self.dir.join(format!("{}.tmp", self.name)));
        let file = RealDisk.open(&draft, OpenMode::Empty)?;
        file.write_at(&bytes, 0)?;
        file.sync()?;
        RealDisk.rename(&draft, &self.dir.join(self.name))?;
        (self.file, self.end, self.compact_bytes) = (file, bytes.len() as u64, bytes.len() as u64);
        RealDisk.sync_dir(&self.dir)
    }
}

pub(crate) fn decode<T: serde::Serialize + DeserializeOwned>(record: &[u8]) -> io::Result<T> {
    canonical::decode(record, record.len()).map_err(io::Error::other)
}

fn head(record: &[u8]) -> Vec<u8> {
    let length = u32::try_from(record.len()).expect("a record fits into a message");
    [&length.to_be_bytes()[..], &Digest::plain(record).0[..8]].concat()
}

fn frames(records: &[Vec<u8>]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for record in records {
        bytes.extend(head(record));
        bytes.extend(record);
    }
    bytes
}
