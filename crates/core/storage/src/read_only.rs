//! A disk that ignores all changes and locks, so that a check can run the code that opens a
//! directory.

use disk::{Disk, DiskFile, FileLock, OpenMode, RealDisk, if_present};
use std::{
    fs::{File, TryLockError},
    io,
    os::unix::fs::FileExt,
    path::Path,
    sync::Arc,
};

#[derive(Debug)]
pub(crate) struct ReadOnlyDisk;

/// `None` stands for a file that the caller would have created.
#[derive(Debug)]
struct ReadOnlyFile(Option<File>);

impl Disk for ReadOnlyDisk {
    fn new_dir(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn is_dir(&self, path: &Path) -> bool {
        RealDisk.is_dir(path)
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(ReadOnlyFile(match mode {
            OpenMode::Existing => Some(File::open(path)?),
            OpenMode::Any => if_present(File::open(path))?,
            OpenMode::Empty | OpenMode::New => None,
        })))
    }

    fn remove(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn names(&self, path: &Path) -> io::Result<Vec<String>> {
        Ok(if_present(RealDisk.names(path))?.unwrap_or_default())
    }

    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn lock(&self, _: &Path) -> Result<FileLock, TryLockError> {
        Ok(Box::new(()))
    }

    fn free_bytes(&self, path: &Path) -> io::Result<u64> {
        RealDisk.free_bytes(path)
    }
}

impl DiskFile for ReadOnlyFile {
    fn read_at(&self, out: &mut [u8], at: u64) -> io::Result<()> {
        self.0.as_ref().ok_or(io::ErrorKind::UnexpectedEof)?.read_exact_at(out, at)
    }

    fn write_at(&self, _: &[u8], _: u64) -> io::Result<()> {
        Ok(())
    }

    fn length(&self) -> io::Result<u64> {
        self.0.as_ref().map_or(Ok(0), |file| Ok(file.metadata()?.len()))
    }

    fn set_length(&self, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}
