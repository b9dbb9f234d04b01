//! The private directory of a native program, with its inputs and its results.

use crate::{
    Error,
    error::{cause, shown},
    location::open_in,
    tree_copy::{CopyError, TreeCopy},
};
use bytes::Bytes;
use protocol::{limits, port::HostContent};
use rustix::fs::{CWD, OFlags};
use std::{
    fs::{self, File, Permissions},
    io::{self, Seek, Write},
    os::{
        fd::{AsFd, OwnedFd},
        unix::fs::PermissionsExt,
    },
    path::{Path, PathBuf},
};

const OUT: &str = "out";

/// Dropping it removes the directory.
pub(crate) struct WorkDirectory {
    path: PathBuf,
    opened: OwnedFd,
}

impl WorkDirectory {
    pub(crate) fn new(inputs: &[(String, Bytes)]) -> Result<Self, Error> {
        let directory = Self::empty().map_err(no_room)?;
        for (name, bytes) in inputs {
            let is_plain = name.split('/').all(|name| !matches!(name, "" | "." | ".."));
            if !is_plain || Path::new(name).starts_with(OUT) {
                return Err(Error::Refused(format!(
                    "the input {} is no plain relative path outside of out/; rename it",
                    shown(name)
                )));
            }
            let path = directory.path.join(name);
            fs::create_dir_all(path.parent().unwrap_or(&directory.path)).map_err(no_room)?;
            fs::write(path, bytes).map_err(no_room)?;
        }
        Ok(directory)
    }

    fn empty() -> io::Result<Self> {
        let private = Permissions::from_mode(0o700);
        let made = tempfile::Builder::new().prefix("polity-").permissions(private).tempdir()?;
        fs::create_dir(made.path().join(OUT))?;
        let opened = open_in(CWD, made.path().as_os_str(), OFlags::RDONLY | OFlags::DIRECTORY)?;
        Ok(Self { path: made.keep(), opened })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// A file without a name for standard input. Unlike a pipe it needs nobody to feed it.
    pub(crate) fn unnamed_file(&self, bytes: &[u8]) -> Result<File, Error> {
        let mut file = tempfile::tempfile_in(&self.path).map_err(no_room)?;
        file.write_all(bytes).and_then(|()| file.rewind()).map_err(no_room)?;
        Ok(file)
    }

    /// Whether `out/` has too many files or bytes. The program is changing it, so this skips the
    /// entries that it cannot read; [`Self::results`] has the last word.
    pub(crate) fn exceeds(&self, max_bytes: u64) -> bool {
        let (mut open, mut count, mut bytes) = (vec![self.path.join(OUT)], 0, 0_u64);
        while let Some(directory) = open.pop() {
            for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
                match entry.metadata() {
                    Ok(metadata) if metadata.is_dir() => open.push(entry.path()),
                    Ok(metadata) => bytes = bytes.saturating_add(metadata.len()),
                    Err(_) => continue,
                }
                count += 1;
                if count > limits::OUTPUTS || bytes > max_bytes {
                    return true;
                }
            }
        }
        false
    }

    /// The regular files in `out/`, sorted; `None` if they exceed the limits.
    pub(crate) fn results(&self, max_bytes: u64) -> io::Result<Option<Vec<(String, Bytes)>>> {
        let mut copy = TreeCopy::with_bounds(limits::OUTPUTS, max_bytes);
        match copy.add(self.opened.as_fd(), OUT.as_ref(), "") {
            Err(CopyError::Io(error)) if error.kind() != io::ErrorKind::NotFound => {
                return Err(error);
            }
            Err(CopyError::TooManyEntries | CopyError::TooManyBytes | CopyError::TooDeep) => {
                return Ok(None);
            }
            // A program that has removed or replaced `out/` has no results.
            Ok(()) | Err(CopyError::Io(_) | CopyError::Unsupported) => {}
        }
        let files = copy.entries.into_iter().filter_map(|(path, entry)| match entry.content {
            HostContent::File(bytes) => Some((path.strip_prefix('/')?.to_owned(), bytes)),
            HostContent::Directory | HostContent::Symlink(_) => None,
        });
        Ok(Some(files.collect()))
    }
}

impl Drop for WorkDirectory {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.path) {
            let path = self.path.display();
            tracing::warn!(%path, %error, "the directory of a native program is left; remove it");
        }
    }
}

fn no_room(error: io::Error) -> Error {
    Error::Refused(format!(
        "cannot write the program's working directory: {}; check the node's TMPDIR",
        cause(&error)
    ))
}
