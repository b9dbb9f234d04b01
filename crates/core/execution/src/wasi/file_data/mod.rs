//! The bytes of a guest's files and standard streams: in memory, in a store, or on a disk.
//!
//! Nothing here charges fuel or counts output, so the place of a file never changes an outcome. Every
//! failure stops the run without a result.

mod input_cache;
mod spill_file;
#[cfg(test)]
pub(crate) mod tests;

use crate::task::StopCondition;
use bytes::Bytes;
use concurrency::lock;
use input_cache::InputCache;
use objects::{CHUNK_BYTES, Cid};
use protocol::{
    NoResult,
    port::{OutputFile, StoredInputs},
};
use spill_file::{Pages, SpillFile};
use std::{
    mem,
    ops::Range,
    sync::{Arc, Mutex, MutexGuard},
};

/// A run with a disk keeps this much of its output in memory.
const RESIDENT_BYTES: u64 = 16 << 20;
/// Files count towards the memory budget in steps of at least this size.
const STEP_BYTES: u64 = 1 << 20;

type Result<T = ()> = std::result::Result<T, NoResult>;

#[derive(Clone)]
pub(crate) enum FileData {
    /// An input, or a file of the program. It is copied when the guest changes it.
    Shared(Bytes),
    /// The first bytes of a stored input: all of them, unless the guest has truncated it.
    Stored(StoredFile, u64),
    Written(Vec<u8>),
    Spilled(Pages),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StoredFile {
    cid: Cid,
    size_bytes: u64,
}

/// Reads and changes the [`FileData`] of one run.
#[derive(Clone, Default)]
pub(crate) struct Backing {
    disk: Option<Arc<Mutex<Disk>>>,
    stop: Option<StopCondition>,
    /// Off once a file was loaded for kernels, because it could otherwise move back and forth.
    may_spill: bool,
    /// The bytes in memory that belong to this run alone.
    resident_bytes: u64,
    /// How many of them the memory budget has given.
    reserved_bytes: u64,
}

struct Disk {
    inputs: InputCache,
    spill: SpillFile,
}

impl Default for FileData {
    fn default() -> Self {
        Self::Written(Vec::new())
    }
}

impl FileData {
    pub(crate) fn stored(cid: Cid, size_bytes: u64) -> Self {
        Self::Stored(StoredFile { cid, size_bytes }, size_bytes)
    }

    pub(crate) fn size(&self) -> u64 {
        match self {
            Self::Shared(bytes) => bytes.len() as u64,
            Self::Stored(_, size_bytes) => *size_bytes,
            Self::Written(bytes) => bytes.len() as u64,
            Self::Spilled(pages) => pages.size_bytes,
        }
    }

    /// Whether the guest must have it copied before changing it.
    pub(crate) fn is_shared(&self) -> bool {
        matches!(self, Self::Shared(_) | Self::Stored(..))
    }

    pub(crate) fn in_memory(&self) -> Option<&[u8]> {
        match self {
            Self::Shared(bytes) => Some(&bytes[..]),
            Self::Written(bytes) => Some(&bytes[..]),
            Self::Stored(..) | Self::Spilled(_) => None,
        }
    }

    /// A clone that copies no content, for a run that has ended.
    pub(crate) fn share(&mut self) -> Self {
        if let Self::Written(bytes) = self {
            *self = Self::Shared(mem::take(bytes).into());
        }
        self.clone()
    }

    /// # Panics
    /// If the content is not in memory.
    pub(crate) fn into_bytes(self) -> Bytes {
        match self {
            Self::Shared(bytes) => bytes,
            Self::Written(bytes) => bytes.into(),
            Self::Stored(..) | Self::Spilled(_) => panic!("the file is not in memory"),
        }
    }
}

impl Backing {
    pub(crate) fn new(stored: Option<&StoredInputs>, stop: Option<StopCondition>) -> Self {
        let disk = stored.map(|stored| {
            let inputs = InputCache::new(stored.reader.clone());
            Arc::new(Mutex::new(Disk { inputs, spill: SpillFile::new(stored.spill_dir.clone()) }))
        });
        Self { may_spill: disk.is_some(), disk, stop, resident_bytes: 0, reserved_bytes: 0 }
    }

