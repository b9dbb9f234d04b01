//! Copies a file or a directory tree into memory, within bounds and without following links.

use crate::location::open_in;
use protocol::port::HostContent;
use rustix::{
    fs::{AtFlags, Dir, FileType, OFlags, RawMode, Stat, fstat, readlinkat, statat},
    io::Errno,
};
use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs::File,
    io::{self, Read},
    os::{
        fd::{AsFd, BorrowedFd, OwnedFd},
        unix::ffi::OsStrExt,
    },
};

/// Levels of directories. The copy holds a descriptor for each.
pub(crate) const DEPTH: usize = 100;
/// The longest path that a program can have.
const PATH_BYTES: usize = 4096;

/// The metadata of an entry, which tells whether somebody has changed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    /// The numbers of the file system and of the inode.
    pub(crate) id: (i128, i128),
    pub(crate) mode: RawMode,
    pub(crate) owner: (u32, u32),
    size_bytes: i128,
    pub(crate) modified_ns: u64,
    changed_ns: i128,
}

impl Stamp {
    /// The integer types of `Stat` differ between machines.
    pub(crate) fn of(stat: &Stat) -> Self {
        let ns = |seconds: i128, ns: i128| seconds * 1_000_000_000 + ns;
        let modified_ns = ns(stat.st_mtime.into(), stat.st_mtime_nsec.into());
        Self {
            id: (stat.st_dev.into(), stat.st_ino.into()),
            mode: stat.st_mode,
            owner: (stat.st_uid, stat.st_gid),
            size_bytes: stat.st_size.into(),
            modified_ns: modified_ns.max(0).try_into().unwrap_or(u64::MAX),
            changed_ns: ns(stat.st_ctime.into(), stat.st_ctime_nsec.into()),
        }
    }

    /// The stamp of a name in a directory; of a link its own.
    pub(crate) fn at(directory: impl AsFd, name: &OsStr) -> io::Result<Self> {
        Ok(Self::of(&statat(directory, name, AtFlags::SYMLINK_NOFOLLOW)?))
    }

    pub(crate) fn kind(&self) -> FileType {
        FileType::from_raw_mode(self.mode)
    }
}

pub(crate) struct CopiedEntry {
    pub(crate) content: HostContent,
    pub(crate) stamp: Stamp,
}

pub(crate) enum CopyError {
    TooManyEntries,
    TooManyBytes,
    TooDeep,
    /// The entry is a special file or a link to an absolute path.
    Unsupported,
    Io(io::Error),
}

impl From<io::Error> for CopyError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl From<Errno> for CopyError {
    fn from(errno: Errno) -> Self {
        Self::Io(errno.into())
    }
}

impl CopyError {
    /// Whether only this entry cannot be copied, and the others can.
    fn concerns_one_entry(&self) -> bool {
        match self {
            Self::Unsupported => true,
            Self::Io(error) => {
                error.kind() != io::ErrorKind::OutOfMemory
                    && !matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE))
            }
            Self::TooManyEntries | Self::TooManyBytes | Self::TooDeep => false,
        }
    }
}

pub(crate) struct TreeCopy {
    pub(crate) entries: BTreeMap<String, CopiedEntry>,
    entries_left: usize,
    bytes_left: u64,
}

impl TreeCopy {
    pub(crate) fn with_bounds(entries: usize, bytes: u64) -> Self {
        Self { entries: BTreeMap::new(), entries_left: entries, bytes_left: bytes }
    }

    /// Copies a name in a directory to `path`. Below it, the copy leaves out special files,
    /// unreadable entries, absolute links, and names that are not UTF-8 or have control characters.
    pub(crate) fn add(
        &mut self,
        directory: BorrowedFd<'_>,
        name: &OsStr,
        path: &str,
    ) -> Result<(), CopyError> {
        self.add_at_depth(directory, name, path, 0)
    }

    fn add_at_depth(
        &mut self,
        directory: BorrowedFd<'_>,
        name: &OsStr,
        path: &str,
        depth: usize,
    ) -> Result<(), CopyError> {
        let stamp = Stamp::at(directory, name)?;
        let entry = match stamp.kind() {
            FileType::RegularFile => self.read_file(directory, name)?,
            FileType::Symlink => {
                let target = readlinkat(directory, name, Vec::new())?.into_string().ok();
                let target = target.filter(|target| !target.starts_with('/'));
                let content = HostContent::Symlink(target.ok_or(CopyError::Unsupported)?);
                CopiedEntry { content, stamp }
            }
            FileType::Directory => {
                let opened = open_in(directory, name, OFlags::RDONLY | OFlags::DIRECTORY)?;
                let stamp = Stamp::of(&fstat(&opened)?);
                self.add_children(&opened, path, depth + 1)?;
                CopiedEntry { content: HostContent::Directory, stamp }
            }
            _ => return Err(CopyError::Unsupported),
        };
        self.entries.insert(path.into(), entry);
        Ok(())
    }

    fn add_children(
        &mut self,
        directory: &OwnedFd,
        path: &str,
        depth: usize,
    ) -> Result<(), CopyError> {
        if depth > DEPTH {
            return Err(CopyError::TooDeep);
        }
        let names = names_in(directory, self.entries_left.saturating_add(1))?;
        self.entries_left =
            self.entries_left.checked_sub(names.len()).ok_or(CopyError::TooManyEntries)?;
        for name in names.iter().filter_map(|name| name.to_str()) {
            let path = format!("{path}/{name}");
            if name.contains(char::is_control) || path.len() > PATH_BYTES {
                continue;
            }
            match self.add_at_depth(directory.as_fd(), name.as_ref(), &path, depth) {
                Err(error) if error.concerns_one_entry() => {}
                result => result?,
            }
        }
        Ok(())
    }

    /// Reads to the end, because the sizes of files in `/proc` and `/sys` say nothing.
    fn read_file(
        &mut self,
        directory: BorrowedFd<'_>,
        name: &OsStr,
    ) -> Result<CopiedEntry, CopyError> {
        let file = open_in(directory, name, OFlags::RDONLY | OFlags::NONBLOCK | OFlags::NOCTTY)?;
        let stamp = Stamp::of(&fstat(&file)?);
        if stamp.kind() != FileType::RegularFile {
            return Err(CopyError::Unsupported);
        }
        if stamp.size_bytes > self.bytes_left.into() {
            return Err(CopyError::TooManyBytes);
        }
        let mut bytes = Vec::new();
        let expected = stamp.size_bytes.try_into().map_err(|_| CopyError::TooManyBytes)?;
        bytes.try_reserve_exact(expected).map_err(io::Error::from)?;
        File::from(file).take(self.bytes_left.saturating_add(1)).read_to_end(&mut bytes)?;
        bytes.shrink_to_fit();
        self.bytes_left =
            self.bytes_left.checked_sub(bytes.len() as u64).ok_or(CopyError::TooManyBytes)?;
        Ok(CopiedEntry { content: HostContent::File(bytes.into()), stamp })
    }
}

/// At most `limit` of the names in a directory that is open for reading.
pub(crate) fn names_in(directory: &OwnedFd, limit: usize) -> io::Result<Vec<Box<OsStr>>> {
    let mut names = Vec::new();
    for entry in Dir::read_from(directory)? {
        let entry = entry?;
        let name = OsStr::from_bytes(entry.file_name().to_bytes());
        if names.len() == limit {
            break;
        }
        if name != "." && name != ".." {
            names.push(name.into());
        }
    }
    Ok(names)
}
