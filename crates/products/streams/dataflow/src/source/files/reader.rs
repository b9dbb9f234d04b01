//! Reads the files that have something new, one after the other. Every call blocks.

use super::{
    content::Content,
    entry::Entry,
    family::RECHECK,
    name::Age,
    progress::{Cursor, FileId},
    tracker::{Reaction, Tracker},
    watcher::Watcher,
};
use crate::{
    Chunk, Error,
    decode::{Decoder, Output},
    local::cannot,
};
use disk::if_present;
use protocol::flow::Format;
use std::{
    collections::{HashSet, VecDeque},
    time::{Duration, Instant},
};

/// The minimum time from one scan of all files to the next, unless a change calls for one.
const POLL: Duration = Duration::from_secs(1);
/// The pause after a scan is at least this many times as long as the scan.
const POLL_FACTOR: u32 = 50;
/// Likewise if a change calls for the next scan.
const RESCAN_FACTOR: u32 = 2;
/// The minimum and maximum size of one read. A longer line takes several, each twice as long as the
/// one before.
const READ_BYTES: (usize, usize) = (4 << 10, 4 << 20);
/// The maximum number of reads in one call.
const READS: usize = 1_000;
/// No encoding of text starts with this many NUL bytes.
const HOLE_BYTES: usize = 4;

const DAMAGED: &str = "is damaged or cut off, or is not gzip. Check it with `gzip --test`";

pub(super) enum Reading {
    Chunk(Chunk),
    /// Read again after the pause, or after a change.
    Nothing {
        pause: Duration,
    },
}

pub(super) struct Reader {
    tracker: Tracker,
    format: Format,
    watcher: Option<Watcher>,
    queue: VecDeque<FileId>,
    queued: HashSet<FileId>,
    turn: Option<CurrentFile>,
    next_scan: Instant,
    earliest_scan: Instant,
    /// Whether files have changed so that a scan must come before the next read.
    stale: bool,
}

/// The file that is being read.
struct CurrentFile {
    /// Its turn ends at this entry's length, so that a busy file does not starve the others.
    entry: Entry,
    content: Content,
}

impl Reader {
    pub(super) fn open(
        tracker: Tracker,
        format: Format,
        watcher: Option<Watcher>,
        now: Instant,
    ) -> Result<Self, Error> {
        let mut reader = Self {
            tracker,
            format,
            watcher,
            queue: VecDeque::new(),
            queued: HashSet::new(),
            turn: None,
            next_scan: now,
            earliest_scan: now,
            stale: false,
        };
        reader.scan(now)?;
        reader.earliest_scan = now;
        Ok(reader)
    }

    pub(super) fn read(&mut self, max_bytes: usize, now: Instant) -> Result<Reading, Error> {
        if self.tracker.follow {
            self.note_changes(now)?;
        }
        if self.stale && now >= self.earliest_scan {
            self.scan(now)?;
        }
        let (mut output, mut origin) = (Output::new(max_bytes), None);
        for _ in 0..READS {
            if self.stale || self.is_idle() || output.is_full() {
                break;
            }
            match output.all_or_nothing(|output| self.read_once(output, &mut origin, now)) {
                Ok(()) => {}
                Err(error) if output.is_empty() => return Err(error),
                // The lines before the error go first. The next call hits the error again.
                Err(_) => break,
            }
        }
        let is_idle = self.is_idle();
        let ended = is_idle && !self.tracker.follow;
        let progress = &mut self.tracker.progress;
        output.content.dead.extend(progress.take_losses());
        // A chunk without lines stores where the files have gone, which a restart must know.
        if !output.is_empty() || ended || is_idle && progress.has_moved() {
            let position = progress.position()?;
            let origin =
                origin.unwrap_or_else(|| self.tracker.selection.path.display().to_string());
            return Ok(Reading::Chunk(Chunk { content: output.content, position, origin, ended }));
        }
        let until = match (self.stale, is_idle) {
            (true, _) => self.earliest_scan,
            (false, true) => self.next_scan,
            (false, false) => now,
        };
        Ok(Reading::Nothing { pause: until.saturating_duration_since(now) })
    }

    pub(super) fn accepted(&mut self) -> Result<(), Error> {
        self.tracker.progress.accepted()
    }

    fn is_idle(&self) -> bool {
        !self.stale && self.turn.is_none() && self.queue.is_empty()
    }

