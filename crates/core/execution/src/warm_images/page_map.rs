//! Asks the kernel which memory is mapped from a file, and which of its pages have changed.
//!
//! Source: proc_pid_maps(5) and proc_pid_pagemap(5).

use super::mapping;
use std::{
    fs::{self, File},
    hint::black_box,
    io,
    ops::Range,
    os::unix::fs::FileExt,
};

const ENTRY_BYTES: usize = 8;
const PRESENT: u64 = 1 << 63;
/// Also set while the kernel moves the page, even on a machine without swap.
const SWAPPED: u64 = 1 << 62;
const OF_FILE: u64 = 1 << 61;

/// The page table of this process.
pub(super) struct PageMap {
    file: File,
    page_bytes: usize,
}

impl PageMap {
    pub(super) fn open() -> io::Result<Self> {
        let file = File::open("/proc/self/pagemap")?;
        let pages = Self { file, page_bytes: mapping::page_bytes()? };
        // An emulator may offer the file without its content.
        let written = black_box(vec![1]);
        if pages.changed(&written)?.is_empty() {
            return Err(io::Error::other("/proc/self/pagemap does not show changed pages"));
        }
        Ok(pages)
    }

    pub(super) fn page_bytes(&self) -> usize {
        self.page_bytes
    }

    /// The offsets of the pages of a private mapping that are copies, in ascending order. All other
    /// pages have the content of the file.
    pub(super) fn changed(&self, mapped: &[u8]) -> io::Result<Vec<usize>> {
        let first = mapped.as_ptr().addr() / self.page_bytes;
        let mut entries = vec![[0; ENTRY_BYTES]; mapped.len().div_ceil(self.page_bytes)];
        self.file.read_exact_at(entries.as_flattened_mut(), (first * ENTRY_BYTES) as u64)?;
        let changed = (0..entries.len()).filter(|page| is_copy(u64::from_ne_bytes(entries[*page])));
        Ok(changed.map(|page| page * self.page_bytes).collect())
    }
}

fn is_copy(entry: u64) -> bool {
    entry & (PRESENT | SWAPPED) != 0 && entry & OF_FILE == 0
}

/// The part of `memory` that is a private, writable mapping of a file.
pub(super) fn mapped_file(memory: &[u8]) -> io::Result<Option<Range<usize>>> {
    let offset = |address: &str| {
        let offset =
            usize::from_str_radix(address, 16).ok()?.checked_sub(memory.as_ptr().addr())?;
        (offset <= memory.len()).then_some(offset)
    };
    let maps = fs::read("/proc/self/maps")?;
    Ok(String::from_utf8_lossy(&maps).lines().find_map(|line| {
        let mut fields = line.split(' ');
        let (start, end) = fields.next()?.split_once('-')?;
        let (access, inode) = (fields.next()?, fields.nth(2)?);
        (access == "rw-p" && inode != "0").then_some(offset(start)?..offset(end)?)
    }))
}

#[cfg(test)]
mod tests {
    use super::{OF_FILE, PRESENT, SWAPPED, is_copy};

    #[test]
    fn a_changed_page_counts_while_it_is_swapped_out() {
        assert!([PRESENT, SWAPPED].into_iter().all(is_copy));
        assert!(![0, PRESENT | OF_FILE, SWAPPED | OF_FILE].into_iter().any(is_copy));
    }
}
