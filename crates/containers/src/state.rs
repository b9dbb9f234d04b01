//! Walks the directories that last. A box has made their content, so no link in them is followed.

use std::{
    fs::{self, Metadata, Permissions},
    io,
    os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt},
    path::Path,
};

/// An empty file takes no block, but an inode.
const LEAST_BYTES: u64 = 4_096;

/// Visits a directory and all below it, each directory before its content. What vanishes meanwhile is
/// left out.
pub(crate) fn walk(
    top: &Path,
    mut visit: impl FnMut(&Path, &Metadata) -> io::Result<()>,
) -> io::Result<()> {
    let mut waiting = vec![top.to_path_buf()];
    while let Some(path) = waiting.pop() {
        let Some(metadata) = disk::if_present(fs::symlink_metadata(&path))? else { continue };
        visit(&path, &metadata)?;
        if metadata.is_dir() {
            for entry in disk::if_present(fs::read_dir(&path))?.into_iter().flatten() {
                waiting.push(entry?.path());
            }
        }
    }
    Ok(())
}

/// The space that a directory takes on its disk.
///
/// With `flush_since`, in seconds since 1970, this writes out the files that have changed since then, and
/// the box must be frozen. A write through a memory map changes a file's times only if its page was
/// clean, so without this the next snapshot could take the file for unchanged.
///
/// # Errors
/// An error of the file system.
pub fn measure_state(dir: &Path, flush_since: Option<i64>) -> io::Result<u64> {
    let mut total = 0;
    walk(dir, |path, metadata| {
        total += (metadata.blocks() * 512).max(LEAST_BYTES);
        if metadata.is_file() && flush_since.is_some_and(|since| metadata.ctime() >= since) {
            fs::OpenOptions::new()
                .read(true)
                .custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK)
                .open(path)?
                .sync_data()?;
        }
        Ok(())
    })?;
    Ok(total)
}

/// Removes a directory to which no box writes, even if parts of it are read-only.
///
/// # Errors
/// An error of the file system.
pub fn remove_tree(dir: &Path) -> io::Result<()> {
    match disk::if_present(fs::remove_dir_all(dir)) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            walk(dir, |path, metadata| {
                if metadata.is_dir() {
                    fs::set_permissions(path, Permissions::from_mode(0o700))
                } else {
                    Ok(())
                }
            })?;
            fs::remove_dir_all(dir)
        }
        removed => removed.map(drop),
    }
}
