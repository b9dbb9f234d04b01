//! Keeps two commands from writing to the same output directory.

use crate::{
    failure::Failure,
    job::layout::{LOCK, OWN_DIR},
    text,
};
use std::{
    fs::{self, File, TryLockError},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

/// The lock of an output directory. The system releases it if the process ends early.
#[derive(Debug)]
pub(super) struct DirLock {
    path: PathBuf,
    _file: File,
}

impl DirLock {
    pub(super) fn acquire(dir: &Path) -> Result<Self, Failure> {
        let own = dir.join(OWN_DIR);
        fs::create_dir_all(&own).map_err(|error| Failure::file(&own, &error))?;
        let path = own.join(LOCK);
        loop {
            let file = File::create(&path).map_err(|error| Failure::file(&path, &error))?;
            match file.try_lock() {
                // The command that had the lock has just removed this file.
                Ok(()) if file.metadata().is_ok_and(|found| found.nlink() == 0) => {}
                Err(TryLockError::WouldBlock) => {
                    let shown = text::path(dir);
                    return Err(Failure::usage(format!("another command is writing to {shown}"))
                        .next("wait for it, or name another directory with -o"));
                }
                // Some network file systems have no locks.
                Ok(()) | Err(TryLockError::Error(_)) => return Ok(Self { path, _file: file }),
            }
        }
    }

    /// Notes that the locked directory has another name now.
    pub(super) fn follow(&mut self, dir: &Path) {
        self.path = dir.join(OWN_DIR).join(LOCK);
    }
}

impl Drop for DirLock {
    fn drop(&mut self) {
        // The file is removed before it is unlocked. If that fails, the next command reuses it.
        let _ = fs::remove_file(&self.path);
    }
}