    /// Reads a piece of the file whose turn it is.
    fn read_once(
        &mut self,
        output: &mut Output,
        origin: &mut Option<String>,
        now: Instant,
    ) -> Result<(), Error> {
        let Some(CurrentFile { entry, content }) = &mut self.turn else {
            return self.open_next(now);
        };
        let Tracker { progress, follow, survey, .. } = &mut self.tracker;
        let path = entry.selected_as.as_ref().unwrap_or(&entry.place);
        let mut cursor = progress.get(entry.id).cloned().unwrap_or_else(|| entry.new_cursor());
        let (start, is_complete) = (cursor.offset, !*follow || entry.is_complete());
        let mut count = output.free_bytes().clamp(READ_BYTES.0, READ_BYTES.1);
        if *follow && start == 0 && entry.metadata.len() == 0 {
            // Bytes that came after the scan may be those of a copy, so a scan must see them first.
            count = 0;
        }
        let (is_at_end, is_final) = loop {
            let piece = content.piece(start, count).map_err(cannot("read", path))?;
            let Some(piece) = piece.filter(|it| it.fingerprint(start) == cursor.fingerprint) else {
                progress.detach(entry.id);
                (self.turn, self.stale) = (None, true);
                return Ok(());
            };
            if start == 0
                && entry.fingerprint.is_some()
                && entry.fingerprint
                    != content.fingerprint(entry.metadata.len()).map_err(cannot("read", path))?
            {
                (self.turn, self.stale) = (None, true);
                return Ok(());
            }
            let bytes = piece.after(start);
            let is_last = bytes.len() < count || count == 0;
            let is_final = if entry.is_compressed() { !content.is_damaged() } else { is_complete };
            let used = match hole_bytes(&cursor, bytes) {
                hole if hole > 0 && *follow => Ok(hole),
                _ => cursor.decoder.decode(bytes, self.format, is_last && is_final, output),
            };
            let used = used.map_err(|reason| reason.of(&format!("The file {path:?}")))?;
            if used > 0 || is_last {
                piece.advance(&mut cursor, start + used as u64);
                cursor.length = start + bytes.len() as u64;
                break (is_last && (used == bytes.len() || used == 0), is_final);
            }
            count *= 2;
        };
        if origin.is_none() && !output.is_empty() {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            *origin = Some(format!("{name}, from byte {start}"));
        }
        if is_at_end && is_complete && content.is_damaged() {
            progress.report_loss(path, DAMAGED);
        }
        cursor.is_finished = is_at_end && (is_final || is_complete);
        if !entry.is_compressed() {
            cursor.length = cursor.length.max(entry.metadata.len());
        }
        if cursor.offset > 0 || entry.is_compressed() || cursor.modified_ns == 0 {
            cursor.modified_ns = entry.modified_ns();
        }
        if cursor.offset > start && entry.age == Age::Current {
            cursor.path = path.to_string_lossy().into_owned();
        }
        let is_over = is_at_end
            || !is_final && !entry.is_compressed() && cursor.offset >= entry.metadata.len();
        progress.set(entry.id, Some(entry.locate(cursor)));
        if is_over {
            let is_read = is_at_end && !self.queued.contains(&entry.id);
            survey.files.entry(entry.id).and_modify(|entry| entry.is_read = is_read);
            self.turn = None;
        }
        Ok(())
    }

    /// Gives the turn to the next file of the queue.
    fn open_next(&mut self, now: Instant) -> Result<(), Error> {
        let Some(id) = self.queue.front().copied() else { return Ok(()) };
        let Tracker { open, survey, follow, .. } = &mut self.tracker;
        let entry = survey.files[&id].clone();
        let Some(file) = if_present(open.get(&entry)).map_err(cannot("read", &entry.place))? else {
            self.stale = true;
            return Ok(());
        };
        if *follow && !entry.is_compressed() {
            open.keep(id, file.clone(), now, |id| survey.files.get(id).is_none_or(|it| it.is_read));
        }
        self.turn = Some(CurrentFile { content: Content::new(file, &entry.place), entry });
        self.queue.pop_front();
        self.queued.remove(&id);
        Ok(())
    }

    /// Queues the files that inotify reports, and notes whether a scan is due.
    fn note_changes(&mut self, now: Instant) -> Result<(), Error> {
        self.stale |= now >= self.next_scan;
        let Some(changes) = self.watcher.as_mut().map(Watcher::changes) else { return Ok(()) };
        self.stale |= changes.has_directories || changes.has_gaps;
        if changes.has_gaps {
            self.tracker.survey.files.values_mut().for_each(|entry| entry.is_read = false);
        }
        for path in changes.files {
            match self.tracker.note_change(&path, now)? {
                Reaction::Read(id) if self.queued.insert(id) => self.queue.push_back(id),
                Reaction::Scan => self.stale = true,
                Reaction::Read(_) | Reaction::Nothing => {}
            }
        }
        Ok(())
    }

    /// Looks at all files, and rebuilds the queue.
    fn scan(&mut self, now: Instant) -> Result<(), Error> {
        let started = Instant::now();
        if let Some(watcher) = &mut self.watcher {
            watcher.watch(self.tracker.selection.base());
        }
        let (queue, waits) = self.tracker.scan(now)?;
        self.queued = queue.iter().copied().collect();
        self.queue = queue.into();
        self.turn.take_if(|turn| {
            let is_begun = self.tracker.progress.get(turn.entry.id).is_some_and(Cursor::is_begun);
            !is_begun || !self.queued.contains(&turn.entry.id)
        });
        if let Some(CurrentFile { entry, .. }) = &mut self.turn {
            let metadata = entry.metadata.clone();
            *entry = Entry { metadata, ..self.tracker.survey.files[&entry.id].clone() };
        }
        let directories: HashSet<_> = self.tracker.at.keys().filter_map(|it| it.parent()).collect();
        // A file may have changed between the scan and the start of a watch.
        let has_new_watch = self.watcher.as_mut().is_some_and(|watcher| {
            directories.into_iter().filter(|directory| watcher.watch(directory)).count() > 0
        });
        self.stale = waits && !self.tracker.follow;
        let took = started.elapsed();
        self.earliest_scan = now + took + took * RESCAN_FACTOR;
        self.next_scan = match (has_new_watch, waits) {
            (true, _) => self.earliest_scan,
            (false, true) => self.earliest_scan + RECHECK,
            (false, false) => now + POLL.max(took * POLL_FACTOR),
        };
        Ok(())
    }
}

/// The NUL bytes before the first line. Truncation leaves them if the writer does not append.
fn hole_bytes(cursor: &Cursor, bytes: &[u8]) -> usize {
    if cursor.decoder != Decoder::default() {
        return 0;
    }
    let count = bytes.iter().take_while(|byte| **byte == 0).count();
    if cursor.offset > 0 || count >= HOLE_BYTES { count } else { 0 }
}
