//! One temporary file that holds all large files of a run, page by page. It has no name, so it is
//! gone after a crash too. Each page has a checksum in memory, because the system may lose a write
//! after it has accepted it.

use super::{Result, split};
use protocol::{NoResult, port::SpillDir};
use rustix::fs::{FallocateFlags, fallocate};
use std::{
    collections::{BTreeMap, VecDeque},
    fs::{self, File},
    io,
    ops::Range,
    os::unix::fs::FileExt,
    sync::Arc,
};

const PAGE_BYTES: usize = 64 << 10;
const CACHED_PAGES: usize = 128;
/// The free space of the disk is checked each time the file has grown by this many pages.
const PAGES_PER_CHECK: usize = 256;
/// With more free space than this, punching holes would only cost time.
const TIGHT_BYTES: u64 = 1 << 30;

/// One file of the guest.
#[derive(Clone, Default)]
pub(crate) struct Pages {
    pub(super) size_bytes: u64,
    /// The slot of each page in the spill file. A page without one has only zeros, like every byte
    /// after the end.
    slots: Arc<BTreeMap<u64, usize>>,
}

pub(super) struct SpillFile {
    pub(super) dir: SpillDir,
    /// Created when the first page leaves the cache.
    pub(super) file: Option<File>,
    /// By slot; `None` if the slot was not written since a page got it.
    checksums: Vec<Option<u32>>,
    free_slots: Vec<usize>,
    /// The most recently used first.
    cache: VecDeque<CachedPage>,
}

struct CachedPage {
    slot: usize,
    bytes: Vec<u8>,
    is_dirty: bool,
}

impl SpillFile {
    pub(super) fn new(dir: SpillDir) -> Self {
        Self {
            dir,
            file: None,
            checksums: Vec::new(),
            free_slots: Vec::new(),
            cache: VecDeque::new(),
        }
    }

    pub(super) fn read(&mut self, pages: &Pages, offset: u64, target: &mut [u8]) -> Result {
        for (number, in_page, in_target) in split(offset, target.len(), PAGE_BYTES) {
            let target = &mut target[in_target];
            match pages.slots.get(&number) {
                Some(&slot) => {
                    target.copy_from_slice(&self.page(slot).map_err(failed)?.bytes[in_page])
                }
                None => target.fill(0),
            }
        }
        Ok(())
    }

    /// Leaves the size of the file to the caller.
    pub(super) fn write(&mut self, pages: &mut Pages, offset: u64, bytes: &[u8]) -> Result {
        for (number, in_page, in_bytes) in split(offset, bytes.len(), PAGE_BYTES) {
            let slot = match pages.slots.get(&number).copied() {
                Some(slot) => slot,
                None => {
                    let slot = self.allocate().map_err(failed)?;
                    Arc::make_mut(&mut pages.slots).insert(number, slot);
                    slot
                }
            };
            let page = self.page(slot).map_err(failed)?;
            page.bytes[in_page].copy_from_slice(&bytes[in_bytes]);
            page.is_dirty = true;
        }
        Ok(())
    }

    pub(super) fn truncate(&mut self, pages: &mut Pages, size_bytes: u64) -> Result {
        let count = size_bytes.div_ceil(PAGE_BYTES as u64);
        self.free_from(pages, count);
        let stale_bytes = pages.size_bytes.min(count * PAGE_BYTES as u64) - size_bytes;
        pages.size_bytes = size_bytes;
        self.write(pages, size_bytes, &vec![0; stale_bytes as usize])
    }

    /// Frees the pages of a file from this number on.
    pub(super) fn free_from(&mut self, pages: &mut Pages, first: u64) {
        for slot in Arc::make_mut(&mut pages.slots).split_off(&first).into_values() {
            self.cache.retain(|page| page.slot != slot);
            self.checksums[slot] = None;
            self.free_slots.push(slot);
        }
    }

    /// Returns the whole pages in a range to a nearly full disk, unless a hard link still needs them.
    pub(super) fn release(&self, pages: &Pages, range: Range<u64>) {
        let Some(file) = &self.file else { return };
        if Arc::strong_count(&pages.slots) > 1 || self.check_room(TIGHT_BYTES).is_ok() {
            return;
        }
        let page_bytes = PAGE_BYTES as u64;
        let numbers = range.start.div_ceil(page_bytes)..range.end / page_bytes;
        let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        let mut slots: Vec<usize> =
            numbers.filter_map(|number| pages.slots.get(&number).copied()).collect();
        slots.sort_unstable();
        // A hole frees only whole blocks, and those of ZFS are larger than a page.
        for run in slots.chunk_by(|slot, next| slot + 1 == *next) {
            if let Err(error) =
                fallocate(file, hole, offset_of(run[0]), run.len() as u64 * page_bytes)
            {
                tracing::debug!(%error, "the file system keeps a task's files until all are stored");
                return;
            }
        }
    }

    pub(super) fn check_room(&self, new_bytes: u64) -> io::Result<()> {
        fs::create_dir_all(&self.dir.path)?;
        let disk = rustix::fs::statvfs(self.dir.path.as_path())?;
        let free_bytes = disk.f_bavail.saturating_mul(disk.f_frsize);
        if free_bytes < self.dir.reserve_bytes.saturating_add(new_bytes) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    fn allocate(&mut self) -> io::Result<usize> {
        if let Some(slot) = self.free_slots.pop() {
            return Ok(slot);
        }
        if self.checksums.len().is_multiple_of(PAGES_PER_CHECK) {
            self.check_room((PAGES_PER_CHECK * PAGE_BYTES) as u64)?;
        }
        self.checksums.push(None);
        Ok(self.checksums.len() - 1)
    }

    fn page(&mut self, slot: usize) -> io::Result<&mut CachedPage> {
        let position = self.cache.iter().position(|page| page.slot == slot);
        let page = match position.and_then(|at| self.cache.remove(at)) {
            Some(page) => page,
            None => self.load(slot)?,
        };
        self.cache.push_front(page);
        Ok(&mut self.cache[0])
    }

    fn load(&mut self, slot: usize) -> io::Result<CachedPage> {
        if let Some(oldest) = self.cache.get(CACHED_PAGES - 1).filter(|page| page.is_dirty) {
            if self.file.is_none() {
                self.file = Some(tempfile::tempfile_in(&self.dir.path)?);
            }
            self.opened().write_all_at(&oldest.bytes, offset_of(oldest.slot))?;
            self.checksums[oldest.slot] = Some(crc32fast::hash(&oldest.bytes));
        }
        self.cache.truncate(CACHED_PAGES - 1);
        let mut bytes = vec![0; PAGE_BYTES];
        if let Some(expected) = self.checksums[slot] {
            self.opened().read_exact_at(&mut bytes, offset_of(slot))?;
            if crc32fast::hash(&bytes) != expected {
                return Err(io::Error::other("the disk returned other bytes than were written"));
            }
        }
        Ok(CachedPage { slot, bytes, is_dirty: false })
    }

    fn opened(&self) -> &File {
        self.file.as_ref().expect("the first write creates the file")
    }
}

fn offset_of(slot: usize) -> u64 {
    slot as u64 * PAGE_BYTES as u64
}

fn failed(error: io::Error) -> NoResult {
    tracing::error!(%error, "the disk cannot hold a task's files; check it, or free some space");
    NoResult::HostFailure
}
