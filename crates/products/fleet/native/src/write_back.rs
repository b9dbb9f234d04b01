//! Writes the changes of a sandboxed program to the disk: checks all, writes drafts, renames them.

use crate::{
    Error,
    acl::Acl,
    error::{cause, shown},
    location::{descend, open_in},
    snapshot::{COPIED_ENTRIES, Originals, Root},
    tree_copy::{CopiedEntry, Stamp, names_in},
};
use protocol::{
    fleet::is_within,
    port::{HostChange, HostContent},
};
use rustix::fs::{
    Access, AtFlags, FileType, Mode, OFlags, accessat, fchmod, fstat, fsync, mkdirat, openat,
    renameat, symlinkat, unlinkat,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsStr,
    fs::File,
    io::{self, Write},
    os::{fd::OwnedFd, unix::fs::fchown},
    time::{Duration, UNIX_EPOCH},
};

const DRAFT_PREFIX: &str = ".polity-draft-";

/// The changes of one program. Dropping it removes the drafts that are left.
struct WriteBack<'a> {
    originals: &'a Originals,
    changes: &'a BTreeMap<String, HostChange>,
    /// By the path that each draft will get.
    drafts: BTreeMap<&'a str, Draft<'a>>,
    /// Of the directories that are renamed, by their new paths.
    directory_models: BTreeMap<&'a str, Model<'a>>,
}

/// The entry whose owner and rights a new one gets.
struct Model<'a> {
    entry: &'a CopiedEntry,
    acl: Acl,
}

struct Draft<'a> {
    /// The draft lies in the directory of this path.
    beside: &'a str,
    name: String,
}

/// Why one change cannot be written.
enum Obstacle {
    ChangedMeanwhile,
    Hidden,
    Link,
    Io(io::Error),
}

impl<E: Into<io::Error>> From<E> for Obstacle {
    fn from(error: E) -> Self {
        Self::Io(error.into())
    }
}

pub(crate) fn write_back(
    originals: &Originals,
    mut changes: BTreeMap<String, HostChange>,
) -> Result<(), Error> {
    changes.retain(|path, change| differs(path, originals.entries.get(path), change));
    let mut write = WriteBack {
        originals,
        changes: &changes,
        drafts: BTreeMap::new(),
        directory_models: BTreeMap::new(),
    };
    write.check_all()?;
    for (path, change) in &changes {
        write.write_draft(path, change).map_err(|error| nothing_written(path, error.into()))?;
    }
    // Drafts can take seconds, in which another program may have written.
    write.check_all()?;
    write.commit().map_err(|(path, error)| {
        let (path, cause) = (shown(path), cause(&error));
        Error::Failed(format!(
            "cannot change {path}: {cause}; some other changes may be written, so check the device"
        ))
    })
}

fn differs(path: &str, original: Option<&CopiedEntry>, change: &HostChange) -> bool {
    match (original, change) {
        (None, change) => *change != HostChange::Removed,
        (Some(_), HostChange::Removed) => true,
        (Some(original), HostChange::Written { content, origin }) => {
            let is_moved_here = origin.as_ref().is_some_and(|origin| origin != path);
            original.content != *content || (is_moved_here && *content != HostContent::Directory)
        }
    }
}

fn nothing_written(path: &str, obstacle: Obstacle) -> Error {
    let path = shown(path);
    let reason = match obstacle {
        Obstacle::ChangedMeanwhile => format!("another program changed {path}; run it again"),
        Obstacle::Hidden => {
            format!("{path} is or holds a file that the program did not see; check the device")
        }
        Obstacle::Link => {
            format!(
                "the link {path} could lead out of the writable path; link below it, without .."
            )
        }
        Obstacle::Io(error) => format!("cannot change {path}: {}; check the device", cause(&error)),
    };
    Error::Failed(format!("the program ran, but no file changed: {reason}"))
}

impl<'a> WriteBack<'a> {
    fn check_all(&self) -> Result<(), Error> {
        self.changes.iter().try_for_each(|(path, change)| {
            self.check(path, change).map_err(|obstacle| nothing_written(path, obstacle))
        })
    }

