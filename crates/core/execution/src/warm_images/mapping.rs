//! Moves a private mapping of a file, with its page tables, out of one memory and into another.
//!
//! The slices that these functions take are whole pages of a linear memory, which
//! `page_map::mapped_file` has found to be such a mapping. Source: mremap(2) and madvise(2).
#![allow(unsafe_code)]

use libc::{MREMAP_DONTUNMAP, MREMAP_FIXED, MREMAP_MAYMOVE, c_void};
use std::{io, mem, ops::Range, ptr};

/// Owns a readable and writable mapping.
pub(super) struct Mapping {
    start: *mut c_void,
    size_bytes: usize,
}

// SAFETY: nothing else refers to the mapping, and it belongs to no thread.
unsafe impl Send for Mapping {}

impl Mapping {
    /// Takes the pages of `source`, which then has the content of its file. Needs Linux 5.13.
    pub(super) fn take(source: &mut [u8]) -> io::Result<Self> {
        let (from, size_bytes) = (source.as_mut_ptr().cast(), source.len());
        let (flags, anywhere) = (MREMAP_MAYMOVE | MREMAP_DONTUNMAP, ptr::null_mut::<c_void>());
        // SAFETY: `source` stays mapped, so to its owner this is a write through an exclusive
        // reference. The kernel chooses an unused address.
        let start = unsafe { libc::mremap(from, size_bytes, size_bytes, flags, anywhere) };
        if start == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        Ok(Self { start, size_bytes })
    }

    /// Puts this mapping in place of `target`, whose owner unmaps it later.
    ///
    /// # Errors
    /// The kernel may have unmapped `target` before it failed, and may give its addresses to others.
    /// The owner must neither use nor unmap them.
    pub(super) fn replace(self, target: &mut [u8]) -> io::Result<()> {
        assert_eq!(target.len(), self.size_bytes, "all images of a program have one size");
        let (flags, to) = (MREMAP_MAYMOVE | MREMAP_FIXED, target.as_mut_ptr().cast::<c_void>());
        // SAFETY: both ranges are exclusively ours, and have the same size and protection. The kernel
        // replaces one by the other in a single step, so to the owner of `target` this is a write.
        let moved =
            unsafe { libc::mremap(self.start, self.size_bytes, self.size_bytes, flags, to) };
        if moved == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        mem::forget(self);
        Ok(())
    }

    pub(super) fn bytes(&mut self) -> &mut [u8] {
        // SAFETY: the range is mapped as long as `self` exists, and its file does not change.
        unsafe { std::slice::from_raw_parts_mut(self.start.cast(), self.size_bytes) }
    }

    /// Gives whole pages the content of the file again.
    pub(super) fn discard_changes(&mut self, pages: Range<usize>) -> io::Result<()> {
        let pages = &mut self.bytes()[pages];
        // SAFETY: the pages are inside this mapping, and stay mapped.
        match unsafe { libc::madvise(pages.as_mut_ptr().cast(), pages.len(), libc::MADV_DONTNEED) }
        {
            0 => Ok(()),
            _ => Err(io::Error::last_os_error()),
        }
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        // SAFETY: `self` owns the range, and no reference into it outlives `self`.
        if unsafe { libc::munmap(self.start, self.size_bytes) } != 0 {
            tracing::warn!(error = %io::Error::last_os_error(), "a memory image stays mapped");
        }
    }
}

pub(super) fn page_bytes() -> io::Result<usize> {
    // SAFETY: the function takes a number and returns one.
    usize::try_from(unsafe { libc::sysconf(libc::_SC_PAGESIZE) }).map_err(io::Error::other)
}
