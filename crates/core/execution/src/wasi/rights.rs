//! Rights and flags of descriptors, with the values of WASI preview 1.

use super::{GuestInterface, errno::Errno};

pub(crate) const FD_DATASYNC: u64 = 1;
pub(crate) const FD_READ: u64 = 1 << 1;
pub(crate) const FD_SEEK: u64 = 1 << 2;
pub(crate) const FD_FDSTAT_SET_FLAGS: u64 = 1 << 3;
pub(crate) const FD_SYNC: u64 = 1 << 4;
pub(crate) const FD_TELL: u64 = 1 << 5;
pub(crate) const FD_WRITE: u64 = 1 << 6;
pub(crate) const FD_ADVISE: u64 = 1 << 7;
pub(crate) const FD_ALLOCATE: u64 = 1 << 8;
pub(crate) const PATH_CREATE_DIRECTORY: u64 = 1 << 9;
pub(crate) const PATH_CREATE_FILE: u64 = 1 << 10;
pub(crate) const PATH_LINK_SOURCE: u64 = 1 << 11;
pub(crate) const PATH_LINK_TARGET: u64 = 1 << 12;
pub(crate) const PATH_OPEN: u64 = 1 << 13;
pub(crate) const FD_READDIR: u64 = 1 << 14;
pub(crate) const PATH_READLINK: u64 = 1 << 15;
pub(crate) const PATH_RENAME_SOURCE: u64 = 1 << 16;
pub(crate) const PATH_RENAME_TARGET: u64 = 1 << 17;
pub(crate) const PATH_FILESTAT_GET: u64 = 1 << 18;
pub(crate) const PATH_FILESTAT_SET_SIZE: u64 = 1 << 19;
pub(crate) const PATH_FILESTAT_SET_TIMES: u64 = 1 << 20;
pub(crate) const FD_FILESTAT_GET: u64 = 1 << 21;
pub(crate) const FD_FILESTAT_SET_SIZE: u64 = 1 << 22;
pub(crate) const FD_FILESTAT_SET_TIMES: u64 = 1 << 23;
pub(crate) const PATH_SYMLINK: u64 = 1 << 24;
pub(crate) const PATH_REMOVE_DIRECTORY: u64 = 1 << 25;
pub(crate) const PATH_UNLINK_FILE: u64 = 1 << 26;
pub(crate) const POLL_FD_READWRITE: u64 = 1 << 27;

/// The rights of a directory in version 3 of the system interface.
const DIRECTORY: u64 = PATH_CREATE_DIRECTORY
    | PATH_CREATE_FILE
    | PATH_OPEN
    | FD_READDIR
    | PATH_READLINK
    | PATH_RENAME_SOURCE
    | PATH_RENAME_TARGET
    | PATH_FILESTAT_GET
    | PATH_FILESTAT_SET_SIZE
    | PATH_FILESTAT_SET_TIMES
    | FD_FILESTAT_GET
    | FD_FILESTAT_SET_TIMES
    | FD_SYNC
    | FD_DATASYNC
    | PATH_REMOVE_DIRECTORY
    | PATH_UNLINK_FILE;

/// The rights of every file.
const FILE: u64 = FD_SEEK
    | FD_TELL
    | FD_ADVISE
    | FD_SYNC
    | FD_DATASYNC
    | FD_FDSTAT_SET_FLAGS
    | FD_FILESTAT_GET
    | FD_FILESTAT_SET_TIMES
    | POLL_FD_READWRITE;

/// The rights that a descriptor has, and those that the descriptors opened through it get.
#[derive(Clone, Copy)]
pub(crate) struct Rights {
    pub(crate) base: u64,
    pub(crate) inheriting: u64,
}

impl Rights {
    /// The rights of a file that was opened this way, or of a stream.
    pub(crate) fn of_file(read: bool, write: bool) -> Self {
        let read = if read { FD_READ } else { 0 };
        let write = if write { FD_WRITE | FD_ALLOCATE | FD_FILESTAT_SET_SIZE } else { 0 };
        Self { base: FILE | read | write, inheriting: 0 }
    }

    /// The rights of a stream that can only be read or only be written.
    pub(crate) fn of_stream(right: u64) -> Self {
        Self { base: right | POLL_FD_READWRITE, inheriting: 0 }
    }

    /// The rights of a directory. wasi-libc requests no more than the inherited ones for a file.
    /// They are the same under `/in`, so that opening a file there for writing fails instead of
    /// opening it for reading only.
    pub(crate) fn of_directory(interface: GuestInterface) -> Self {
        let links = match interface {
            GuestInterface::V3 => 0,
            GuestInterface::V4 | GuestInterface::V5 | GuestInterface::V6 => {
                PATH_LINK_SOURCE | PATH_LINK_TARGET | PATH_SYMLINK
            }
        };
        let base = DIRECTORY | links;
        let files = FILE | FD_READ | FD_WRITE | FD_ALLOCATE | FD_FILESTAT_SET_SIZE;
        Self { base, inheriting: base | files }
    }

    /// The rights that remain.
    pub(crate) fn limited_to(self, kept: KeptRights) -> Self {
        Self { base: self.base & kept.0.base, inheriting: self.inheriting & kept.0.inheriting }
    }

    pub(crate) fn contain(self, other: Self) -> bool {
        other.base & !self.base == 0 && other.inheriting & !self.inheriting == 0
    }
}

/// The rights that opening a path with these flags needs.
pub(crate) fn to_open(oflags: u32) -> u64 {
    let create = if oflags & CREAT != 0 { PATH_CREATE_FILE } else { 0 };
    let truncate = if oflags & TRUNC != 0 { PATH_FILESTAT_SET_SIZE } else { 0 };
    PATH_OPEN | create | truncate
}

/// The rights of a descriptor that the guest has not dropped. Rights that the descriptor never had
/// may be among them.
#[derive(Clone, Copy)]
pub(crate) struct KeptRights(pub(crate) Rights);

impl KeptRights {
    pub(crate) const ALL: Self = Self(Rights { base: u64::MAX, inheriting: u64::MAX });

    /// The rights of a descriptor that is opened through this one.
    pub(crate) fn inherited(self) -> Self {
        let inheriting = self.0.inheriting;
        Self(Rights { base: inheriting, inheriting })
    }

    /// Checks that the guest has not dropped a right.
    pub(crate) fn check(self, right: u64) -> Result<(), Errno> {
        if right & !self.0.base == 0 { Ok(()) } else { Err(Errno::Notcapable) }
    }
}

/// The flag of a file that is open for appending.
pub(crate) const APPEND: u16 = 1;
/// All flags of an open file.
pub(crate) const FLAGS: u16 = 31;

/// Create the file if it does not exist.
pub(crate) const CREAT: u32 = 1;
/// Fail if the path is not a directory.
pub(crate) const MUST_BE_DIRECTORY: u32 = 2;
/// Fail if the file exists.
pub(crate) const EXCL: u32 = 4;
/// Truncate the file to zero bytes.
pub(crate) const TRUNC: u32 = 8;
