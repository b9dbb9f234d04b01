//! Finds files: those that the source selects, those that it has begun, and their rotated relatives.

use super::{
    entry::Entry,
    name::{Age, origins},
    open_files::OpenFiles,
    progress::{Cursor, FileId},
    resolved_path::ResolvedPath,
};
use crate::{Error, local::cannot};
use disk::if_present;
use std::{
    collections::{BTreeSet, HashMap, HashSet},
    fs::{self, DirEntry},
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::Instant,
};

/// Entries of subdirectories that one search looks at, for each directory with a log.
const NEARBY_ENTRIES: usize = 100_000;

/// The files that one scan has found.
#[derive(Default)]
pub(super) struct Survey {
    pub(super) files: HashMap<FileId, Entry>,
    /// Each log, by its own place and by its name in each directory that has rotated files of it.
    logs: HashMap<PathBuf, PathBuf>,
    /// Directories without their symbolic links; `None` if the links need a check for each file.
    resolved: HashMap<PathBuf, Option<PathBuf>>,
}

impl Survey {
    /// Finds the selected files, and the files of cursors that are open or in their place.
    pub(super) fn take(
        selected: Vec<PathBuf>,
        cursors: &HashMap<FileId, Cursor>,
        open: &OpenFiles,
        now: Instant,
    ) -> Result<Self, Error> {
        let mut survey = Self::default();
        for path in selected {
            if let Some(entry) = survey.examine(&path, now)? {
                survey.add(entry);
            }
        }
        for (id, cursor) in cursors {
            if !survey.files.contains_key(id) {
                let there = fs::metadata(cursor.place()).ok().filter(|it| FileId::of(it) == *id);
                let entry = there.map(|metadata| Entry::new(cursor.place().into(), metadata, now));
                let entry = entry.or_else(|| open.find(*id, cursor.place(), now));
                survey.files.extend(entry.map(|entry| (*id, entry)));
            }
            let log = cursor.log();
            let place = survey.files.get(id).map_or(cursor.place(), |entry| &entry.place);
            let alias = place.with_file_name(log.file_name().unwrap_or_default());
            survey.logs.entry(alias).or_insert_with(|| log.into());
            survey.logs.insert(log.into(), log.into());
        }
        let mut files = std::mem::take(&mut survey.files);
        for entry in files.values_mut() {
            let known = cursors.get(&entry.id).map(Cursor::log).filter(|log| {
                entry.selected_as.is_none() || Age::of(&entry.place, log).is_rotated()
            });
            if let Some(log) = known.map(PathBuf::from).or_else(|| survey.log_of(&entry.place)) {
                entry.join(log);
            }
        }
        Ok(Self { files, ..survey })
    }

    /// The regular file that a selected path leads to.
    pub(super) fn examine(&mut self, path: &Path, now: Instant) -> Result<Option<Entry>, Error> {
        let entry = if_present(self.resolve(path, now)).map_err(cannot("read", path))?;
        let entry = entry.filter(|entry| entry.metadata.is_file());
        Ok(entry.map(|entry| Entry { selected_as: Some(path.into()), ..entry }))
    }

    pub(super) fn add(&mut self, entry: Entry) {
        self.logs.insert(entry.log.clone(), entry.log.clone());
        self.files.entry(entry.id).or_insert(entry);
    }

    pub(super) fn is_log(&self, place: &Path) -> bool {
        self.logs.contains_key(place)
    }

    /// The known log of which `place` has a rotated name, in its directory or the one above.
    pub(super) fn known_log_of(&self, place: &Path) -> Option<PathBuf> {
        origins(place).into_iter().find_map(|(name, _)| {
            let beside = place.with_file_name(&name);
            let above = || self.logs.get(&place.parent()?.parent()?.join(&name));
            let log = self.logs.get(&beside).or_else(above)?;
            (*log == beside || !beside.exists()).then(|| log.clone())
        })
    }

    /// Also knows that `app.log.1` is rotated while there is no `app.log`, unlike `part.1`.
    fn log_of(&self, place: &Path) -> Option<PathBuf> {
        let (name, age) = origins(place).into_iter().next()?;
        let is_rotated = matches!(age, Age::Numbered(_))
            && name.ends_with("log")
            && place.file_name()?.to_string_lossy().starts_with(&name);
        let known = self.known_log_of(place);
        match known.as_ref().is_some_and(|log| Age::of(place, log).is_rotated()) {
            false if is_rotated => Some(place.with_file_name(name)),
            _ => known,
        }
    }

