//! The directory to which a snapshot is restored: what is there already, and how items get their names.

use super::{RestoreOptions, content, metadata::MetadataWriter};
use crate::{
    Snapshot,
    format::{Item, ItemKind, names},
};
use client::Failure;
use identity::Digest;
use objects::Cid;
use rustix::{
    fs::{CWD, FileType, Mode, RenameFlags},
    io::Errno,
};
use std::{
    collections::{HashMap, HashSet},
    ffi::OsStr,
    fs::{self, DirBuilder, Metadata, Permissions},
    io,
    os::unix::{
        ffi::OsStrExt,
        fs::{DirBuilderExt, FileTypeExt, MetadataExt, PermissionsExt},
    },
    path::{Path, PathBuf},
};

/// The mode of a directory until its content is there. Nobody else can enter it, and the sticky bit
/// tells the next attempt that this one created it.
const UNFINISHED: u32 = 0o1700;

pub(super) struct Target<'a> {
    pub(super) options: &'a RestoreOptions,
    pub(super) metadata: MetadataWriter,
    snapshot: Cid,
    /// Empty without `force`.
    saved_links: SavedLinks,
}

/// A device and the number of an inode on it.
type Inode = (u64, u64);
/// For an inode of the snapshot and one of the target, how many names they have in common.
type SavedLinks = HashMap<(Inode, Inode), u64>;

/// What is at the path of an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Present {
    Nothing,
    /// The same kind with the same content.
    Same,
    Other,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Directory {
    /// This run created it, so it is empty.
    New,
    Unfinished,
    Existing,
    /// It exists, and had this mode, which did not let its owner write.
    Unlocked(u32),
}

impl<'a> Target<'a> {
    pub(super) fn new(options: &'a RestoreOptions, snapshot: &Snapshot) -> Self {
        let metadata = MetadataWriter::new(options.trusted);
        let mut target =
            Self { options, metadata, snapshot: snapshot.cid, saved_links: HashMap::new() };
        if options.force {
            target.saved_links = target.count_saved_links(&snapshot.items);
        }
        target
    }

    /// A name that cannot be examined, or lies behind a symbolic link, does not count.
    fn count_saved_links(&self, items: &[Item]) -> SavedLinks {
        let mut counts = SavedLinks::new();
        let mut directories = HashSet::from([&b""[..]]);
        for item in items.iter().filter(|item| item.is_directory() || saved_inode(item).is_some()) {
            if !directories.contains(item.parent()) {
                continue;
            }
            let Ok(present) = fs::symlink_metadata(self.path(item)) else { continue };
            if let Some(saved) = saved_inode(item) {
                *counts.entry((saved, (present.dev(), present.ino()))).or_default() += 1;
            } else if present.is_dir() {
                directories.insert(&item.path[..]);
            }
        }
        counts
    }

    /// Whether an item has hard links that the snapshot lacks. A new mode would change them too.
    fn has_other_links(&self, item: &Item, present: &Metadata) -> bool {
        let inode = (present.dev(), present.ino());
        let saved = saved_inode(item).and_then(|saved| self.saved_links.get(&(saved, inode)));
        !present.is_dir() && present.nlink() > saved.copied().unwrap_or(1)
    }

    pub(super) fn path(&self, item: &Item) -> PathBuf {
        self.options.target.join(OsStr::from_bytes(&item.path))
    }

    /// Where an item is until it is whole. Another attempt at the same snapshot finds it there.
    pub(super) fn partial_path(&self, item: &Item) -> PathBuf {
        let id =
            Digest::of("polity partial file", &[self.snapshot.digest().as_bytes(), &item.path]);
        let parent = self.options.target.join(OsStr::from_bytes(item.parent()));
        parent.join(format!(".polity-part-{:.16}", id.to_string()))
    }

    /// Creates the target itself. Only if the snapshot has its metadata does it get the unfinished
    /// mode.
    pub(super) fn make_top(&self, has_metadata: bool) -> Result<Directory, Failure> {
        let path = &self.options.target;
        let make = || match fs::metadata(path) {
            Ok(present) if present.is_dir() => enter(path, &present, has_metadata),
            Ok(_) => Err(io::ErrorKind::NotADirectory.into()),
            Err(_) => {
                fs::create_dir_all(disk::parent_dir(path))?;
                let mode = if has_metadata { UNFINISHED } else { 0o777 };
                DirBuilder::new().mode(mode).create(path).map(|()| Directory::New)
            }
        };
        make().map_err(|error| Failure::file(path, &error))
    }

    /// `first` is the item of which this one is a further name.
    pub(super) fn look(
        &self,
        snapshot: &Snapshot,
        item: &Item,
        first: Option<&Item>,
    ) -> io::Result<Present> {
        let path = self.path(item);
        let Some(present) = disk::if_present(fs::symlink_metadata(&path))? else {
            return Ok(Present::Nothing);
        };
        if self.options.force && self.has_other_links(item, &present) {
            return Ok(Present::Other);
        }
        if let Some(first) = first.filter(|_| self.options.force) {
            let first = disk::if_present(fs::symlink_metadata(self.path(first)))?;
            if first.is_none_or(|it| (it.dev(), it.ino()) != (present.dev(), present.ino())) {
                return Ok(Present::Other);
            }
        }
        let found = present.file_type();
        let is_same = match &item.kind {
            ItemKind::Directory => found.is_dir(),
            ItemKind::File(file) => {
                found.is_file()
                    && present.len() == file.size
                    && content::is_in(snapshot, file, &path)?
            }
            ItemKind::Symlink(to) => {
                found.is_symlink() && fs::read_link(&path)?.as_os_str().as_bytes() == &to[..]
            }
            ItemKind::Fifo => found.is_fifo(),
            ItemKind::CharacterDevice(number) => {
                found.is_char_device() && present.rdev() == *number
            }
            ItemKind::BlockDevice(number) => found.is_block_device() && present.rdev() == *number,
        };
        Ok(if is_same { Present::Same } else { Present::Other })
    }

