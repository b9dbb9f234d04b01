//! Walks state directories. A box has made their content, so no link in them is followed.

use crate::IoContext;
use rustix::fs::{AtFlags, CWD, SeekFrom, Timespec, Timestamps};
use std::{
    collections::HashSet,
    fs::{self, File, Metadata, Permissions},
    io,
    os::fd::AsRawFd,
    os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt},
    path::Path,
};

/// An empty file takes no block, but an inode.
pub(crate) const MIN_BYTES: u64 = 4_096;

/// Visits a directory and all below it, each directory before its content. Entries that vanish
/// meanwhile are skipped.
pub(crate) fn walk(
    top: &Path,
    mut visit: impl FnMut(&Path, &Metadata) -> io::Result<()>,
) -> io::Result<()> {
    let mut waiting = vec![top.to_path_buf()];
    while let Some(path) = waiting.pop() {
        let Some(metadata) = disk::if_present(fs::symlink_metadata(&path))? else { continue };
        visit(&path, &metadata).context(protocol::printable(&path.to_string_lossy(), 300))?;
        if metadata.is_dir() {
            for entry in disk::if_present(fs::read_dir(&path))?.into_iter().flatten() {
                waiting.push(entry?.path());
            }
        }
    }
    Ok(())
}

/// Copies the regular files, links and directories below `source`, with their times.
pub(crate) fn copy_tree(source: &Path, target: &Path) -> io::Result<()> {
    let mut times = Vec::new();
    walk(source, |path, metadata| {
        let copy = target.join(path.strip_prefix(source).map_err(io::Error::other)?);
        if metadata.is_dir() {
            fs::create_dir_all(&copy)?;
        } else if metadata.is_file() {
            copy_file(path, metadata, &copy)?;
        } else if metadata.is_symlink() {
            std::os::unix::fs::symlink(fs::read_link(path)?, &copy)?;
        } else {
            return Ok(());
        }
        times.push((copy, Timespec { tv_sec: metadata.mtime(), tv_nsec: metadata.mtime_nsec() }));
        Ok(())
    })?;
    times.into_iter().try_for_each(|(copy, time)| set_time(&copy, time))
}

/// A file that is one hole stays one.
fn copy_file(path: &Path, metadata: &Metadata, copy: &Path) -> io::Result<()> {
    if rustix::fs::seek(File::open(path)?, SeekFrom::Data(0)) != Err(rustix::io::Errno::NXIO) {
        return fs::copy(path, copy).map(drop);
    }
    File::create(copy)?.set_len(metadata.len())?;
    fs::set_permissions(copy, metadata.permissions())
}

pub(crate) fn set_time(path: &Path, time: Timespec) -> io::Result<()> {
    let times = Timestamps { last_access: time, last_modification: time };
    Ok(rustix::fs::utimensat(CWD, path, &times, AtFlags::SYMLINK_NOFOLLOW)?)
}

/// The space that a directory takes on its disk.
///
/// # Errors
/// An error of the file system.
pub fn state_bytes(dir: &Path) -> io::Result<u64> {
    let mut total = 0;
    walk(dir, |path, metadata| {
        total += (metadata.blocks() * 512).max(MIN_BYTES);
        if metadata.is_dir() { make_readable(path, metadata) } else { Ok(()) }
    })?;
    Ok(total)
}

/// As [`state_bytes`], but a file with several names takes its blocks once.
pub(crate) fn distinct_bytes(dir: &Path) -> io::Result<u64> {
    let mut total = 0;
    let mut linked = HashSet::new();
    walk(dir, |path, metadata| {
        if metadata.is_dir() || metadata.nlink() == 1 || linked.insert(metadata.ino()) {
            total += (metadata.blocks() * 512).max(MIN_BYTES);
        }
        if metadata.is_dir() { make_readable(path, metadata) } else { Ok(()) }
    })?;
    Ok(total)
}

/// Lets the node read every file of a state, for a snapshot.
///
/// # Errors
/// An error of the file system.
pub fn make_tree_readable(dir: &Path) -> io::Result<()> {
    if rustix::process::geteuid().is_root() { Ok(()) } else { walk(dir, make_readable) }
}

fn open(path: &Path, flags: i32) -> io::Result<File> {
    File::options().read(true).custom_flags(libc::O_NOFOLLOW | flags).open(path)
}

/// Root in a box reads its files whatever their modes are, but a node without root does not read
/// those that are its own.
fn make_readable(path: &Path, metadata: &Metadata) -> io::Result<()> {
    let needed = if metadata.is_dir() { 0o500 } else { 0o400 };
    let user = rustix::process::geteuid();
    if metadata.mode() & needed == needed || user.is_root() || metadata.uid() != user.as_raw() {
        return Ok(());
    }
    // Through a descriptor, because the box may have put a link in its place.
    let Some(file) = disk::if_present(open(path, libc::O_PATH))? else { return Ok(()) };
    if file.metadata()?.ino() != metadata.ino() {
        return Ok(());
    }
    let mode = Permissions::from_mode(metadata.mode() | needed);
    fs::set_permissions(format!("/proc/self/fd/{}", file.as_raw_fd()), mode)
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
