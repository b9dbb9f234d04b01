//! Implements [`Disk`] with the file system of the operating system.

use crate::{Disk, DiskFile, FileLock, OpenMode, parent_dir};
use rustix::fs::Advice;
use std::{
    fs::{self, DirBuilder, File, OpenOptions, TryLockError},
    io::{self, IoSlice},
    num::NonZeroU64,
    os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt},
    path::Path,
    sync::Arc,
};

/// Reads of at least this many bytes ask the operating system to read ahead.
const READAHEAD_BYTES: usize = 192 << 10;
/// Maximum number of buffers in one system call.
const MAX_BUFFERS: usize = 256;

/// The file system of the operating system.
#[derive(Clone, Copy, Debug)]
pub struct RealDisk;

/// A locked file. Closing it is not enough to release the lock: a child that another thread is
/// starting shares all open files until it runs its program.
struct Locked(File);

impl Drop for Locked {
    fn drop(&mut self) {
        // If this fails, the lock ends when the last process closes the file.
        let _ = self.0.unlock();
    }
}

/// Opens a file. If it creates the file, only its owner may access it.
fn open(path: &Path, mode: OpenMode) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).mode(0o600);
    options.create(matches!(mode, OpenMode::Any | OpenMode::Empty));
    options.truncate(mode == OpenMode::Empty).create_new(mode == OpenMode::New);
    options.open(path)
}

impl Disk for RealDisk {
    fn new_dir(&self, path: &Path) -> io::Result<()> {
        DirBuilder::new().mode(0o700).create(path)
    }

    fn is_dir(&self, path: &Path) -> bool {
        path.is_dir()
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(open(path, mode)?))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn names(&self, path: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(path)? {
            names.push(entry?.file_name().to_string_lossy().into_owned());
        }
        Ok(names)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        File::open(path)?.sync_all()
    }

    fn sync_name(&self, path: &Path) -> io::Result<()> {
        let dir = parent_dir(path);
        // The name of a mount point is on another file system, which may be read-only. The name
        // existed before this process did, so it needs no sync.
        if fs::metadata(path)?.dev() != fs::metadata(dir)?.dev() {
            return Ok(());
        }
        match self.sync_dir(dir) {
            // A directory that cannot be read cannot be synced alone, although files can be created
            // in it. So this syncs the whole file system.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                Ok(rustix::fs::syncfs(File::open(path)?)?)
            }
            synced => synced,
        }
    }

    fn lock(&self, path: &Path) -> Result<FileLock, TryLockError> {
        let file = open(path, OpenMode::Any).map_err(TryLockError::Error)?;
        file.try_lock()?;
        Ok(Box::new(Locked(file)))
    }

    fn free_bytes(&self, path: &Path) -> io::Result<u64> {
        let stat = rustix::fs::statvfs(path)?;
        Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
    }
}

impl DiskFile for File {
    fn read_at(&self, out: &mut [u8], at: u64) -> io::Result<()> {
        self.read_exact_at(out, at)
    }

    fn bytes_at(&self, length: usize, at: u64) -> io::Result<Vec<u8>> {
        if length >= READAHEAD_BYTES {
            // Without this hint, the system would fetch the range in pieces and wait for each.
            let range = NonZeroU64::new(length as u64);
            rustix::fs::fadvise(self, at, range, Advice::WillNeed).unwrap_or_default();
        }
        let mut out = Vec::with_capacity(length);
        while out.len() < length {
            let from = at + out.len() as u64;
            // The vector may have a larger capacity than requested, so a read can return more than
            // `length` bytes; these are truncated below.
            match rustix::io::pread(self, rustix::buffer::spare_capacity(&mut out), from) {
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Ok(_) | Err(rustix::io::Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
        out.truncate(length);
        Ok(out)
    }

    fn write_at(&self, bytes: &[u8], at: u64) -> io::Result<()> {
        self.write_all_at(bytes, at)
    }

    fn write_parts_at(&self, parts: &[&[u8]], mut at: u64) -> io::Result<()> {
        for some in parts.chunks(MAX_BUFFERS) {
            let mut slices: Vec<_> = some.iter().map(|part| IoSlice::new(part)).collect();
            let mut left = &mut slices[..];
            IoSlice::advance_slices(&mut left, 0);
            while !left.is_empty() {
                match rustix::io::pwritev(self, left, at) {
                    Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                    Ok(count) => {
                        at += count as u64;
                        IoSlice::advance_slices(&mut left, count);
                    }
                    Err(rustix::io::Errno::INTR) => {}
                    Err(error) => return Err(error.into()),
                }
            }
        }
        Ok(())
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn set_length(&self, bytes: u64) -> io::Result<()> {
        self.set_len(bytes)
    }

    fn sync(&self) -> io::Result<()> {
        self.sync_data()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o777
    }

    #[test]
    fn missing_directories_are_created_for_their_owner_only() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a/b/c");
        RealDisk.make_dir(&path).unwrap();
        RealDisk.make_dir(&path).unwrap();
        assert_eq!((mode(&path), mode(&dir.path().join("a"))), (0o700, 0o700));
        RealDisk.make_dir(Path::new("")).unwrap();
        RealDisk.make_dir(Path::new("/")).unwrap();
        fs::write(path.join("file"), "text").unwrap();
        let refused = RealDisk.make_dir(&path.join("file")).unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::AlreadyExists);
        assert!(RealDisk.make_dir(&path.join("file/d")).is_err());
    }

    #[test]
    fn a_dropped_lock_is_released_although_a_child_shares_its_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("lock");
        let lock = RealDisk.lock(&path).unwrap();
        let _shared = lock.downcast_ref::<Locked>().unwrap().0.try_clone().unwrap();
        assert!(matches!(RealDisk.lock(&path), Err(TryLockError::WouldBlock)));
        drop(lock);
        assert!(RealDisk.lock(&path).is_ok());
    }

    #[test]
    fn a_directory_can_be_created_in_one_that_cannot_be_read() {
        let dir = tempfile::tempdir().unwrap();
        let parent = dir.path().join("hall");
        fs::create_dir(&parent).unwrap();
        fs::set_permissions(&parent, fs::Permissions::from_mode(0o300)).unwrap();
        RealDisk.make_dir(&parent.join("mine")).unwrap();
        RealDisk.make_dir(&parent.join("mine")).unwrap();
        fs::set_permissions(&parent, fs::Permissions::from_mode(0o700)).unwrap();
        assert!(parent.join("mine").is_dir());
    }

    #[test]
    fn a_file_is_replaced_as_a_whole() {
        let dir = tempfile::tempdir().unwrap();
        for text in ["a longer one", "short"] {
            RealDisk.replace(dir.path(), "vote", text.as_bytes()).unwrap();
            assert_eq!(RealDisk.read(&dir.path().join("vote")).unwrap(), text.as_bytes());
        }
        assert_eq!(RealDisk.names(dir.path()).unwrap(), ["vote"]);
        assert_eq!(mode(&dir.path().join("vote")), 0o600);
    }
}