    /// Adds the renamed and rotated files of `logs`, from their directories and those right below.
    /// The search skips entries that it may not read: a begun file that stays missing is reported.
    pub(super) fn search(
        &mut self,
        logs: &HashSet<PathBuf>,
        cursors: &HashMap<FileId, Cursor>,
        now: Instant,
    ) -> Vec<FileId> {
        let mut added = Vec::new();
        let aliases = self.logs.iter().filter(|(_, log)| logs.contains(*log));
        let directories: BTreeSet<PathBuf> =
            aliases.filter_map(|(alias, _)| alias.parent().map(PathBuf::from)).collect();
        let lacks_files =
            cursors.iter().any(|(id, it)| !it.is_gone && !self.files.contains_key(id));
        let owners: HashSet<u32> = self.files.values().map(|file| file.metadata.uid()).collect();
        let list = |directory: &Path| fs::read_dir(directory).into_iter().flatten().flatten();
        for directory in &directories {
            let (below, beside): (Vec<_>, Vec<_>) =
                list(directory).partition(|item| item.file_type().is_ok_and(|it| it.is_dir()));
            let below = below.iter().map(DirEntry::path).filter(|it| !directories.contains(it));
            let below = below.flat_map(|directory| list(&directory)).take(NEARBY_ENTRIES);
            for item in beside.into_iter().chain(below) {
                let place = item.path();
                let by_name = self.known_log_of(&place).filter(|log| logs.contains(log));
                if (by_name.is_some() || lacks_files)
                    && let Some(metadata) = item.metadata().ok().filter(|it| it.is_file())
                {
                    // In a shared directory, another user must not add lines by choosing a name.
                    let is_trusted = metadata.uid() == 0
                        || owners.contains(&metadata.uid())
                        || by_name.as_ref().is_some_and(|log| is_as_protected(&place, log));
                    let mut entry = Entry::new(place, metadata, now);
                    let by_inode = cursors.get(&entry.id).map(|cursor| cursor.log().into());
                    if let Some(log) = by_inode.or(by_name.filter(|_| is_trusted))
                        && !self.files.contains_key(&entry.id)
                    {
                        entry.join(log);
                        added.push(entry.id);
                        self.files.insert(entry.id, entry);
                    }
                }
            }
        }
        added
    }

    fn resolve(&mut self, path: &Path, now: Instant) -> io::Result<Entry> {
        let metadata = fs::symlink_metadata(path)?;
        let parts = path.parent().zip(path.file_name()).filter(|_| !metadata.is_symlink());
        if let Some((directory, name)) = parts {
            if !self.resolved.contains_key(directory) {
                let target = ResolvedPath::of(directory)?;
                let place = target.check_links().is_ok().then_some(target.place);
                self.resolved.insert(directory.into(), place);
            }
            if let Some(place) = &self.resolved[directory] {
                return Ok(Entry::new(place.join(name), metadata, now));
            }
        }
        let target = ResolvedPath::of(path)?;
        if target.metadata.is_file() {
            target.check_links()?;
        }
        Ok(Entry::new(target.place, target.metadata, now))
    }
}

/// Whether only those who control the directory of `log` can create a file at `place`.
fn is_as_protected(place: &Path, log: &Path) -> bool {
    let directory = |path: &Path| fs::metadata(path.parent()?).ok();
    directory(place).zip(directory(log)).is_some_and(|(place, log)| {
        let writing_group = |it: &fs::Metadata| (it.mode() & 0o020 != 0).then_some(it.gid());
        (place.mode() | log.mode()) & 0o002 == 0
            && [0, log.uid()].contains(&place.uid())
            && [None, writing_group(&log)].contains(&writing_group(&place))
    })
}

/// The inode of the directory of a file, if that directory exists.
pub(super) fn directory_of(file: &Path) -> Option<u64> {
    Some(fs::metadata(file.parent()?).ok()?.ino())
}

/// Whether the file system of a missing file may be unmounted: the nearest directory that is left of
/// its path is empty or on another device, or its own directory is another one.
pub(super) fn is_unmounted(cursor: &Cursor) -> bool {
    let mut directories = cursor.log().ancestors().skip(1);
    directories.find_map(|path| Some((path, fs::metadata(path).ok()?))).is_none_or(|(path, it)| {
        cursor.device.is_some_and(|device| device != it.dev())
            || cursor.directory.zip(directory_of(cursor.log())).is_some_and(|(old, new)| old != new)
            || fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_none())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_subdirectory_with_more_writers_is_not_trusted() {
        let logs = tempfile::TempDir::new().unwrap();
        let (log, below) = (logs.path().join("app.log"), logs.path().join("old"));
        fs::create_dir(&below).unwrap();
        fs::set_permissions(logs.path(), fs::Permissions::from_mode(0o755)).unwrap();
        for (mode, expected) in [(0o755, true), (0o775, false), (0o1757, false)] {
            fs::set_permissions(&below, fs::Permissions::from_mode(mode)).unwrap();
            assert_eq!(is_as_protected(&below.join("app.log.1"), &log), expected, "{mode:o}");
        }
    }
}
