//! A file as the source last saw it.

use super::{
    name::{Age, Compression},
    progress::{Cursor, FileId},
    survey::directory_of,
};
use std::{
    fs::Metadata,
    os::unix::fs::MetadataExt,
    path::PathBuf,
    time::{Duration, Instant},
};

pub(super) const SECOND_NS: i64 = 1_000_000_000;
/// A rotated file that has not changed for this long is complete.
const SETTLED_AFTER: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(super) struct Entry {
    pub(super) id: FileId,
    /// The path without symbolic links.
    pub(super) place: PathBuf,
    /// The path by which the source's selection covers the file.
    pub(super) selected_as: Option<PathBuf>,
    /// The place of the log that the file belongs to. Most files are their own log.
    pub(super) log: PathBuf,
    pub(super) age: Age,
    pub(super) metadata: Metadata,
    /// Whether only an open descriptor leads to the file.
    pub(super) is_detached: bool,
    pub(super) is_settled: bool,
    pub(super) unchanged_since: Instant,
    /// Whether the source has read to the end, and knows of no change since.
    pub(super) is_read: bool,
    /// The fingerprint of a log that the source has not started to read. If the first read finds
    /// another one, the log was truncated since the scan, and its copy must come first.
    pub(super) fingerprint: Option<u32>,
}

impl Entry {
    pub(super) fn new(place: PathBuf, metadata: Metadata, now: Instant) -> Self {
        let idle = metadata.modified().ok().and_then(|time| time.elapsed().ok());
        Self {
            id: FileId::of(&metadata),
            log: place.to_string_lossy().into_owned().into(),
            place,
            selected_as: None,
            age: Age::Current,
            metadata,
            is_detached: false,
            is_settled: idle.is_some_and(|idle| idle >= SETTLED_AFTER),
            unchanged_since: now,
            is_read: false,
            fingerprint: None,
        }
    }

    pub(super) fn join(&mut self, log: PathBuf) {
        self.age = if self.is_detached { Age::Unknown } else { Age::of(&self.place, &log) };
        self.log = log;
    }

    pub(super) fn modified_ns(&self) -> i64 {
        let seconds_ns = self.metadata.mtime().saturating_mul(SECOND_NS);
        seconds_ns.saturating_add(self.metadata.mtime_nsec())
    }

    pub(super) fn is_unchanged(&self, before: &Self) -> bool {
        self.metadata.len() == before.metadata.len() && self.modified_ns() == before.modified_ns()
    }

    pub(super) fn is_compressed(&self) -> bool {
        Compression::of(&self.place) != Compression::None
    }

    pub(super) fn is_deleted(&self) -> bool {
        self.metadata.nlink() == 0
    }

    /// Whether the name could also be that of another log, such as `worker.2.log` beside
    /// `worker.log`.
    pub(super) fn has_ambiguous_name(&self) -> bool {
        self.log.extension().is_some() && self.place.extension() == self.log.extension()
    }

    /// Whether this is an archive of older lines than those of a rotated file. The kubelet gives an
    /// archive the time of its compression, and then renames the log. The names alone do not prove the
    /// order, because local time can go back.
    pub(super) fn was_archived_before(&self, rotated: &Self) -> bool {
        self.is_compressed()
            && self.age.is_timestamp()
            && self.age < rotated.age
            && self.metadata.mtime() <= rotated.metadata.ctime()
    }

    /// Whether the writer has left the file, so that its last line needs no newline.
    pub(super) fn is_complete(&self) -> bool {
        let is_retired = self.selected_as.is_none()
            || self.is_compressed()
            || self.age.is_rotated() && !self.has_ambiguous_name();
        self.is_deleted() || self.is_settled && is_retired
    }

    /// A cursor at the start of the file.
    pub(super) fn new_cursor(&self) -> Cursor {
        let path = self.selected_as.as_ref().unwrap_or(&self.place).to_string_lossy().into_owned();
        let length = if self.is_compressed() { 0 } else { self.metadata.len() };
        self.locate(Cursor { path, length, modified_ns: self.modified_ns(), ..Cursor::default() })
    }

    /// Notes in a cursor where this file is.
    pub(super) fn locate(&self, mut cursor: Cursor) -> Cursor {
        if cursor.directory.is_none() || cursor.log() != self.log {
            cursor.directory = directory_of(&self.log);
        }
        cursor.set_places(&self.place, &self.log);
        cursor.device = Some(self.metadata.dev());
        cursor
    }
}
