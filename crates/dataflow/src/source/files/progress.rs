//! How far each file is read.
//!
//! A position has the latest changes. Earlier ones are in a journal in the source's directory, whose
//! number and length the position names. So a position stays small with any number of files.

use crate::{
    Error,
    decode::Decoder,
    local::{cannot, lock_directory},
    source::{decode_position, encode_position},
};
use disk::{Disk, OpenMode, RealDisk, if_present};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeSet, HashMap},
    fs::{File, Metadata},
    io,
    os::unix::fs::MetadataExt,
    path::PathBuf,
    time::UNIX_EPOCH,
};

/// The changes go to the journal when a position would be longer.
const INLINE_BYTES: usize = 4 << 10;
/// A journal is written anew when it has so many changes more than twice the number of files.
const SPARE_CHANGES: usize = 1_000;

/// The inode of a file, and its time of birth in nanoseconds where the file system has it, because
/// inodes are used again. The number of a device can change with a reboot.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) struct FileId(u64, u64);

impl FileId {
    pub(super) fn of(metadata: &Metadata) -> Self {
        let born = metadata.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        Self(metadata.ino(), born.map_or(0, |born| born.as_nanos() as u64))
    }
}

/// How far one file is read.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Cursor {
    /// Where the file was last seen.
    pub(super) path: String,
    pub(super) offset: u64,
    /// Of the bytes before the offset.
    pub(super) fingerprint: u32,
    pub(super) decoder: Decoder,
}

/// A file's new cursor, or `None` for a file that is forgotten.
type Change = (FileId, Option<Cursor>);

#[derive(Default, Serialize, Deserialize)]
struct Position {
    journal: u64,
    journal_bytes: u64,
    changes: Vec<Change>,
}

pub(super) struct Progress {
    directory: PathBuf,
    _lock: File,
    cursors: HashMap<FileId, Cursor>,
    /// Files whose cursors differ from the journal.
    changed: BTreeSet<FileId>,
    journal: u64,
    journal_bytes: u64,
    journal_changes: usize,
    /// A journal that only the position before the latest one needs.
    replaced: Option<u64>,
}

impl Progress {
    pub(super) fn open(directory: PathBuf, position: Option<&str>) -> Result<Self, Error> {
        let position: Position = decode_position(position)?;
        let mut progress = Self {
            _lock: lock_directory(&directory)?,
            directory,
            cursors: HashMap::new(),
            changed: BTreeSet::new(),
            journal: position.journal,
            journal_bytes: position.journal_bytes,
            journal_changes: 0,
            replaced: position.journal.checked_sub(1),
        };
        progress.read_journal().map_err(|error| {
            Error::Failed(format!(
                "{:?} says which files the source has read, and is missing or damaged: {error}. \
                 Restore it, or start the flow anew.",
                progress.path_of(progress.journal)
            ))
        })?;
        progress.changed.clear();
        for (id, cursor) in position.changes {
            progress.set(id, cursor);
        }
        Ok(progress)
    }

    pub(super) fn cursors(&self) -> &HashMap<FileId, Cursor> {
        &self.cursors
    }

    pub(super) fn set(&mut self, id: FileId, cursor: Option<Cursor>) {
        if self.cursors.get(&id) != cursor.as_ref() {
            self.changed.insert(id);
        }
        match cursor {
            Some(cursor) => self.cursors.insert(id, cursor),
            None => self.cursors.remove(&id),
        };
    }

    /// The position after everything that was read. All that it names is durable.
    pub(super) fn position(&mut self) -> Result<String, Error> {
        let mut position = self.encode();
        if position.len() > INLINE_BYTES {
            self.write_journal().map_err(cannot("write to", &self.directory))?;
            position = self.encode();
        }
        Ok(position)
    }

    /// The cluster has the latest position.
    pub(super) fn accepted(&mut self) -> Result<(), Error> {
        if let Some(path) = self.replaced.take().map(|journal| self.path_of(journal)) {
            if_present(RealDisk.remove(&path)).map_err(cannot("remove", &path))?;
        }
        Ok(())
    }

    fn encode(&self) -> String {
        let (journal, journal_bytes) = (self.journal, self.journal_bytes);
        encode_position(&Position { journal, journal_bytes, changes: self.changes() })
    }

    fn changes(&self) -> Vec<Change> {
        self.changed.iter().map(|id| (*id, self.cursors.get(id).cloned())).collect()
    }

    fn path_of(&self, journal: u64) -> PathBuf {
        self.directory.join(format!("journal-{journal}"))
    }

    fn read_journal(&mut self) -> io::Result<()> {
        if self.journal_bytes == 0 {
            return Ok(());
        }
        let file = RealDisk.open(&self.path_of(self.journal), OpenMode::Existing)?;
        let text = String::from_utf8(file.bytes_at(self.journal_bytes as usize, 0)?);
        for line in text.map_err(io::Error::other)?.lines() {
            for (id, cursor) in serde_json::from_str::<Vec<Change>>(line)? {
                self.set(id, cursor);
                self.journal_changes += 1;
            }
        }
        Ok(())
    }

    fn write_journal(&mut self) -> io::Result<()> {
        if self.journal_changes > 2 * self.cursors.len() + SPARE_CHANGES {
            self.replaced = Some(self.journal);
            (self.journal, self.journal_bytes, self.journal_changes) = (self.journal + 1, 0, 0);
            self.changed = self.cursors.keys().copied().collect();
        }
        let line = encode_position(&self.changes()) + "\n";
        let file = RealDisk.open(&self.path_of(self.journal), OpenMode::Any)?;
        file.write_at(line.as_bytes(), self.journal_bytes)?;
        file.sync()?;
        if self.journal_bytes == 0 {
            RealDisk.sync_dir(&self.directory)?;
        }
        self.journal_bytes += line.len() as u64;
        self.journal_changes += std::mem::take(&mut self.changed).len();
        Ok(())
    }
}
