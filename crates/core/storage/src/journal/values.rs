//! Small named values, each in a file of its own that is replaced as a whole.

use crate::Error;
use bytes::Bytes;
use disk::Disk;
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

fn is_name(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    (1..=64).contains(&name.len()) && name.chars().all(is_plain)
}

/// Panics unless the name is a plain file name.
pub(super) fn check_name(name: &str) {
    assert!(
        is_name(name),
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

    pub(super) fn read(&self, name: &str) -> Result<Option<Bytes>, Error> {
        let path = self.dir.join(name);
        let content = disk::if_present(self.disk.read(&path)).map_err(Error::io(&path))?;
        let Some(mut content) = content.map(Bytes::from) else { return Ok(None) };
        let checksum = content.split_to(content.len().min(4));
        if checksum[..] != crc32fast::hash(&content).to_le_bytes() {
            return Err(Error::Damaged { path, reason: "its checksum is wrong".into() });
        }
        Ok(Some(content))
    }

    /// The values of callers, without drafts.
    fn names(&self) -> io::Result<Vec<String>> {
        Ok(self.disk.names(&self.dir)?.into_iter().filter(|name| is_name(name)).collect())
    }

    pub(super) fn count(&self) -> io::Result<u32> {
        Ok(self.names()?.len() as u32)
    }

    pub(super) fn check(&self) -> Result<(), Error> {
        let names = self.names().map_err(Error::io(&self.dir))?;
        names.iter().try_for_each(|name| self.read(name).map(drop))
    }

    /// Stores the index of the first entry that is not purged.
    pub(super) fn write_start(&self, start: u64) -> io::Result<()> {
        self.write(START, &start.to_le_bytes())
    }

    pub(super) fn start(&self) -> Result<Option<u64>, Error> {
        let path = self.dir.join(START);
        let damaged = |reason: String| Error::Damaged { path: path.clone(), reason };
        let Some(value) = self.read(START)? else {
            return Ok(None);
        };
        let bytes = value[..].try_into().map_err(|_| damaged("it is not an index".into()))?;
        Ok(Some(u64::from_le_bytes(bytes)))
    }
}