    /// Fills `target` from a file that is long enough.
    pub(crate) fn read(&self, data: &FileData, offset: u64, target: &mut [u8]) -> Result {
        if target.is_empty() {
            return Ok(());
        }
        let bytes: &[u8] = match data {
            FileData::Shared(bytes) => bytes,
            FileData::Written(bytes) => bytes,
            FileData::Spilled(pages) => return self.disk().spill.read(pages, offset, target),
            FileData::Stored(file, _) => {
                let mut disk = self.disk();
                let Disk { inputs, spill } = &mut *disk;
                return inputs.read(*file, offset, target, spill, self.stop.as_ref());
            }
        };
        target.copy_from_slice(&bytes[offset as usize..][..target.len()]);
        Ok(())
    }

    /// Overwrites existing bytes of a file that is not shared.
    pub(crate) fn write(&self, data: &mut FileData, offset: u64, new: &[u8]) -> Result {
        match data {
            FileData::Written(bytes) => bytes[offset as usize..][..new.len()].copy_from_slice(new),
            FileData::Spilled(pages) => self.disk().spill.write(pages, offset, new)?,
            FileData::Shared(_) | FileData::Stored(..) => panic!("a shared file is copied first"),
        }
        Ok(())
    }

    pub(crate) fn append(&mut self, data: &mut FileData, new: &[u8]) -> Result {
        let offset = data.size();
        self.extend(data, offset + new.len() as u64)?;
        self.write(data, offset, new)
    }

    /// Extends a file that is not shared with zeros.
    pub(crate) fn extend(&mut self, data: &mut FileData, size_bytes: u64) -> Result {
        if let FileData::Written(bytes) = data {
            let more_bytes = size_bytes - bytes.len() as u64;
            if !self.may_spill || self.resident_bytes.saturating_add(more_bytes) <= RESIDENT_BYTES {
                return self.grow_in_memory(bytes, more_bytes);
            }
            let mut pages = Pages::default();
            self.disk().spill.write(&mut pages, 0, bytes)?;
            self.resident_bytes -= bytes.len() as u64;
            *data = FileData::Spilled(pages);
        }
        if let FileData::Spilled(pages) = data {
            pages.size_bytes = size_bytes;
        }
        Ok(())
    }

    /// Shortens a file.
    pub(crate) fn truncate(&mut self, data: &mut FileData, size_bytes: u64) -> Result {
        match data {
            FileData::Shared(bytes) => bytes.truncate(size_bytes as usize),
            FileData::Stored(_, visible_bytes) => *visible_bytes = size_bytes,
            FileData::Written(bytes) => {
                self.resident_bytes -= bytes.len() as u64 - size_bytes;
                bytes.truncate(size_bytes as usize);
                bytes.shrink_to_fit();
            }
            FileData::Spilled(pages) => self.disk().spill.truncate(pages, size_bytes)?,
        }
        Ok(())
    }

    /// Leaves the space of a file to later ones.
    pub(crate) fn free(&mut self, data: FileData) {
        match data {
            FileData::Shared(_) | FileData::Stored(..) => {}
            FileData::Written(bytes) => self.resident_bytes -= bytes.len() as u64,
            FileData::Spilled(mut pages) => self.disk().spill.free_from(&mut pages, 0),
        }
    }

    /// Replaces a shared file with a copy that can change.
    pub(crate) fn unshare(&mut self, data: &mut FileData) -> Result {
        let mut copy = FileData::default();
        self.extend(&mut copy, data.size())?;
        for part in chunks_of(data.size()) {
            self.write(&mut copy, part.start, &self.read_range(data, part)?)?;
        }
        *data = copy;
        Ok(())
    }

    /// Moves a file into memory, where kernels can read it.
    pub(crate) fn load(&mut self, data: &mut FileData) -> Result {
        let mut bytes = Vec::new();
        self.grow_in_memory(&mut bytes, data.size())?;
        self.read(data, 0, &mut bytes)?;
        self.may_spill = false;
        let loaded = match data.is_shared() {
            true => FileData::Shared(bytes.into()),
            false => FileData::Written(bytes),
        };
        self.free(mem::replace(data, loaded));
        Ok(())
    }

