//! Moves an input that is too large for the memory into a mapped file, whose pages the system can
//! drop and read again.
#![allow(unsafe_code)]

use bytes::Bytes;
use std::{
    io::{self, Write},
    os::fd::AsRawFd,
    path::Path,
    ptr, slice,
};

struct Mapping {
    start: *mut libc::c_void,
    size_bytes: usize,
}

// SAFETY: a read-only mapping belongs to no thread.
unsafe impl Send for Mapping {}

/// A copy of `content` in a file without a name in `directory`. Dropping the last clone deletes it.
///
/// # Errors
/// If the file cannot be written or mapped, or `content` is empty.
pub fn map_input(content: &[u8], directory: &Path) -> io::Result<Bytes> {
    let mut file = tempfile::tempfile_in(directory)?;
    file.write_all(content)?;
    // A write that failed later would change the content, and with it the outcomes of tasks.
    file.sync_data()?;
    let (size_bytes, descriptor) = (content.len(), file.as_raw_fd());
    // SAFETY: the system chooses a free address.
    let start = unsafe {
        libc::mmap(ptr::null_mut(), size_bytes, libc::PROT_READ, libc::MAP_SHARED, descriptor, 0)
    };
    if start == libc::MAP_FAILED {
        return Err(io::Error::last_os_error());
    }
    Ok(Bytes::from_owner(Mapping { start, size_bytes }))
}

impl AsRef<[u8]> for Mapping {
    fn as_ref(&self) -> &[u8] {
        // SAFETY: the file has this size, and nothing changes it: it has no name and no descriptor.
        unsafe { slice::from_raw_parts(self.start.cast(), self.size_bytes) }
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        // SAFETY: this is the whole mapping, and no slice of it is left.
        unsafe { libc::munmap(self.start, self.size_bytes) };
    }
}
