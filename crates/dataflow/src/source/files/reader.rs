//! Finds the files that have something new, and reads them one after the other. Every call blocks.

use super::{
    progress::{Cursor, FileId, Progress},
    selection::{Selection, entries_of},
    watcher::Watcher,
};
use crate::{
    Chunk, Error,
    decode::Output,
    local::{cannot, fingerprint, read_at},
};
use disk::if_present;
use protocol::flow::Format;
use std::{
    collections::{BTreeSet, HashMap, HashSet, VecDeque},
    fs::{self, File, Metadata},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

/// The least time from one scan of all files to the next.
const POLL: Duration = Duration::from_secs(1);
/// The pause after a scan is at least so many times as long as the scan.
const POLL_FACTOR: u32 = 50;
/// A file that is missing for so long is forgotten. One scan can miss a file that is being renamed.
const FORGET_AFTER: Duration = Duration::from_secs(60);
/// A rotated file that has not changed for so long is complete.
const SETTLED_AFTER: Duration = Duration::from_secs(5);
/// Bounds for one read. A longer line takes several, each twice as long as the one before.
const READ_BYTES: (usize, usize) = (4 << 10, 4 << 20);
/// Reads of one call.
const READS: usize = 1_000;

pub(super) enum Reading {
    Chunk(Chunk),
    /// Read again after the pause, or after a change.
    Nothing {
        pause: Duration,
    },
}

pub(super) struct Reader {
    selection: Selection,
    follow: bool,
    format: Format,
    progress: Progress,
    watcher: Option<Watcher>,
    /// What each path was when it was last put into the queue.
    seen: HashMap<PathBuf, Stamp>,
    queue: VecDeque<(FileId, PathBuf)>,
    queued: HashSet<FileId>,
    /// The file that was read last. It stays open, so that its end is not lost if it is deleted.
    current: Option<OpenFile>,
    missing_since: HashMap<FileId, Instant>,
    next_scan: Instant,
    /// Whether the queue may lack a file, so that a scan comes before the next one is opened.
    stale: bool,
}

#[derive(Clone, Copy, PartialEq)]
struct Stamp {
    id: FileId,
    length: u64,
    modified: (i64, i64),
    settled: bool,
}

struct OpenFile {
    id: FileId,
    path: PathBuf,
    file: File,
    /// The file has its turn until this offset, so that a busy file does not starve the others.
    until: Option<u64>,
}

impl Reader {
    pub(super) fn open(
        selection: Selection,
        follow: bool,
        format: Format,
        progress: Progress,
        watcher: Option<Watcher>,
    ) -> Result<Self, Error> {
        let mut reader = Self {
            selection,
            follow,
            format,
            progress,
            watcher,
            seen: HashMap::new(),
            queue: VecDeque::new(),
            queued: HashSet::new(),
            current: None,
            missing_since: HashMap::new(),
            next_scan: Instant::now(),
            stale: false,
        };
        reader.scan()?;
        Ok(reader)
    }

    pub(super) fn read(&mut self, most_bytes: usize) -> Result<Reading, Error> {
        if self.follow {
            self.note_changes()?;
        }
        let (mut output, mut origin) = (Output::new(most_bytes), None);
        let mut is_idle = false;
        for _ in 0..READS {
            match output.all_or_nothing(|output| self.read_once(output, &mut origin)) {
                Ok(has_read) => is_idle = !has_read,
                Err(error) if output.is_empty() => return Err(error),
                // The lines before the error go first. The next call meets the error again.
                Err(_) => break,
            }
            if is_idle || output.is_full() {
                break;
            }
        }
        let ended = is_idle && !self.follow;
        if output.is_empty() && !ended {
            let until_scan = self.next_scan.saturating_duration_since(Instant::now());
            return Ok(Reading::Nothing {
                pause: if is_idle { until_scan } else { Duration::ZERO },
            });
        }
        let origin = origin.unwrap_or_else(|| self.selection.path.display().to_string());
        let position = self.progress.position()?;
        Ok(Reading::Chunk(Chunk { content: output.content, position, origin, ended }))
    }

    pub(super) fn accepted(&mut self) -> Result<(), Error> {
        self.progress.accepted()
    }

    /// Reads a piece of the file whose turn it is. Returns false if no file has anything new.
    fn read_once(
        &mut self,
        output: &mut Output,
        origin: &mut Option<String>,
    ) -> Result<bool, Error> {
        let Some(OpenFile { id, path, file, until: Some(until) }) = &self.current else {
            return self.open_next();
        };
        let failed = cannot("read", path);
        let mut cursor = self.progress.cursors().get(id).cloned().unwrap_or_default();
        let metadata = file.metadata().map_err(&failed)?;
        let is_final = !self.follow || metadata.nlink() == 0 || self.is_settled(path, &metadata);
        let mut count = output.free_bytes().clamp(READ_BYTES.0, READ_BYTES.1);
        let (start, is_at_end) = loop {
            let bytes = read_at(file, cursor.offset, count).map_err(&failed)?;
            if fingerprint(file, cursor.offset).map_err(&failed)? != Some(cursor.fingerprint) {
                // The file was truncated, and may have grown again.
                cursor = Cursor::default();
                continue;
            }
            let is_last = bytes.len() < count;
            let used = cursor.decoder.decode(&bytes, self.format, is_last && is_final, output);
            let used = used.map_err(|reason| reason.of(&format!("The file {path:?}")))?;
            if used > 0 || is_last {
                let start = cursor.offset;
                cursor.offset += used as u64;
                break (start, is_last && (used == bytes.len() || used == 0));
            }
            count *= 2;
        };
        if origin.is_none() && !output.is_empty() {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            *origin = Some(format!("{name}, from byte {start}"));
        }
        // A file that is shorter by now keeps the old fingerprint, and the next read begins anew.
        let new_fingerprint = fingerprint(file, cursor.offset).map_err(&failed)?;
        drop(failed);
        cursor.fingerprint = new_fingerprint.unwrap_or(cursor.fingerprint);
        cursor.path = path.to_string_lossy().into_owned();
        let turn_is_over = is_at_end || !is_final && cursor.offset >= *until;
        self.progress.set(*id, Some(cursor));
        if let Some(current) = self.current.as_mut().filter(|_| turn_is_over) {
            current.until = None;
        }
        Ok(true)
    }

    /// Gives the turn to the next file of the queue. Returns false if there is none.
    fn open_next(&mut self) -> Result<bool, Error> {
        if self.stale {
            self.scan()?;
            return Ok(true);
        }
        let Some((id, path)) = self.queue.front().cloned() else { return Ok(false) };
        let failed = cannot("read", &path);
        let file = if_present(File::open(&path)).map_err(&failed)?;
        let metadata = file.as_ref().map(File::metadata).transpose().map_err(&failed)?;
        match file.zip(metadata).filter(|(_, metadata)| FileId::of(metadata) == id) {
            Some((file, metadata)) => {
                let until = Some(metadata.len());
                self.current = Some(OpenFile { id, path: path.clone(), file, until });
                self.queue.pop_front();
                self.queued.remove(&id);
            }
            None => self.stale = true,
        }
        Ok(true)
    }

    /// Puts the files into the queue that inotify names, or all that have changed if a scan is due.
    fn note_changes(&mut self) -> Result<(), Error> {
        let mut paths = BTreeSet::new();
        let is_all = self.watcher.as_mut().is_none_or(|watcher| watcher.changes(&mut paths));
        if !is_all || Instant::now() >= self.next_scan {
            return self.scan();
        }
        for path in paths {
            let before = self.seen.get(&path).map(|stamp| stamp.id);
            if before.is_none() && !self.selection.contains(&path) {
                continue;
            }
            match self.stamp_of(&path)? {
                Some(stamp) if before.is_none_or(|id| id == stamp.id) => self.enqueue(path, stamp),
                None if before.is_none() => {}
                // The file was rotated or replaced.
                _ => return self.scan(),
            }
        }
        Ok(())
    }

    /// Looks at all files, and builds the queue anew: files that are begun, then others by name.
    fn scan(&mut self) -> Result<(), Error> {
        let started = Instant::now();
        if let Some(watcher) = &mut self.watcher {
            watcher.watch(self.selection.base());
        }
        let paths = self.selection.list()?;
        if paths.is_none() && !self.follow {
            return Err(Error::Failed(format!(
                "There is no file {:?} on the node's machine. Correct the path, or follow it to wait \
                 for the file.",
                self.selection.path
            )));
        }
        let mut files = Vec::new();
        for path in paths.unwrap_or_default() {
            files.extend(self.stamp_of(&path)?.map(|stamp| (path, stamp)));
        }
        let mut files = [self.find_absent(&files)?, files].concat();
        files.sort_by_key(|(_, stamp)| !self.progress.cursors().contains_key(&stamp.id));
        let directories: HashSet<_> = files.iter().filter_map(|(path, _)| path.parent()).collect();
        // A file may have changed between the scan and the start of a watch.
        self.stale = self.watcher.as_mut().is_some_and(|watcher| {
            directories.into_iter().filter(|directory| watcher.watch(directory)).count() > 0
        });
        let (seen, queued) = (std::mem::take(&mut self.seen), std::mem::take(&mut self.queued));
        self.queue.clear();
        for (path, stamp) in files {
            if queued.contains(&stamp.id) || seen.get(&path) != Some(&stamp) {
                self.enqueue(path, stamp);
            } else {
                self.seen.insert(path, stamp);
            }
        }
        self.next_scan = Instant::now() + POLL.max(started.elapsed() * POLL_FACTOR);
        Ok(())
    }

    /// Deals with the files that are begun and not among `files`. Returns those that were rotated to
    /// another name in their directory.
    fn find_absent(&mut self, files: &[(PathBuf, Stamp)]) -> Result<Vec<(PathBuf, Stamp)>, Error> {
        let present: HashSet<FileId> = files.iter().map(|(_, stamp)| stamp.id).collect();
        let absent = self.progress.cursors().iter().filter(|(id, _)| !present.contains(id));
        let mut absent: HashMap<FileId, PathBuf> =
            absent.map(|(id, cursor)| (*id, cursor.path.clone().into())).collect();
        let listed: HashMap<&Path, FileId> =
            files.iter().map(|(path, stamp)| (path.as_path(), stamp.id)).collect();
        let directories: BTreeSet<PathBuf> =
            absent.values().filter_map(|path| path.parent().map(PathBuf::from)).collect();
        let mut rotated = Vec::new();
        for directory in directories {
            for path in entries_of(&directory)? {
                // An entry that cannot be examined, such as a circular link, is not a rotated file.
                if !listed.contains_key(path.as_path())
                    && let Ok(Some(stamp)) = self.stamp_of(&path)
                    && absent.remove(&stamp.id).is_some()
                {
                    rotated.push((path, stamp));
                }
            }
        }
        rotated.sort_by_key(|(_, stamp)| stamp.modified);
        self.missing_since.retain(|id, _| absent.contains_key(id));
        for (id, path) in absent {
            let successor = listed.get(path.as_path()).copied();
            self.note_missing(id, &path, successor)?;
        }
        Ok(rotated)
    }

    /// A file has left its directory, and `successor` has its path.
    fn note_missing(
        &mut self,
        id: FileId,
        path: &Path,
        successor: Option<FileId>,
    ) -> Result<(), Error> {
        let cursors = self.progress.cursors();
        let cursor = cursors.get(&id).cloned().unwrap_or_default();
        if let Some(successor) = successor.filter(|successor| !cursors.contains_key(successor))
            && let Some(file) = if_present(File::open(path)).map_err(cannot("read", path))?
            && cursor.offset > 0
            && fingerprint(&file, cursor.offset).map_err(cannot("read", path))?
                == Some(cursor.fingerprint)
        {
            // Editors and rsync replace a file by a longer copy.
            self.progress.set(successor, Some(cursor));
            self.progress.set(id, None);
            self.current.take_if(|current| current.id == id);
            return Ok(());
        }
        let since = *self.missing_since.entry(id).or_insert_with(Instant::now);
        match self.current.as_mut().filter(|current| current.id == id) {
            Some(current) if current.until.is_some() || since.elapsed() < FORGET_AFTER => {
                current.until = Some(u64::MAX);
            }
            // A directory that is gone as a whole may be mounted again.
            _ if since.elapsed() >= FORGET_AFTER && self.selection.exists() => {
                self.progress.set(id, None);
                self.current.take_if(|current| current.id == id);
            }
            _ => {}
        }
        Ok(())
    }

    fn enqueue(&mut self, path: PathBuf, stamp: Stamp) {
        if self.queued.insert(stamp.id) {
            self.queue.push_back((stamp.id, path.clone()));
        }
        self.seen.insert(path, stamp);
    }

    /// `None` if the path is not a regular file.
    fn stamp_of(&self, path: &Path) -> Result<Option<Stamp>, Error> {
        let metadata = if_present(fs::metadata(path)).map_err(cannot("read", path))?;
        Ok(metadata.filter(Metadata::is_file).map(|metadata| Stamp {
            id: FileId::of(&metadata),
            length: metadata.len(),
            modified: (metadata.mtime(), metadata.mtime_nsec()),
            settled: self.is_settled(path, &metadata),
        }))
    }

    /// Whether a file was rotated, and its writer has had the time to finish the last line.
    fn is_settled(&self, path: &Path, metadata: &Metadata) -> bool {
        let age = metadata.modified().ok().and_then(|time| time.elapsed().ok());
        age.is_some_and(|age| age >= SETTLED_AFTER) && !self.selection.contains(path)
    }
}
