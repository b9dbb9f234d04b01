//! A data directory that one process at a time may use, with a file that names its format.

use crate::Error;
use disk::{Disk, FileLock};
use std::{
    fs::TryLockError,
    io,
    path::{Path, PathBuf},
};

/// The file that the process which uses the directory has locked.
const LOCK: &str = "lock";
/// The file that names the content of the directory: `polity <kind> <version>`.
const FORMAT: &str = "FORMAT";

/// A directory that this process has locked. Dropping it releases the lock.
#[derive(Debug)]
pub(crate) struct DataDir {
    pub(crate) dir: PathBuf,
    _lock: FileLock,
}

impl DataDir {
    /// Locks the directory, and creates it if it is missing. Entries that the directory had already
    /// are durable once another directory is created in it.
    pub(crate) fn open(
        disk: &dyn Disk,
        dir: &Path,
        kind: &'static str,
        version: u32,
    ) -> Result<Self, Error> {
        let io = Error::io(dir);
        disk.make_dir(dir).map_err(&io)?;
        let lock = match disk.lock(&dir.join(LOCK)) {
            Ok(lock) => lock,
            Err(TryLockError::WouldBlock) => return Err(Error::InUse { dir: dir.to_path_buf() }),
            Err(TryLockError::Error(error)) => return Err(io(error)),
        };
        match disk.read(&dir.join(FORMAT)) {
            Ok(text) => {
                if check(dir, &String::from_utf8_lossy(&text), kind, version)? < version {
                    write_format(disk, dir, kind, version).map_err(&io)?;
                }
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                if !is_empty(disk, dir).map_err(&io)? {
                    return Err(Error::Foreign { dir: dir.to_path_buf(), kind });
                }
                write_format(disk, dir, kind, version).map_err(&io)?;
            }
            Err(error) => return Err(io(error)),
        }
        Ok(Self { dir: dir.to_path_buf(), _lock: lock })
    }
}

fn write_format(disk: &dyn Disk, dir: &Path, kind: &str, version: u32) -> io::Result<()> {
    disk.replace(dir, FORMAT, format!("polity {kind} {version}\n").as_bytes())
}

/// The format version of the directory.
fn check(dir: &Path, text: &str, kind: &'static str, known: u32) -> Result<u32, Error> {
    let found = text
        .strip_prefix("polity ")
        .and_then(|rest| rest.strip_prefix(kind))
        .and_then(|rest| rest.trim().parse::<u32>().ok());
    match found {
        Some(found) if found > known => Err(Error::Newer { path: dir.to_path_buf(), found, known }),
        Some(found) => Ok(found),
        None => Err(Error::Foreign { dir: dir.to_path_buf(), kind }),
    }
}

/// Whether the directory holds nothing but files that an interrupted [`DataDir::open`] left.
fn is_empty(disk: &dyn Disk, dir: &Path) -> io::Result<bool> {
    Ok(disk.names(dir)?.iter().all(|name| name == LOCK || name == "FORMAT.tmp"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use disk::RealDisk;
    use std::{fs, os::unix::fs::PermissionsExt};

    #[test]
    fn one_process_at_a_time_uses_a_directory() {
        let dir = tempfile::tempdir().expect("a directory");
        let data_dir = DataDir::open(&RealDisk, dir.path(), "store", 1).expect("free");
        let taken = DataDir::open(&RealDisk, dir.path(), "store", 1).expect_err("taken");
        assert_eq!(taken, Error::InUse { dir: dir.path().to_path_buf() });
        assert!(taken.to_string().contains("stop the node that runs there"));
        drop(data_dir);
        DataDir::open(&RealDisk, dir.path(), "store", 1).expect("free again");
    }

    #[test]
    fn a_newer_or_foreign_directory_is_refused() {
        let dir = tempfile::tempdir().expect("a directory");
        drop(DataDir::open(&RealDisk, dir.path(), "store", 2).expect("new"));
        let newer = DataDir::open(&RealDisk, dir.path(), "store", 1).expect_err("newer");
        assert!(matches!(newer, Error::Newer { found: 2, known: 1, .. }));
        assert!(matches!(
            DataDir::open(&RealDisk, dir.path(), "journal", 2),
            Err(Error::Foreign { .. })
        ));
        drop(DataDir::open(&RealDisk, dir.path(), "store", 3).expect("an older format is read"));
        let newer =
            DataDir::open(&RealDisk, dir.path(), "store", 2).expect_err("it has the newer one now");
        assert!(matches!(newer, Error::Newer { found: 3, known: 2, .. }));

        let other = tempfile::tempdir().expect("a directory");
        fs::write(other.path().join("thesis.tex"), "text").expect("a file");
        assert!(matches!(
            DataDir::open(&RealDisk, other.path(), "store", 1),
            Err(Error::Foreign { .. })
        ));
    }

    #[test]
    fn only_the_owner_can_read_the_directory() {
        let dir = tempfile::tempdir().expect("a directory");
        let inner = dir.path().join("a/b");
        let _home = DataDir::open(&RealDisk, &inner, "store", 1).expect("new");
        let mode = |path: &Path| fs::metadata(path).expect("it is there").permissions().mode();
        assert_eq!(mode(&inner) & 0o777, 0o700);
        assert_eq!(mode(&inner.join(FORMAT)) & 0o777, 0o600);
        assert_eq!(mode(&inner.join(LOCK)) & 0o777, 0o600);
    }
}
