//! Makes the allocator reuse memory, and return free memory to the operating system.
//!
//! Many threads allocate and free thousands of blocks of a mebibyte. The allocator of glibc has up
//! to eight arenas for each processor. Memory that is free in one arena is not used by threads of
//! another, and free memory in the middle of an arena stays there. Without this module a node that
//! repaired an object of 1 GiB grew to 1.1 GiB and stayed that large.

#![allow(unsafe_code)]

/// Limits the allocator to one arena for each processor. Must be called before other threads start.
pub fn limit_arenas() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let arenas = libc::c_int::try_from(processors).unwrap_or(libc::c_int::MAX);
        // SAFETY: `mallopt` takes two numbers, may be called at any time, and touches only the
        // allocator.
        let is_set = unsafe { libc::mallopt(libc::M_ARENA_MAX, arenas) };
        if is_set == 0 {
            tracing::debug!("the number of allocator arenas could not be limited");
        }
    }
}

/// Makes the allocator keep freed memory. By default it returns large buffers to the kernel
/// immediately, so every page of the next one faults.
pub fn keep_freed_memory() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    for (setting, bytes) in [(libc::M_MMAP_THRESHOLD, 16 << 20), (libc::M_TRIM_THRESHOLD, 32 << 20)]
    {
        // SAFETY: as in `limit_arenas`. A refused setting only costs time.
        let _is_set = unsafe { libc::mallopt(setting, bytes) };
    }
}

/// Returns free memory to the operating system. Takes milliseconds.
pub(crate) fn release_free_memory() {
    // SAFETY: `malloc_trim` takes a number, may be called on any thread, and touches only free
    // memory.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    let _was_trimmed = unsafe { libc::malloc_trim(0) };
}
