//! Small named values, each in a file of its own that is replaced as a whole.

use crate::Error;
use bytes::Bytes;
use disk::Disk;
use protocol::port::LogError;
use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

/// The value in which the journal stores the index of the first entry that is not purged. Callers
/// cannot use this name.
const START: &str = "_start";

#[derive(Debug)]
pub(super) struct Values {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
}

/// Panics unless the name is a plain file name.
pub(super) fn check_name(name: &str) {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    assert!(
        (1..=64).contains(&name.len()) && name.chars().all(is_plain),
        "{name:?} is not a valid name for a value: use lower-case letters, digits and -"
    );
}

impl Values {
    pub(super) fn open(disk: Arc<dyn Disk>, dir: &Path) -> Result<Self, Error> {
        let io = Error::io(dir);
        disk.make_dir(dir).map_err(&io)?;
        // A killed process may have renamed a value without a sync. The reader relies on the value,
        // and does not write it again: a vote, for example. So it must be durable now.
        disk.sync_dir(dir).map_err(&io)?;
        Ok(Self { disk, dir: dir.to_path_buf() })
    }

    /// Replaces a value. It is durable afterwards.
    pub(super) fn write(&self, name: &str, value: &[u8]) -> io::Result<()> {
        let content = [&crc32fast::hash(value).to_le_bytes(), value].concat();
        self.disk.replace(&self.dir, name, &content)
    }

    pub(super) fn read(&self, name: &str) -> Result<Option<Bytes>, LogError> {
        let path = self.dir.join(name);
        let failed = |reason: String| LogError::Failed(format!("{}: {reason}", path.display()));
        let mut content = match self.disk.read(&path) {
            Ok(content) => Bytes::from(content),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(failed(error.to_string())),
        };
        if content.len() < 4 {
            return Err(failed("it is damaged".into()));
        }
        let checksum = content.split_to(4);
        if checksum[..] != crc32fast::hash(&content).to_le_bytes() {
            return Err(failed("it is damaged".into()));
        }
        Ok(Some(content))
    }

    /// Stores the index of the first entry that is not purged.
    pub(super) fn write_start(&self, start: u64) -> io::Result<()> {
        self.write(START, &start.to_le_bytes())
    }

    pub(super) fn start(&self) -> Result<Option<u64>, Error> {
        let path = self.dir.join(START);
        let damaged = |reason: String| Error::Damaged { path: path.clone(), reason };
        let Some(value) = self.read(START).map_err(|e| damaged(e.to_string()))? else {
            return Ok(None);
        };
        let bytes = value[..].try_into().map_err(|_| damaged("it is not an index".into()))?;
        Ok(Some(u64::from_le_bytes(bytes)))
    }
}
