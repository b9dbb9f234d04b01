//! A directory of durable records, one file for each, which only the node's user can read.

use concurrency::block_in_place;
use disk::{Disk, RealDisk, if_present};
use identity::{Digest, canonical};
use serde::{Serialize, de::DeserializeOwned};
use std::{io, marker::PhantomData, path::PathBuf};

const SUFFIX: &str = ".record";
/// A file has the digest of its content under this tag, and then the content.
const FORMAT: &str = "polity dataset record 1";

/// The caller must not write one key concurrently.
pub(crate) struct Records<T> {
    dir: PathBuf,
    record: PhantomData<fn() -> T>,
}

impl<T: Serialize + DeserializeOwned> Records<T> {
    pub(crate) fn at(dir: PathBuf) -> Self {
        Self { dir, record: PhantomData }
    }

    pub(crate) fn all(&self) -> io::Result<Vec<T>> {
        let names = if_present(RealDisk.names(&self.dir))?.unwrap_or_default();
        names.iter().filter(|name| name.ends_with(SUFFIX)).map(|name| self.read(name)).collect()
    }

    pub(crate) fn get(&self, key: &[u8]) -> io::Result<Option<T>> {
        block_in_place(|| if_present(self.read(&file_name(key))))
    }

    pub(crate) fn put(&self, key: &[u8], record: &T) -> io::Result<()> {
        let content = canonical::encode(record);
        let bytes = [&Digest::of(FORMAT, &[&content]).0[..], &content].concat();
        block_in_place(|| {
            RealDisk.make_dir(&self.dir)?;
            RealDisk.replace(&self.dir, &file_name(key), &bytes)
        })
    }

    fn read(&self, name: &str) -> io::Result<T> {
        let path = self.dir.join(name);
        let bytes = RealDisk.read(&path)?;
        let intact =
            bytes.split_first_chunk().filter(|(sum, rest)| Digest::of(FORMAT, &[rest]).0 == **sum);
        intact.and_then(|(_, content)| canonical::parse(content, content.len()).ok()).ok_or_else(
            || {
                io::Error::other(format!(
                    "{} is damaged; restore it, or move it away",
                    path.display()
                ))
            },
        )
    }
}

fn file_name(key: &[u8]) -> String {
    format!("{}{SUFFIX}", Digest::plain(key))
}