    pub(crate) fn read_range(&self, data: &FileData, range: Range<u64>) -> Result<Vec<u8>> {
        let mut bytes = vec![0; (range.end - range.start) as usize];
        self.read(data, range.start, &mut bytes)?;
        Ok(bytes)
    }

    /// Compares two inputs. Different CIDs can have the same content. If one cannot be read, the
    /// answer does not matter, because the run then has no result.
    pub(crate) fn are_equal(&self, one: &FileData, other: &FileData) -> bool {
        if let (Some(one), Some(other)) = (one.in_memory(), other.in_memory()) {
            return std::ptr::eq(one, other) || one == other;
        }
        if matches!((one, other), (FileData::Stored(a, _), FileData::Stored(b, _)) if a == b) {
            return true;
        }
        let compare = |part: Range<u64>| -> Result<bool> {
            Ok(self.read_range(one, part.clone())? == self.read_range(other, part)?)
        };
        let fail = |reason: NoResult| {
            self.stop.as_ref().expect("a run with stored inputs can stop").share.fail(reason);
            false
        };
        one.size() == other.size()
            && chunks_of(one.size()).all(|part| compare(part).unwrap_or_else(fail))
    }

    /// A file that stays readable after the run.
    pub(crate) fn output_file(&self, data: FileData) -> OutputFile {
        let backing = Self { stop: None, ..self.clone() };
        let size_bytes = data.size();
        let data = Arc::new(data);
        let release = {
            let backing = backing.clone();
            let data = data.clone();
            move |range: Range<u64>| {
                if let FileData::Spilled(pages) = &*data {
                    backing.disk().spill.release(pages, range);
                }
            }
        };
        let read_at = move |offset: u64, target: &mut [u8]| backing.read(&data, offset, target);
        OutputFile { size_bytes, read_at: Arc::new(read_at), release: Arc::new(release) }
    }

    fn grow_in_memory(&mut self, bytes: &mut Vec<u8>, more_bytes: u64) -> Result {
        self.resident_bytes += more_bytes;
        let missing_bytes = self.resident_bytes.saturating_sub(self.reserved_bytes);
        if let Some(stop) = self.stop.as_ref().filter(|_| missing_bytes >= STEP_BYTES) {
            stop.share.grow(missing_bytes)?;
            self.reserved_bytes = self.resident_bytes;
        }
        let more = usize::try_from(more_bytes).map_err(|_| NoResult::HostOutOfMemory)?;
        bytes.try_reserve(more).map_err(|_| NoResult::HostOutOfMemory)?;
        // Unlike `resize`, this is also fast in the debug build.
        static ZEROS: [u8; 4096] = [0; 4096];
        for start in (0..more).step_by(ZEROS.len()) {
            bytes.extend_from_slice(&ZEROS[..ZEROS.len().min(more - start)]);
        }
        Ok(())
    }

    fn disk(&self) -> MutexGuard<'_, Disk> {
        lock(self.disk.as_deref().expect("without a disk, all files are in memory"))
    }
}

fn chunks_of(size_bytes: u64) -> impl Iterator<Item = Range<u64>> {
    let starts = (0..size_bytes).step_by(CHUNK_BYTES);
    starts.map(move |start| start..size_bytes.min(start + CHUNK_BYTES as u64))
}

/// Cuts a buffer of `len` bytes at `offset` of a file into blocks of `block_bytes`. Each part has the
/// number of its block, its range in that block, and its range in the buffer.
fn split(
    offset: u64,
    len: usize,
    block_bytes: usize,
) -> impl Iterator<Item = (u64, Range<usize>, Range<usize>)> {
    let mut done = 0;
    std::iter::from_fn(move || {
        let position = offset + done as u64;
        let start = (position % block_bytes as u64) as usize;
        let count = (block_bytes - start).min(len - done);
        done += count;
        (count > 0).then_some((
            position / block_bytes as u64,
            start..start + count,
            done - count..done,
        ))
    })
}
