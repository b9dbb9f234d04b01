//! The POSIX access control list of a file.
//!
//! With a list, the group bits of a mode are only its mask (acl(5)). A copy of the mode alone would
//! give these rights to the file's group.

use rustix::{
    fs::{XattrFlags, fgetxattr, fremovexattr, fsetxattr},
    io::Errno,
};
use std::{io, os::fd::AsFd};

const ATTRIBUTE: &str = "system.posix_acl_access";
/// The largest value of an extended attribute on Linux.
const VALUE_BYTES: usize = 64 << 10;

/// `None` for a file that has only its mode.
pub(crate) struct Acl(Option<Vec<u8>>);

impl Acl {
    pub(crate) fn of(file: impl AsFd) -> io::Result<Self> {
        let mut value = vec![0; VALUE_BYTES];
        match fgetxattr(file, ATTRIBUTE, &mut value[..]) {
            Ok(size_bytes) => Ok(Self(Some(value[..size_bytes].to_vec()))),
            Err(Errno::NODATA | Errno::NOTSUP) => Ok(Self(None)),
            Err(errno) => Err(errno.into()),
        }
    }

    /// Replaces the list that a new file has inherited from its directory.
    pub(crate) fn put_on(&self, file: impl AsFd) -> io::Result<()> {
        match &self.0 {
            Some(value) => Ok(fsetxattr(file, ATTRIBUTE, value, XattrFlags::empty())?),
            None => match fremovexattr(file, ATTRIBUTE) {
                Err(Errno::NODATA | Errno::NOTSUP) => Ok(()),
                removed => Ok(removed?),
            },
        }
    }
}
