//! The bytes that a commitment covers: a file, or a directory with all its names. They never
//! change.
//!
//! Each item has a byte for its kind, which is never zero, the index of its parent, its name and
//! its content. Numbers have 8 bytes, big-endian, and name and content follow their lengths. The
//! root has the empty name. Zeros at the end hide the exact size.

use super::OnRead;
use crate::{
    content::tree::{ItemKind, Tree},
    failure::Failure,
    text,
};
use offline::content::FileStamp;
use std::{
    collections::VecDeque,
    fs::File,
    io::{self, Read},
    path::{Path, PathBuf},
};

/// All data up to this size looks alike.
const MIN_BYTES: u64 = 4_096;
/// The padded size keeps this many bits after its first, so padding adds at most 1/32.
const SIZE_BITS: u32 = 5;
/// The kind, the parent and the two lengths of an item.
const ITEM_BYTES: u64 = 25;

/// Its errors wrap a [`Failure`]. It gives zeros without end, so read only `size_bytes`.
pub(super) struct DataReader<'a> {
    /// With the padding.
    pub(super) size_bytes: u64,
    tree: Tree,
    /// The size of each item's content.
    content_bytes: Vec<u64>,
    next_item: usize,
    /// What comes before the content of `file`.
    head: VecDeque<u8>,
    file: Option<OpenFile>,
    read_bytes: u64,
    on_read: OnRead<'a>,
}

struct OpenFile {
    path: PathBuf,
    file: File,
    stamp: Option<FileStamp>,
    left_bytes: u64,
}

impl<'a> DataReader<'a> {
    pub(super) fn open(root: &Path, on_read: OnRead<'a>) -> Result<Self, Failure> {
        let tree = Tree::list(root)?;
        let (mut content_bytes, mut total) = (Vec::new(), 0_u64);
        for (at, item) in tree.items().iter().enumerate() {
            let size = match &item.kind {
                ItemKind::Directory => 0,
                ItemKind::Symlink(target) => target.len() as u64,
                ItemKind::File => {
                    let path = tree.path(at);
                    path.metadata().map_err(|error| Failure::file(&path, &error))?.len()
                }
            };
            content_bytes.push(size);
            total = total.saturating_add(size).saturating_add(ITEM_BYTES + item.name.len() as u64);
        }
        Ok(Self {
            size_bytes: padded(total),
            tree,
            content_bytes,
            next_item: 0,
            head: VecDeque::new(),
            file: None,
            read_bytes: 0,
            on_read,
        })
    }

    fn begin_item(&mut self) -> Result<(), Failure> {
        let at = self.next_item;
        let (item, size) = (&self.tree.items()[at], self.content_bytes[at]);
        let (kind, target) = match &item.kind {
            ItemKind::File => (1_u8, ""),
            ItemKind::Directory => (2, ""),
            ItemKind::Symlink(target) => (3, target.as_str()),
        };
        self.head.push_back(kind);
        self.head.extend((item.parent as u64).to_be_bytes());
        self.head.extend((item.name.len() as u64).to_be_bytes());
        self.head.extend(item.name.bytes().chain(size.to_be_bytes()).chain(target.bytes()));
        if item.kind == ItemKind::File && size > 0 {
            self.file = Some(OpenFile::open(self.tree.path(at), size)?);
        }
        self.next_item += 1;
        Ok(())
    }
}

impl Read for DataReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.take_if(|file| file.left_bytes == 0);
        if self.head.is_empty() && self.file.is_none() && self.next_item < self.tree.items().len() {
            self.begin_item().map_err(io::Error::other)?;
        }
        let length = if !self.head.is_empty() {
            self.head.read(buffer)?
        } else if let Some(file) = &mut self.file {
            file.read_part(buffer).map_err(io::Error::other)?
        } else {
            buffer.fill(0);
            buffer.len()
        };
        self.read_bytes += length as u64;
        (self.on_read)(self.read_bytes, self.size_bytes);
        Ok(length)
    }
}

impl OpenFile {
    fn open(path: PathBuf, size_bytes: u64) -> Result<Self, Failure> {
        let failed = |error: io::Error| Failure::file(&path, &error);
        let file = File::open(&path).map_err(failed)?;
        let stamp = FileStamp::of(&file).map_err(failed)?;
        if file.metadata().map_err(failed)?.len() != size_bytes {
            return Err(changed(&path));
        }
        Ok(Self { path, file, stamp, left_bytes: size_bytes })
    }

    /// Fails if the file changes: nobody could ever open a commitment to a mix of two versions.
    fn read_part(&mut self, buffer: &mut [u8]) -> Result<usize, Failure> {
        let length = self.left_bytes.min(buffer.len() as u64) as usize;
        let read = self.file.read_exact(&mut buffer[..length]);
        let failed = |error: io::Error| Failure::file(&self.path, &error);
        if FileStamp::of(&self.file).map_err(failed)? != self.stamp {
            return Err(changed(&self.path));
        }
        read.map_err(failed)?;
        self.left_bytes -= length as u64;
        Ok(length)
    }
}

fn changed(path: &Path) -> Failure {
    Failure::usage(format!("{} changed while it was read", text::path(path)))
        .next("wait until nothing writes to it, or copy it first")
}

fn padded(size_bytes: u64) -> u64 {
    let size = size_bytes.max(MIN_BYTES);
    size.checked_next_multiple_of(1 << (size.ilog2() - SIZE_BITS)).unwrap_or(size)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, os::unix::fs::symlink};

    fn quiet(_: u64, _: u64) {}

    fn item(kind: u8, parent: u64, name: &str, content: &str) -> Vec<u8> {
        let text = |text: &str| [&(text.len() as u64).to_be_bytes()[..], text.as_bytes()].concat();
        [vec![kind], parent.to_be_bytes().to_vec(), text(name), text(content)].concat()
    }

    #[test]
    fn the_bytes_of_a_directory_never_change() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("b")).unwrap();
        fs::write(dir.path().join("b/deep"), "twelve bytes").unwrap();
        fs::write(dir.path().join("c"), "").unwrap();
        symlink("b/deep", dir.path().join("a")).unwrap();
        let mut expected = [
            item(2, 0, "", ""),
            item(3, 0, "a", "b/deep"),
            item(2, 0, "b", ""),
            item(1, 0, "c", ""),
            item(1, 2, "deep", "twelve bytes"),
        ]
        .concat();
        expected.resize(4_096, 0);
        for step in [1, 7, 4_096] {
            let mut reader = DataReader::open(dir.path(), &quiet).unwrap();
            let mut found = vec![9_u8; reader.size_bytes as usize];
            found.chunks_mut(step).for_each(|part| reader.read_exact(part).unwrap());
            assert_eq!(found, expected, "{step}");
        }
    }

    #[test]
    fn a_file_that_changes_before_or_while_it_is_read_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        for read_before in [0, 26] {
            fs::write(&path, "one").unwrap();
            let mut reader = DataReader::open(&path, &quiet).unwrap();
            let mut buffer = [0; 100];
            reader.read_exact(&mut buffer[..read_before]).unwrap();
            fs::write(&path, "one, two").unwrap();
            let error = reader.read_exact(&mut buffer).unwrap_err();
            assert!(error.downcast::<Failure>().unwrap().message.contains("changed while"));
        }
    }

    #[test]
    fn padding_hides_small_sizes_and_adds_little_to_large_ones() {
        let sizes = [0, 4_096, 4_097, 1_000_000, 1 << 40, u64::MAX];
        assert_eq!(sizes.map(padded), [4_096, 4_096, 4_224, 1_015_808, 1 << 40, u64::MAX]);
    }
}