    fn check(&self, path: &str, change: &HostChange) -> Result<(), Obstacle> {
        let root = self.root_of(path)?;
        if let HostChange::Written { content: HostContent::Symlink(target), .. } = change {
            let leads_up = target.starts_with('/') || target.split('/').any(|name| name == "..");
            if leads_up || path == root.path {
                return Err(Obstacle::Link);
            }
        }
        if path != root.path && !self.was_directory(parent_of(path)) {
            return Ok(());
        }
        let (directory, name) = self.open_parent(path).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => Obstacle::ChangedMeanwhile,
            _ => error.into(),
        })?;
        accessat(&directory, ".", Access::WRITE_OK, AtFlags::empty())?;
        let current = match Stamp::at(&directory, name) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            stamp => Some(stamp?),
        };
        match (self.originals.entries.get(path).map(|entry| entry.stamp), current) {
            (None, None) => Ok(()),
            (None, Some(_)) => Err(Obstacle::Hidden),
            (Some(old), Some(new)) if old.kind() == FileType::Directory && old.id == new.id => {
                let opened = open_in(&directory, name, OFlags::RDONLY | OFlags::DIRECTORY)?;
                let is_removed = |name: &str| self.changes.contains_key(&format!("{path}/{name}"));
                let names = names_in(&opened, COPIED_ENTRIES + 1)?;
                let becomes_empty = names.iter().all(|name| name.to_str().is_some_and(is_removed));
                if becomes_empty { Ok(()) } else { Err(Obstacle::Hidden) }
            }
            (old, new) if old == new => Ok(()),
            _ => Err(Obstacle::ChangedMeanwhile),
        }
    }

    /// Writes a file or link into the nearest directory that exists, and so onto its file system.
    fn write_draft(&mut self, path: &'a str, change: &HostChange) -> io::Result<()> {
        let HostChange::Written { content, origin } = change else { return Ok(()) };
        let root = self.root_of(path)?;
        let mut beside = path;
        while beside != root.path && !self.was_directory(parent_of(beside)) {
            beside = parent_of(beside);
        }
        let (directory, _) = self.open_parent(beside)?;
        let random = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
        let name = format!("{DRAFT_PREFIX}{random:016x}");
        match content {
            HostContent::Directory => {
                let model = self.model(path, origin.as_deref(), FileType::Directory)?;
                self.directory_models.extend(model.map(|model| (path, model)));
                Ok(())
            }
            HostContent::Symlink(target) => {
                symlinkat(target, &directory, &name)?;
                self.drafts.insert(path, Draft { beside, name });
                Ok(())
            }
            HostContent::File(bytes) => {
                let model = self.model(path, origin.as_deref(), FileType::RegularFile)?;
                let mode = Mode::from_raw_mode(if model.is_some() { 0o600 } else { 0o666 });
                let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
                let mut file = File::from(openat(&directory, &name, flags, mode)?);
                self.drafts.insert(path, Draft { beside, name });
                file.write_all(bytes)?;
                if let Some(model) = model {
                    copy_metadata(&file, &model, model.entry.content == *content)?;
                }
                file.sync_all()
            }
        }
    }

    /// Removals come last where they can, so that a crash loses no file that was renamed.
    fn commit(&mut self) -> Result<(), (&'a str, io::Error)> {
        let all = || self.changes.keys().map(String::as_str);
        let (early, late): (Vec<_>, Vec<_>) =
            all().rev().filter(|path| self.needs_removal(path)).partition(|path| self.blocks(path));
        let changes = self.changes;
        for path in early {
            self.remove(path).map_err(|error| (path, error))?;
        }
        for (path, change) in changes {
            self.put(path, change).map_err(|error| (path.as_str(), error))?;
        }
        self.sync_directories(|change| *change != HostChange::Removed)?;
        for path in late {
            self.remove(path).map_err(|error| (path, error))?;
        }
        self.sync_directories(|change| *change == HostChange::Removed)
    }

    /// A rename replaces files and links, but nothing replaces a directory or is replaced by one.
    fn needs_removal(&self, path: &str) -> bool {
        match &self.changes[path] {
            HostChange::Removed => true,
            HostChange::Written { content: HostContent::Directory, .. } => {
                self.originals.entries.contains_key(path)
            }
            HostChange::Written { .. } => self.was_directory(path),
        }
    }

    /// Whether a path that needs removal is, or lies in, one that something else takes.
    fn blocks(&self, mut path: &str) -> bool {
        while self.changes.get(path) == Some(&HostChange::Removed) {
            path = parent_of(path);
        }
        self.changes.contains_key(path)
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        let (directory, name) = self.open_parent(path)?;
        let flags = if self.was_directory(path) { AtFlags::REMOVEDIR } else { AtFlags::empty() };
        Ok(unlinkat(directory, name, flags)?)
    }

    fn put(&mut self, path: &str, change: &HostChange) -> io::Result<()> {
        let HostChange::Written { .. } = change else { return Ok(()) };
        let (directory, name) = self.open_parent(path)?;
        if let Some(draft) = self.drafts.get(path) {
            renameat(self.open_parent(draft.beside)?.0, &draft.name, directory, name)?;
            self.drafts.remove(path);
            return Ok(());
        }
        let model = self.directory_models.get(path);
        let mode = Mode::from_raw_mode(if model.is_some() { 0o700 } else { 0o777 });
        mkdirat(&directory, name, mode)?;
        let Some(model) = model else { return Ok(()) };
        let made = open_in(&directory, name, OFlags::RDONLY | OFlags::DIRECTORY)?;
        copy_metadata(&made.into(), model, true)
    }

    /// Flushes the remaining directories that contain the selected changes.
    fn sync_directories(
        &self,
        selects: impl Fn(&HostChange) -> bool,
    ) -> Result<(), (&'a str, io::Error)> {
        let mut synced = BTreeSet::new();
        for (path, _) in self.changes.iter().filter(|(_, change)| selects(change)) {
            let parent = parent_of(path);
            let is_gone = self.was_directory(parent) && self.changes.contains_key(parent);
            let is_root = self.originals.roots.iter().any(|root| root.path == *path);
            if !is_gone && (is_root || synced.insert(parent)) {
                let sync = || -> io::Result<()> {
                    let directory = self.open_parent(path)?.0;
                    Ok(fsync(open_in(directory, ".".as_ref(), OFlags::RDONLY)?)?)
                };
                sync().map_err(|error| (path.as_str(), error))?;
            }
        }
        Ok(())
    }

    /// The entry that was renamed to a path, or else the one that it replaces.
    fn model(
        &self,
        path: &str,
        origin: Option<&str>,
        kind: FileType,
    ) -> io::Result<Option<Model<'a>>> {
        let entries = &self.originals.entries;
        let mut candidates =
            origin.into_iter().chain([path]).filter_map(|path| entries.get_key_value(path));
        let Some((path, entry)) = candidates.find(|(_, entry)| entry.stamp.kind() == kind) else {
            return Ok(None);
        };
        let (directory, name) = self.open_parent(path)?;
        let acl = Acl::of(open_in(directory, name, OFlags::RDONLY | OFlags::NONBLOCK)?)?;
        Ok(Some(Model { entry, acl }))
    }

    fn was_directory(&self, path: &str) -> bool {
        let entry = self.originals.entries.get(path);
        entry.is_some_and(|entry| entry.content == HostContent::Directory)
    }

    /// Fails for a path that is not writable, whatever the runtime has reported.
    fn root_of(&self, path: &str) -> io::Result<&'a Root> {
        let is_plain = path.split('/').skip(1).all(|name| !matches!(name, "" | "." | ".."));
        let root = self.originals.roots.iter().find(|root| is_within(path, &root.path));
        root.filter(|_| is_plain).ok_or(io::ErrorKind::PermissionDenied.into())
    }

    /// The directory that contains a path, reached without any link, and the name in it.
    fn open_parent<'p>(&self, path: &'p str) -> io::Result<(OwnedFd, &'p OsStr)>
    where
        'a: 'p,
    {
        let Root { path: top, location, .. } = self.root_of(path)?;
        let mut names =
            path[top.len()..].split('/').filter(|name| !name.is_empty()).map(OsStr::new);
        let Some(name) = names.next_back() else {
            return Ok((location.parent.try_clone()?, &location.name));
        };
        Ok((descend(&location.parent, [&*location.name].into_iter().chain(names))?, name))
    }
}

impl Drop for WriteBack<'_> {
    fn drop(&mut self) {
        for Draft { beside, name } in self.drafts.values() {
            let remove = |(directory, _)| Ok(unlinkat(directory, name, AtFlags::empty())?);
            if let Err(error) = self.open_parent(beside).and_then(remove) {
                tracing::warn!(beside, name, %error, "a draft is left; remove it");
            }
        }
    }
}

fn parent_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

/// Only unchanged content keeps its time, and the right to run as its owner or group.
fn copy_metadata(file: &File, model: &Model<'_>, is_unchanged: bool) -> io::Result<()> {
    let Stamp { owner: (user, group), mode, modified_ns, .. } = model.entry.stamp;
    if Stamp::of(&fstat(file)?).owner != (user, group) {
        fchown(file, Some(user), Some(group))?;
    }
    model.acl.put_on(file)?;
    let mut mode = Mode::from_raw_mode(mode);
    if is_unchanged {
        file.set_modified(UNIX_EPOCH + Duration::from_nanos(modified_ns))?;
    } else {
        mode.remove(Mode::SUID | Mode::SGID);
    }
    Ok(fchmod(file, mode)?)
}
