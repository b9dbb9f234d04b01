//! Finds a wanted path on the disk, so that no symbolic link leads out of its grant.

use crate::{
    Error,
    error::{cannot_open, shown},
};
use rustix::fs::{CWD, Mode, OFlags, openat};
use std::{
    ffi::{OsStr, OsString},
    fs, io,
    os::fd::{AsFd, OwnedFd},
    path::{Path, PathBuf},
};

/// Opens a directory only to find names in it, which needs no permission to list it.
#[cfg(target_os = "linux")]
const SEARCH: OFlags = OFlags::PATH;
#[cfg(not(target_os = "linux"))]
const SEARCH: OFlags = OFlags::RDONLY;

/// A path that a command wants, with the grants that contain it.
#[derive(Debug)]
pub(crate) struct WantedPath {
    pub(crate) path: String,
    pub(crate) grants: Vec<GrantedPath>,
}

/// A path of a rule, in two parts.
#[derive(Debug)]
pub(crate) struct GrantedPath {
    /// The start, whose links no command can have made.
    pub(crate) trusted: PathBuf,
    pub(crate) rest: PathBuf,
}

/// The place of a wanted path on the disk. The last name may not exist.
pub(crate) struct Location {
    /// The path without links.
    pub(crate) real: PathBuf,
    pub(crate) parent: OwnedFd,
    pub(crate) name: OsString,
}

impl WantedPath {
    pub(crate) fn locate(&self, data_dir: &Path) -> Result<Location, Error> {
        let failed = |error| cannot_open(&self.path, error);
        let real = resolve(Path::new(&self.path)).map_err(failed)?;
        let contains = |grant: &GrantedPath| {
            resolve(&grant.trusted).is_ok_and(|start| real.starts_with(start.join(&grant.rest)))
        };
        if !self.grants.iter().any(contains) {
            return Err(Error::Refused(format!(
                "a symbolic link leads {} out of the granted path; ask the device's operator to \
                 grant its target, and name that",
                shown(&self.path)
            )));
        }
        let parts = real.parent().zip(real.file_name()).filter(|_| !overlap(&real, data_dir));
        let Some((directory, name)) = parts else {
            return Err(Error::Refused(format!(
                "{} leads to the node's data directory, which no command may touch; name another path",
                shown(&self.path)
            )));
        };
        // A link that somebody has made since the check makes this fail.
        let parent = descend(CWD, directory.iter()).map_err(failed)?;
        Ok(Location { parent, name: name.into(), real })
    }
}

impl Location {
    /// Opens the path unless it is a link.
    pub(crate) fn open(&self, flags: OFlags) -> io::Result<OwnedFd> {
        open_in(&self.parent, &self.name, flags)
    }
}

/// Opens a name in a directory unless it is a link.
pub(crate) fn open_in(directory: impl AsFd, name: &OsStr, flags: OFlags) -> io::Result<OwnedFd> {
    Ok(openat(directory, name, flags | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())?)
}

/// Opens the directory to which the names lead without any link. There is at least one name.
pub(crate) fn descend<'a>(
    start: impl AsFd,
    mut names: impl Iterator<Item = &'a OsStr>,
) -> io::Result<OwnedFd> {
    let flags = SEARCH | OFlags::DIRECTORY;
    let first = open_in(start, names.next().ok_or(io::ErrorKind::InvalidInput)?, flags)?;
    names.try_fold(first, |directory, name| open_in(directory, name, flags))
}

/// An absolute path with the links of its existing part resolved.
pub(crate) fn resolve(path: &Path) -> io::Result<PathBuf> {
    match (fs::canonicalize(path), path.parent().zip(path.file_name())) {
        (Err(error), Some((parent, name))) if error.kind() == io::ErrorKind::NotFound => {
            Ok(resolve(parent)?.join(name))
        }
        (result, _) => result,
    }
}

/// Whether one of two paths is the other one or lies below it.
pub(crate) fn overlap(one: &Path, other: &Path) -> bool {
    one.starts_with(other) || other.starts_with(one)
}
