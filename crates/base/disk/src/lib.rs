//! Files and directories that survive `kill -9` and loss of power.
//!
//! Every part of the node that stores files uses the traits [`Disk`] and [`DiskFile`]. [`RealDisk`]
//! is the file system of the operating system; tests replace it with `sim::disk`, which simulates
//! errors, killed processes and loss of power.
//!
//! Three things become durable separately: the content of a file ([`DiskFile::sync`]), the names in
//! a directory ([`Disk::sync_dir`]), and the directory's own name in its parent, which
//! [`Disk::make_dir`] syncs. A killed process leaves behind what it wrote, synced or not, and the
//! next process cannot tell the difference. So sync existing data before you rely on it.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod real_disk;

pub use real_disk::RealDisk;

use std::{any::Any, fmt::Debug, fs::TryLockError, io, path::Path, sync::Arc};

/// How [`Disk::open`] treats existing and missing files.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OpenMode {
    /// The file must exist.
    Existing,
    /// Creates the file if it is missing.
    Any,
    /// Creates the file if it is missing, and truncates it otherwise.
    Empty,
    /// Creates the file, which must not exist.
    New,
}

/// A lock on a file, which is released when it is dropped.
pub type FileLock = Box<dyn Any + Send + Sync>;

/// A file system. Changes to the names in a directory are durable only after [`Self::sync_dir`].
/// Only their owner can read the files and directories that it creates.
pub trait Disk: Debug + Send + Sync + 'static {
    /// Creates one directory in an existing one, without making it durable. Use [`Self::make_dir`]
    /// for that.
    ///
    /// # Errors
    /// `NotFound` if the parent directory is missing; an error of the system if the name exists.
    fn new_dir(&self, path: &Path) -> io::Result<()>;
    fn is_dir(&self, path: &Path) -> bool;
    /// Opens a file for reading and writing.
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>>;
    /// Removes a file from its directory. Processes that have it open can still read it.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Renames a file, and replaces any file that has the new name.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// The names in a directory, in any order.
    fn names(&self, path: &Path) -> io::Result<Vec<String>>;
    /// Makes the names in a directory durable.
    fn sync_dir(&self, path: &Path) -> io::Result<()>;
    /// Locks a file for this process. Creates it if it is missing.
    fn lock(&self, path: &Path) -> Result<FileLock, TryLockError>;
    /// Free bytes on the file system that contains `path`.
    fn free_bytes(&self, path: &Path) -> io::Result<u64>;

    /// Makes the name of a directory in its parent durable.
    fn sync_name(&self, path: &Path) -> io::Result<()> {
        self.sync_dir(parent_dir(path))
    }

    /// Creates a directory and its missing parents, durably.
    ///
    /// Each directory is synced into its parent before the next one is created in it. So if a
    /// process was killed here, only the last directory that it created can lack the sync: the one
    /// that exists now, which is why its name is synced again.
    fn make_dir(&self, path: &Path) -> io::Result<()> {
        if path.as_os_str().is_empty() {
            return Ok(());
        }
        let made = match self.new_dir(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.make_dir(parent_dir(path))?;
                self.new_dir(path)
            }
            Ok(()) => {
                self.sync_name(parent_dir(path))?;
                Ok(())
            }
            made => made,
        };
        match made {
            Err(error) if !self.is_dir(path) => Err(error),
            _ => self.sync_name(path),
        }
    }

    /// Replaces a file atomically and durably: after a crash it has either its old or its new
    /// content.
    fn replace(&self, dir: &Path, name: &str, content: &[u8]) -> io::Result<()> {
        let draft = dir.join(format!("{name}.tmp"));
        let file = self.open(&draft, OpenMode::Empty)?;
        file.write_at(content, 0)?;
        file.sync()?;
        self.rename(&draft, &dir.join(name))?;
        self.sync_dir(dir)
    }

    /// The whole content of a file.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let file = self.open(path, OpenMode::Existing)?;
        let length = usize::try_from(file.length()?).map_err(io::Error::other)?;
        file.bytes_at(length, 0)
    }
}

/// An open file. Written bytes are durable only after [`Self::sync`]. After a failed sync the
/// content on the disk is unknown: the system may return bytes that it could not write, and report
/// success for the next sync. Only bytes that are written again after the failure are then durable.
pub trait DiskFile: Debug + Send + Sync + 'static {
    /// Fills `out` with the bytes from offset `at` on.
    ///
    /// # Errors
    /// `UnexpectedEof` if the file ends earlier.
    fn read_at(&self, out: &mut [u8], at: u64) -> io::Result<()>;
    /// Returns `length` bytes from offset `at` on.
    ///
    /// # Errors
    /// The same as for [`Self::read_at`].
    fn bytes_at(&self, length: usize, at: u64) -> io::Result<Vec<u8>> {
        let mut out = vec![0; length];
        self.read_at(&mut out, at)?;
        Ok(out)
    }
    /// Writes all of `bytes` at offset `at`.
    fn write_at(&self, bytes: &[u8], at: u64) -> io::Result<()>;
    /// Writes all of `parts`, one after the other, from offset `at` on.
    fn write_parts_at(&self, parts: &[&[u8]], mut at: u64) -> io::Result<()> {
        for part in parts {
            self.write_at(part, at)?;
            at += part.len() as u64;
        }
        Ok(())
    }
    /// The size of the file in bytes.
    fn length(&self) -> io::Result<u64>;
    /// Truncates the file, or extends it with zeros.
    fn set_length(&self, bytes: u64) -> io::Result<()>;
    /// Makes the written bytes and the size of the file durable.
    fn sync(&self) -> io::Result<()>;
}

/// The parent directory of a path; the parent of the root is the root itself.
pub fn parent_dir(path: &Path) -> &Path {
    match path.parent() {
        Some(dir) if dir.as_os_str().is_empty() => Path::new("."),
        Some(dir) => dir,
        None => path,
    }
}

/// Free space in bytes below which even a journal cannot continue.
const EXHAUSTED_BYTES: u64 = 1 << 20;

/// Whether the disk of `path` is full, including the space that is reserved for journals. Returns
/// false if the free space is unknown.
pub fn is_exhausted(path: &Path) -> bool {
    RealDisk.free_bytes(path).is_ok_and(|bytes| bytes < EXHAUSTED_BYTES)
}

/// Whether a write failed because the disk or the quota is full.
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Turns a "not found" error into `None`.
///
/// # Errors
/// Every other error.
pub fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
