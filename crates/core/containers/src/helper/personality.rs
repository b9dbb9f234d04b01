//! Turns off the random addresses of the programs that this process starts.

#![allow(unsafe_code)]

use std::io;

pub(super) fn fix_addresses() -> io::Result<()> {
    // SAFETY: `personality` takes a number, and this flag has no effect before the next `exec`.
    match unsafe { libc::personality(libc::ADDR_NO_RANDOMIZE as libc::c_ulong) } {
        -1 => Err(io::Error::last_os_error()),
        _ => Ok(()),
    }
}
