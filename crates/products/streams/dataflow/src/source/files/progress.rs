//! How far each file is read.
//!
//! A position has the latest changes. Earlier ones are in a journal in the source's directory, whose
//! number and length the position names. So a position stays small with any number of files.

use super::name::Age;
use crate::{
    DeadLine, Error,
    decode::Decoder,
    local::{cannot, lock_directory},
    source::{decode_position, encode_position},
};
use disk::{Disk, OpenMode, RealDisk, if_present};
use protocol::Time;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeSet, HashMap},
    fs::{File, Metadata},
    io,
    ops::Not,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::UNIX_EPOCH,
};

/// The changes go to the journal when a position would be longer.
const INLINE_BYTES: usize = 4 << 10;
/// A journal is rewritten when its changes exceed twice the number of files by this many.
const SPARE_CHANGES: usize = 1_000;

/// The inode of a file, and its time of birth in nanoseconds where the file system has it, because
/// inodes are reused. A device number can change with a reboot.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) struct FileId(u64, u64);

impl FileId {
    pub(super) fn of(metadata: &Metadata) -> Self {
        let born = metadata.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        Self(metadata.ino(), born.map_or(0, |born| born.as_nanos() as u64))
    }

    pub(super) fn born_ns(self) -> Option<i64> {
        (self.1 > 0).then_some(self.1 as i64)
    }

    /// Whether this is the key of a cursor whose file was truncated. No file has the inode 0.
    pub(super) fn is_detached(self) -> bool {
        self.0 == 0
    }
}

/// How far one file is read.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Cursor {
    /// The path by which the source came to the file.
    pub(super) path: String,
    pub(super) offset: u64,
    /// Of the bytes before the offset.
    pub(super) fingerprint: u32,
    pub(super) decoder: Decoder,
    /// A checksum of the file's start, which a shorter copy shares.
    pub(super) head: Option<u32>,
    /// The file had at least this many bytes.
    pub(super) length: u64,
    /// 0 if it is unknown.
    pub(super) modified_ns: i64,
    pub(super) device: Option<u64>,
    /// The inode of the log's directory. A bind mount can come from the same device.
    pub(super) directory: Option<u64>,
    /// Where the file was last seen, if not at `path`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) place: Option<String>,
    /// The log that the file belongs to, if that has another place.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) log: Option<String>,
    /// Whether another cursor accounts for the file's lines.
    #[serde(skip_serializing_if = "Not::not")]
    pub(super) is_copy: bool,
    /// Whether the source has read to the end after the writer had left.
    #[serde(skip_serializing_if = "Not::not")]
    pub(super) is_finished: bool,
    /// Whether the source has stopped searching for the file, and has reported any loss.
    #[serde(skip_serializing_if = "Not::not")]
    pub(super) is_gone: bool,
}

impl Cursor {
    pub(super) fn place(&self) -> &Path {
        Path::new(self.place.as_ref().unwrap_or(&self.path))
    }

    pub(super) fn log(&self) -> &Path {
        self.log.as_ref().map_or(self.place(), Path::new)
    }

    pub(super) fn set_places(&mut self, place: &Path, log: &Path) {
        let (place, log) = (place.to_string_lossy(), log.to_string_lossy());
        self.log = (log != place).then(|| log.into_owned());
        self.place = (place != self.path).then(|| place.into_owned());
    }

    pub(super) fn is_begun(&self) -> bool {
        self.offset > 0 && !self.is_copy
    }

    pub(super) fn is_rotated(&self) -> bool {
        self.log.is_some() && Age::of(self.place(), self.log()).is_rotated()
    }
}

/// The latest time that a source of files may have lost lines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loss {
    pub path: String,
    pub time: Time,
}

impl Loss {
    /// Reads it from the position of a source of files.
    pub fn in_position(position: &str) -> Option<Self> {
        serde_json::from_str::<Position>(position).ok()?.loss
    }
}

/// A file's new cursor, or `None` for a file that is forgotten.
type Change = (FileId, Option<Cursor>);

#[derive(Default, Serialize, Deserialize)]
struct Position {
    journal: u64,
    journal_bytes: u64,
    changes: Vec<Change>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    loss: Option<Loss>,
}

pub(super) struct ReadProgress {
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
    has_moved: bool,
    loss: Option<Loss>,
    /// They go into the chunk that has the next position.
    losses: Vec<DeadLine>,
}

impl ReadProgress {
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
            has_moved: false,
            loss: position.loss,
            losses: Vec::new(),
        };
        progress.read_journal().map_err(|error| {
            Error::Failed(format!(
                "{:?} says which files the source has read, and is missing or damaged: {error}. \
                 Restore it, or start the flow over.",
                progress.path_of(progress.journal)
            ))
        })?;
        progress.changed.clear();
        for (id, cursor) in position.changes {
            progress.set(id, cursor);
        }
        progress.has_moved = false;
        Ok(progress)
    }

    pub(super) fn cursors(&self) -> &HashMap<FileId, Cursor> {
        &self.cursors
    }

    pub(super) fn get(&self, id: FileId) -> Option<&Cursor> {
        self.cursors.get(&id)
    }

    /// Whether a cursor has changed since the last position.
    pub(super) fn has_moved(&self) -> bool {
        self.has_moved
    }

    /// Takes the cursor from a file that no longer has its bytes. It is then that of a missing file.
    pub(super) fn detach(&mut self, id: FileId) {
        let mut key = FileId(0, id.0);
        while self.cursors.contains_key(&key) {
            key.1 = key.1.wrapping_add(u32::MAX.into());
        }
        self.set(key, self.get(id).cloned());
        self.set(id, None);
    }

    /// `reason` continues a sentence that begins with the file.
    pub(super) fn report_loss(&mut self, path: &Path, reason: &str) {
        let reason = format!("Lines may be lost: the file {path:?} {reason}.");
        self.losses.push(DeadLine::new(b"", reason));
        let time = Time(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64);
        self.loss = Some(Loss { path: path.to_string_lossy().into_owned(), time });
    }

    pub(super) fn take_losses(&mut self) -> Vec<DeadLine> {
        std::mem::take(&mut self.losses)
    }

    pub(super) fn set(&mut self, id: FileId, cursor: Option<Cursor>) {
        if self.cursors.get(&id) != cursor.as_ref() {
            self.changed.insert(id);
            self.has_moved = true;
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
        self.has_moved = false;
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
        encode_position(&Position {
            journal,
            journal_bytes,
            changes: self.changes(),
            loss: self.loss.clone(),
        })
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
