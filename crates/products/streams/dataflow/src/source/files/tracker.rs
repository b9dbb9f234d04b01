//! Keeps the cursors in step with the file system, and says which files have something to read.

use super::{
    content::Content,
    drafts::{Drafts, may_be_draft},
    entry::Entry,
    family::{Family, Missing, Outcome},
    name::{Age, origins},
    open_files::OpenFiles,
    progress::{Cursor, FileId, ReadProgress},
    selection::Selection,
    survey::{Survey, is_unmounted},
};
use crate::{Error, local::cannot};
use disk::if_present;
use std::{
    collections::{HashMap, HashSet},
    fs, io,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

/// A file that has not changed for this long is closed, so that its disk can be unmounted.
const CLOSE_AFTER: Duration = Duration::from_secs(300);
/// A file that is deleted or missing for this long is forgotten.
pub(super) const FORGET_AFTER: Duration = Duration::from_secs(60);

pub(super) struct Tracker {
    pub(super) selection: Selection,
    pub(super) follow: bool,
    pub(super) progress: ReadProgress,
    pub(super) open: OpenFiles,
    pub(super) survey: Survey,
    pub(super) missing: HashMap<FileId, Missing>,
    /// The file at each place and selected path, or the one that is missing there.
    pub(super) at: HashMap<PathBuf, FileId>,
    /// Files that may be unfinished copies, and so are not read yet.
    pub(super) held: HashSet<FileId>,
    /// Files whose changes need no scan.
    plain: HashSet<FileId>,
    /// Logs whose rotated files the next scan searches for.
    unsettled: HashSet<PathBuf>,
    drafts: Drafts,
}

/// The reader's response to a change.
pub(super) enum Reaction {
    Nothing,
    Read(FileId),
    Scan,
}

impl Tracker {
    pub(super) fn new(selection: Selection, follow: bool, mut progress: ReadProgress) -> Self {
        let older = progress.cursors().iter().filter(|(_, cursor)| cursor.device.is_none());
        let older: Vec<_> = older.map(|(id, it)| (*id, upgrade(it.clone(), &selection))).collect();
        for (id, cursor) in older {
            progress.set(id, Some(cursor));
        }
        Self {
            selection,
            follow,
            progress,
            open: OpenFiles::new(),
            survey: Survey::default(),
            missing: HashMap::new(),
            at: HashMap::new(),
            held: HashSet::new(),
            plain: HashSet::new(),
            unsettled: HashSet::new(),
            drafts: Drafts::default(),
        }
    }

    pub(super) fn content(&self, entry: &Entry) -> io::Result<Content> {
        Ok(Content::new(self.open.get(entry)?, &entry.place))
    }

    /// Notes that inotify has named a path. Appends and new files cost no scan.
    pub(super) fn note_change(&mut self, path: &Path, now: Instant) -> Result<Reaction, Error> {
        if let Some(id) = self.at.get(path).copied() {
            self.missing.entry(id).and_modify(|missing| missing.was_read = false);
            let Some(entry) = self.survey.files.get_mut(&id) else { return Ok(Reaction::Scan) };
            let metadata = fs::metadata(path).ok();
            let there = metadata.as_ref().map(FileId::of);
            // Each rotation gives the name of a rotated file to another one.
            entry.is_read &= entry.age.is_rotated() && there.is_some_and(|there| there != id);
            if let Some(metadata) =
                metadata.filter(|_| there == Some(id) && self.plain.contains(&id))
            {
                (entry.metadata, entry.unchanged_since, entry.is_settled) = (metadata, now, false);
                return Ok(Reaction::Read(id));
            }
            self.unsettled.insert(entry.log.clone());
            return Ok(Reaction::Scan);
        }
        if let Some(log) = self.survey.known_log_of(path) {
            self.unsettled.insert(log);
            return Ok(Reaction::Scan);
        }
        if !self.selection.contains(path) {
            return Ok(if self.survey.is_log(path) { Reaction::Scan } else { Reaction::Nothing });
        }
        let Some(entry) = self.survey.examine(path, now)? else { return Ok(Reaction::Nothing) };
        let id = entry.id;
        if self.progress.get(id).is_some() || self.survey.is_log(&entry.log) || path.is_symlink() {
            return Ok(Reaction::Scan);
        }
        if may_be_draft(path, &self.selection) {
            // The next regular scan decides.
            return Ok(Reaction::Nothing);
        }
        self.at.extend([(path.into(), id), (entry.place.clone(), id)]);
        self.plain.insert(id);
        self.progress.set(id, (entry.metadata.len() > 0).then(|| entry.new_cursor()));
        self.survey.add(entry);
        Ok(Reaction::Read(id))
    }

    /// Looks at all files. Returns those to read, in order, and whether any log waits for a scan.
    pub(super) fn scan(&mut self, now: Instant) -> Result<(Vec<FileId>, bool), Error> {
        let selected = self.selection.list()?;
        if selected.is_none() && !self.follow {
            return Err(Error::Failed(format!(
                "There is no file {:?} on the node's machine. Correct the path, or follow it to wait \
                 for the file.",
                self.selection.path
            )));
        }
        let mut selected = selected.unwrap_or_default();
        if self.follow {
            self.drafts.hold_back(&mut selected, &self.selection, &self.progress, now);
        }
        self.look(selected, now)?;
        self.held.clear();
        self.plain.clear();
        let (mut queue, mut waits) = (Vec::new(), false);
        for (log, members, missing) in self.families() {
            let outcome = if_present(Family::new(self, &members, now).settle(&missing));
            // A file has moved during the scan if there is no outcome.
            let outcome = outcome.map_err(cannot("read the files of", &log))?;
            if outcome != Some(Outcome::Settled) {
                self.unsettled.insert(log);
            }
            if outcome.is_none_or(|outcome| outcome == Outcome::Undecided) {
                waits = true;
                continue;
            }
            for entry in members.iter().filter(|entry| !self.held.contains(&entry.id)) {
                let Some(cursor) = self.progress.get(entry.id).filter(|it| !it.is_copy) else {
                    continue;
                };
                if cursor.offset > 0 {
                    self.plain.insert(entry.id);
                }
                let is_done = cursor.is_finished && is_same_archive(entry, cursor);
                if !is_done && !self.survey.files[&entry.id].is_read {
                    queue.push(entry.id);
                }
            }
        }
        self.close_quiet_files(now);
        Ok((queue, waits || !self.held.is_empty()))
    }

    /// Takes a new survey, and notes which cursors have lost their files.
    fn look(&mut self, selected: Vec<PathBuf>, now: Instant) -> Result<(), Error> {
        let mut survey = Survey::take(selected, self.progress.cursors(), &self.open, now)?;
        let mut logs = std::mem::take(&mut self.unsettled);
        for entry in survey.files.values_mut() {
            let before = self.survey.files.get(&entry.id).filter(|it| it.place == entry.place);
            let is_unchanged = before.is_some_and(|before| entry.is_unchanged(before));
            let is_copy = self.progress.get(entry.id).is_some_and(|cursor| cursor.is_copy);
            let is_intact = is_unchanged && before.is_some_and(|it| it.is_read || is_copy);
            let is_new = before.is_none();
            let is_begun = is_intact || self.verify(entry)?;
            if self.follow && !is_begun && entry.age == Age::Current && !entry.is_compressed() {
                let whole =
                    self.content(entry).and_then(|mut it| it.fingerprint(entry.metadata.len()));
                // The reader will hit any error again, after the lines of the files before this
                // one.
                entry.fingerprint = whole.ok().map(Option::unwrap_or_default);
            }
            if self.follow && (is_new || !is_unchanged && !is_begun) {
                logs.insert(entry.log.clone());
            }
        }
        let cursors = self.progress.cursors();
        let absent =
            cursors.iter().filter(|(id, it)| !it.is_gone && !survey.files.contains_key(id));
        logs.extend(absent.map(|(_, cursor)| cursor.log().into()));
        if !logs.is_empty() {
            for id in survey.search(&logs, cursors, now) {
                self.verify(&survey.files[&id])?;
            }
        }
        let cursors = self.progress.cursors();
        self.at.clear();
        self.missing.retain(|id, _| cursors.contains_key(id) && !survey.files.contains_key(id));
        for (id, cursor) in cursors.iter().filter(|(id, _)| !survey.files.contains_key(id)) {
            let was_read = self.survey.files.get(id).is_some_and(|entry| entry.is_read);
            self.missing.entry(*id).or_insert(Missing { since: now, was_read });
            self.at.insert(cursor.place().into(), *id);
        }
        for entry in survey.files.values_mut() {
            if let Some(before) = self.survey.files.get(&entry.id)
                && entry.is_unchanged(before)
                && entry.is_detached == before.is_detached
                && entry.place == before.place
            {
                entry.unchanged_since = before.unchanged_since;
                entry.is_read = before.is_read && entry.is_complete() == before.is_complete();
            }
            if !entry.is_detached {
                let paths = entry.selected_as.iter().chain([&entry.place]);
                self.at.extend(paths.map(|path| (path.clone(), entry.id)));
            }
            if let Some(cursor) = self.progress.get(entry.id) {
                let cursor = entry.locate(Cursor { is_gone: false, ..cursor.clone() });
                self.progress.set(entry.id, Some(cursor));
            }
        }
        self.survey = survey;
        Ok(())
    }

    /// Whether a file has bytes that the source has read. A truncated file loses its cursor.
    fn verify(&mut self, entry: &Entry) -> Result<bool, Error> {
        let cursor = self.progress.get(entry.id).filter(|cursor| cursor.offset > 0);
        let Some(cursor) = cursor else { return Ok(false) };
        if is_same_archive(entry, cursor) {
            return Ok(true);
        }
        let matches = if_present(self.content(entry).and_then(|mut it| it.matches(cursor)));
        let is_truncated = matches.map_err(cannot("read", &entry.place))? == Some(false);
        if is_truncated {
            self.progress.detach(entry.id);
        }
        Ok(!is_truncated)
    }

    /// Each log with its files, oldest first, and its missing files. Begun logs come first, and the
    /// others in the order of their names.
    fn families(&self) -> Vec<(PathBuf, Vec<Entry>, Vec<FileId>)> {
        let mut logs: HashMap<&Path, (Vec<Entry>, Vec<FileId>)> = HashMap::new();
        for entry in self.survey.files.values() {
            logs.entry(&entry.log).or_default().0.push(entry.clone());
        }
        for id in self.missing.keys() {
            logs.entry(self.progress.cursors()[id].log()).or_default().1.push(*id);
        }
        let mut families = Vec::new();
        for (log, (mut members, missing)) in logs {
            members.sort_by_cached_key(|it| {
                (it.age.clone(), !it.is_compressed(), it.modified_ns(), it.id.born_ns())
            });
            families.push((log.to_path_buf(), members, missing));
        }
        families.sort_by_cached_key(|(_, members, missing)| {
            let is_begun = |it: &Entry| self.progress.get(it.id).is_some_and(|it| it.offset > 0);
            let name = members.iter().rev().find_map(|entry| entry.selected_as.clone());
            (missing.is_empty() && !members.iter().any(is_begun), name.map(PathBuf::into_os_string))
        });
        families
    }

    fn close_quiet_files(&mut self, now: Instant) {
        let mut active = HashSet::new();
        for entry in self.survey.files.values() {
            let Some(cursor) = self.progress.get(entry.id) else { continue };
            let limit = if entry.is_deleted() { FORGET_AFTER } else { CLOSE_AFTER };
            let has_left = entry.selected_as.is_none()
                && entry.age == Age::Unknown
                && entry.place.parent() != entry.log.parent()
                && self.selection.exists();
            if !(entry.is_read || cursor.is_copy) || now - entry.unchanged_since < limit {
                active.insert(entry.id);
            } else if entry.is_deleted() || has_left && !is_unmounted(cursor) {
                self.progress.set(entry.id, None);
                self.plain.remove(&entry.id);
            }
        }
        self.open.retain(|id| active.contains(id));
    }
}

/// Whether a compressed file is as its cursor saw it. A look inside would decompress all of it.
fn is_same_archive(entry: &Entry, cursor: &Cursor) -> bool {
    entry.is_compressed() && entry.modified_ns() == cursor.modified_ns
}

/// Completes a cursor of version 0.2, which has only the path at which its file was last read.
fn upgrade(mut cursor: Cursor, selection: &Selection) -> Cursor {
    let path = PathBuf::from(&cursor.path);
    let beside = || Some(fs::canonicalize(path.parent()?).ok()?.join(path.file_name()?));
    let place = fs::canonicalize(&path).ok().or_else(beside).unwrap_or_else(|| path.clone());
    cursor.is_finished = !selection.contains(&path);
    let mut logs = origins(&place).into_iter().map(|(name, _)| place.with_file_name(name));
    let log = logs.find(|log| cursor.is_finished || log.exists());
    cursor.set_places(&place, log.as_ref().unwrap_or(&place));
    cursor
}
