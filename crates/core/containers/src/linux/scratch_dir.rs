//! Temporary directories that are removed even if their process is killed.

use crate::{IoContext, sandbox::DiskWatch, state::remove_tree};
use std::{
    fs::{self, DirBuilder, File, TryLockError},
    io,
    os::unix::fs::{DirBuilderExt, PermissionsExt},
    path::{Path, PathBuf},
    sync::Arc,
};

const LOCK: &str = "lock";

/// Dropping it removes the directory.
pub(super) struct ScratchDir {
    pub(super) path: PathBuf,
    lock: Option<File>,
    /// Counts the files against a borrower's share until they are removed.
    pub(super) watch: Option<Arc<DiskWatch>>,
    _parent: Option<Arc<Self>>,
}

impl ScratchDir {
    pub(super) fn new(parent: &Path) -> io::Result<Self> {
        let _turn = Self::remove_abandoned(parent)?;
        let path = new_dir(parent)?;
        let lock = lock_file(&path.join(LOCK))?;
        lock.lock()?;
        Ok(Self { path, lock: Some(lock), watch: None, _parent: None })
    }

    /// Removes what killed processes have left. Others wait until the caller drops the file.
    pub(super) fn remove_abandoned(parent: &Path) -> io::Result<File> {
        DirBuilder::new().recursive(true).mode(0o700).create(parent)?;
        let turn = lock_file(&parent.join(LOCK))?;
        turn.lock()?;
        for entry in fs::read_dir(parent)? {
            let path = entry?.path();
            if !path.is_dir() {
                continue;
            }
            let lock = disk::if_present(File::options().write(true).open(path.join(LOCK)))?;
            if lock.map_or(Ok(true), |lock| try_lock(&lock))? {
                remove_or_warn(&path);
            }
        }
        Ok(turn)
    }

    pub(super) fn child(self: &Arc<Self>) -> io::Result<Self> {
        Ok(Self {
            path: new_dir(&self.path)?,
            lock: None,
            watch: None,
            _parent: Some(self.clone()),
        })
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        // NFS cannot remove a directory with an open file.
        drop(self.lock.take());
        concurrency::block_in_place(|| remove_or_warn(&self.path));
    }
}

/// What one box has left must not stop all later ones.
fn remove_or_warn(path: &Path) {
    if let Err(error) = remove_tree(path) {
        tracing::warn!(path = %path.display(), %error, "a temporary directory is left");
    }
}

fn new_dir(parent: &Path) -> io::Result<PathBuf> {
    let private = fs::Permissions::from_mode(0o700);
    Ok(tempfile::Builder::new().prefix("").permissions(private).tempdir_in(parent)?.keep())
}

pub(super) fn lock_file(path: &Path) -> io::Result<File> {
    let opened = File::options().read(true).write(true).create(true).truncate(false).open(path);
    opened.context(path.display())
}

/// Returns false if somebody else has the lock.
pub(super) fn try_lock(file: &File) -> io::Result<bool> {
    match file.try_lock() {
        Ok(()) => Ok(true),
        Err(TryLockError::WouldBlock) => Ok(false),
        Err(TryLockError::Error(error)) => Err(error),
    }
}