    pub(super) fn make_directory(&self, item: &Item, present: Present) -> io::Result<Directory> {
        let path = self.path(item);
        match present {
            Present::Same => return enter(&path, &fs::symlink_metadata(&path)?, true),
            Present::Other => fs::remove_file(&path)?,
            Present::Nothing => {}
        }
        DirBuilder::new().mode(UNFINISHED).create(&path).map(|()| Directory::New)
    }

    /// Creates a link, a pipe or a device. `first` is the item of which this one is a further name.
    pub(super) fn make_special(&self, item: &Item, first: Option<&Item>) -> io::Result<()> {
        let partial = self.partial_path(item);
        remove_if_present(&partial)?;
        let node =
            |kind, number| Ok(rustix::fs::mknodat(CWD, &partial, kind, Mode::empty(), number)?);
        match (&item.kind, first) {
            (_, Some(first)) => fs::hard_link(self.path(first), &partial),
            (ItemKind::Symlink(to), _) => {
                std::os::unix::fs::symlink(OsStr::from_bytes(to), &partial)
            }
            (ItemKind::Fifo, _) => node(FileType::Fifo, 0),
            (ItemKind::CharacterDevice(number), _) if self.options.trusted => {
                node(FileType::CharacterDevice, *number)
            }
            (ItemKind::BlockDevice(number), _) if self.options.trusted => {
                node(FileType::BlockDevice, *number)
            }
            _ => Err(io::Error::other("a device in another owner's snapshot needs --trust")),
        }?;
        let set = if first.is_some() { Ok(()) } else { self.metadata.set_by_path(item, &partial) };
        let placed = set.and_then(|()| self.place(item, &partial));
        remove_if_present(&partial).and(placed)
    }

    /// Gives a whole item its name.
    pub(super) fn place(&self, item: &Item, partial: &Path) -> io::Result<()> {
        let path = self.path(item);
        if self.options.force {
            return match fs::rename(partial, &path) {
                Err(error) if error.kind() == io::ErrorKind::IsADirectory => {
                    fs::remove_dir(&path).and_then(|()| fs::rename(partial, &path))
                }
                renamed => renamed,
            };
        }
        match rustix::fs::renameat_with(CWD, partial, CWD, &path, RenameFlags::NOREPLACE) {
            // Network file systems lack the flag.
            Err(Errno::INVAL | Errno::NOSYS) if fs::symlink_metadata(&path).is_err() => {
                fs::rename(partial, &path)
            }
            renamed => Ok(renamed?),
        }
    }

    pub(super) fn set_metadata(&self, item: &Item) -> io::Result<()> {
        self.metadata.set_by_path(item, &self.path(item))
    }

    /// Whether the target has nothing but these items of a trusted snapshot, and so can take the saved
    /// owner and mode. A home directory or `/tmp` must keep its own.
    pub(super) fn is_only_for(&self, items: &[&Item]) -> bool {
        let is_restored = |entry: fs::DirEntry| {
            let name = entry.file_name();
            name == "lost+found"
                || items.binary_search_by(|it| names(&it.path).cmp(names(name.as_bytes()))).is_ok()
        };
        let path = &self.options.target;
        self.options.trusted
            && fs::metadata(path).is_ok_and(|it| it.mode() & Mode::SVTX.bits() == 0)
            && fs::read_dir(path).is_ok_and(|mut all| all.all(|it| it.is_ok_and(is_restored)))
    }

    /// The space that becomes free when an item replaces what is at its path.
    pub(super) fn replaced_bytes(&self, item: &Item) -> u64 {
        let present = fs::symlink_metadata(self.path(item)).ok();
        present.filter(|it| it.is_file() && it.nlink() == 1).map_or(0, |it| it.blocks() * 512)
    }

    pub(super) fn set_mode(&self, item: &Item, mode: u32) -> io::Result<()> {
        fs::set_permissions(self.path(item), Permissions::from_mode(mode))
    }
}

fn saved_inode(item: &Item) -> Option<Inode> {
    item.file()?.linked
}

/// Prepares a directory that exists for what is restored into it.
fn enter(path: &Path, present: &Metadata, may_unlock: bool) -> io::Result<Directory> {
    let mode = present.mode() & 0o7777;
    // A directory inherits the set-group-id bit.
    if mode & 0o5777 == UNFINISHED {
        return Ok(Directory::Unfinished);
    }
    let is_own = present.uid() == rustix::process::geteuid().as_raw();
    if mode & 0o700 == 0o700 || !(may_unlock && is_own) {
        return Ok(Directory::Existing);
    }
    fs::set_permissions(path, Permissions::from_mode(mode | 0o700))
        .map(|()| Directory::Unlocked(mode))
}

pub(super) fn remove_if_present(path: &Path) -> io::Result<()> {
    disk::if_present(fs::remove_file(path)).map(drop)
}
