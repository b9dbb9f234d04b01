//! The marker beside the engine's journals, which records whether this key ever voted with them.
//!
//! A validator that lost its journal could vote for a second block in a view in which it voted
//! before. So a durable marker precedes the first vote, and a start is refused if the marker is
//! there but the votes are not.

use crate::Error;
use disk::{Disk, RealDisk};
use identity::Digest;
use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering},
};

const MARKER: &str = "journal";
/// The file with the latest epoch in which this validator started, and the digest of its anchor.
const ANCHOR: &str = "anchor";
/// The partition in which the engine stores its votes of the first epoch.
const VOTES: &str = "votes";
/// The size of the header of each engine file. A file of this size has no content.
const HEADER_BYTES: u64 = 4_096;

/// The partition in which the engine stores its votes of an epoch.
pub(crate) fn votes(epoch: u64) -> String {
    match epoch {
        0 => VOTES.into(),
        _ => format!("{VOTES}-{epoch}"),
    }
}

/// What the marker says: the latest epoch in which this validator started, and whether it voted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Marker {
    epoch: u64,
    voted: bool,
}

impl Marker {
    fn encode(self) -> String {
        let state = if self.voted { "voted" } else { "created" };
        match self.epoch {
            0 => format!("{state}\n"),
            epoch => format!("{state} in epoch {epoch}\n"),
        }
    }

    /// Reads the text of a marker. Votes are assumed where it is unclear.
    fn decode(text: &str) -> Self {
        let epoch = text.trim_end().rsplit(' ').next().and_then(|number| number.parse().ok());
        Self { epoch: epoch.unwrap_or(0), voted: !text.starts_with("created") }
    }
}

/// Creates an empty journal in `dir`, durably. An existing one stays as it is.
///
/// # Errors
/// [`Error::Journal`].
pub fn create_journal(dir: &Path) -> Result<(), Error> {
    let path = dir.join(MARKER);
    let attempt = || {
        if path.try_exists()? {
            return Ok(());
        }
        RealDisk.make_dir(&engine_dir(dir))?;
        write_marker(dir, Marker { epoch: 0, voted: false })
    };
    attempt().map_err(|source| Error::Journal { path: path.clone(), source })
}

/// Whether the journal in `dir` looks complete: it was created there, and if this key voted, the
/// votes are there.
///
/// # Errors
/// [`Error::Journal`] if the directory cannot be read.
pub fn journal_exists(dir: &Path) -> Result<bool, Error> {
    let whole = || {
        Ok(match read_marker(dir)? {
            None => false,
            Some(Marker { epoch, voted: true }) => has_votes(dir, epoch)?,
            Some(_) => true,
        })
    };
    whole().map_err(|source| Error::Journal { path: dir.to_path_buf(), source })
}

/// The latest epoch in which this validator started, as its journal knows.
///
/// # Errors
/// [`Error::Journal`] if the directory cannot be read.
pub fn journal_epoch(dir: &Path) -> Result<u64, Error> {
    let marker = read_marker(dir);
    let marker = marker.map_err(|source| Error::Journal { path: dir.to_path_buf(), source })?;
    Ok(marker.map_or(0, |marker| marker.epoch))
}

/// The directory of the engine's files.
pub(crate) fn engine_dir(dir: &Path) -> PathBuf {
    dir.join("engine")
}

/// Free space on the disk of the journal.
pub(crate) fn free_bytes(dir: &Path) -> Result<u64, Error> {
    RealDisk.free_bytes(dir).map_err(|source| Error::Journal { path: dir.to_path_buf(), source })
}

/// Checks the journal before a start in this epoch, or creates it. Votes of earlier epochs are
/// deleted: nobody votes in these again.
pub(crate) fn prepare(dir: &Path, epoch: u64, required: bool) -> Result<(), Error> {
    let missing = || Error::JournalMissing { dir: dir.to_path_buf() };
    let io = |source| Error::Journal { path: dir.to_path_buf(), source };
    let marker = read_marker(dir).map_err(io)?;
    match marker {
        Some(Marker { epoch: started, .. }) if started > epoch => {
            Err(Error::LaterEpoch { started, epoch })
        }
        Some(Marker { epoch: started, .. }) if started < epoch => {
            write_marker(dir, Marker { epoch, voted: false }).map_err(io)?;
            (0..epoch).try_for_each(|old| remove_votes(dir, old)).map_err(io)
        }
        None if !required && has_votes(dir, epoch).map_err(io)? => {
            // There are votes without a marker: somebody removed the marker. No other votes exist,
            // so the engine can use these.
            write_marker(dir, Marker { epoch, voted: true }).map_err(io)
        }
        None if !required => {
            create_journal(dir)?;
            write_marker(dir, Marker { epoch, voted: false }).map_err(io)
        }
        _ if journal_exists(dir)? => Ok(()),
        _ => Err(missing()),
    }
}

/// Deletes the engine's copies of blocks and certificates, unless it has started after `epoch`. If
/// that epoch ended with a recovery, the engine may hold blocks that the ledger has left out. The
/// votes stay until [`prepare`] has written the marker, so a crash in between repeats this.
pub(crate) fn discard_blocks_until(dir: &Path, epoch: u64) -> Result<(), Error> {
    let discard = || {
        if read_marker(dir)?.is_none_or(|marker| marker.epoch > epoch) {
            return Ok(());
        }
        for partition in fs::read_dir(engine_dir(dir))? {
            let partition = partition?;
            let is_votes = partition.file_name().to_string_lossy().starts_with(VOTES);
            if partition.file_type()?.is_dir() && !is_votes {
                fs::remove_dir_all(partition.path())?;
            }
        }
        RealDisk.sync_dir(&engine_dir(dir))
    };
    discard().map_err(|source| Error::Journal { path: dir.to_path_buf(), source })
}

/// Records after which block this validator starts an epoch, and refuses another one for that
/// epoch.
pub(crate) fn pin_anchor(dir: &Path, epoch: u64, anchor: Digest) -> Result<(), Error> {
    let io = |source| Error::Journal { path: dir.join(ANCHOR), source };
    let text = format!("{epoch} {anchor}\n");
    match fs::read_to_string(dir.join(ANCHOR)) {
        Ok(pinned) if pinned == text => Ok(()),
        Ok(pinned) if pinned.starts_with(&format!("{epoch} ")) => Err(Error::OtherBranch(epoch)),
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(io(error)),
        _ => RealDisk.replace(dir, ANCHOR, text.as_bytes()).map_err(io),
    }
}

fn remove_votes(dir: &Path, epoch: u64) -> io::Result<()> {
    match fs::remove_dir_all(engine_dir(dir).join(votes(epoch))) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Writes the marker before the first vote with these journals.
#[derive(Debug)]
pub(crate) struct FirstVote {
    dir: PathBuf,
    epoch: u64,
    marked: AtomicBool,
}

impl FirstVote {
    pub(crate) fn new(dir: &Path, epoch: u64) -> Self {
        let marked = matches!(read_marker(dir), Ok(Some(marker)) if marker.voted);
        Self { dir: dir.to_path_buf(), epoch, marked: AtomicBool::new(marked) }
    }

    /// The engine must call this before it sends a vote.
    ///
    /// # Panics
    /// If the marker cannot be written: then no vote may leave this node.
    pub(crate) fn before_vote(&self) {
        if self.marked.load(Ordering::Acquire) {
            return;
        }
        write_marker(&self.dir, Marker { epoch: self.epoch, voted: true })
            .unwrap_or_else(|e| panic!("cannot mark {} as voted: {e}", self.dir.display()));
        self.marked.store(true, Ordering::Release);
    }
}

fn read_marker(dir: &Path) -> io::Result<Option<Marker>> {
    match fs::read_to_string(dir.join(MARKER)) {
        Ok(text) => Ok(Some(Marker::decode(&text))),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(e) => Err(e),
    }
}

/// Replaces the marker atomically: after a power loss either the old or the new text is there.
fn write_marker(dir: &Path, marker: Marker) -> io::Result<()> {
    RealDisk.replace(dir, MARKER, marker.encode().as_bytes())
}

/// Whether the engine's journal of votes of an epoch has content.
fn has_votes(dir: &Path, epoch: u64) -> io::Result<bool> {
    let files = match fs::read_dir(engine_dir(dir).join(votes(epoch))) {
        Ok(files) => files,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(false),
        Err(e) => return Err(e),
    };
    for file in files {
        if file?.metadata()?.len() > HEADER_BYTES {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn vote(dir: &Path) {
        let votes = engine_dir(dir).join(VOTES);
        fs::create_dir_all(&votes).unwrap();
        fs::write(votes.join("00"), vec![0; 4_096 + 1]).unwrap();
    }

    #[test]
    fn an_epoch_starts_after_one_block_only() {
        let dir = tempfile::tempdir().unwrap();
        let pin = |epoch, block| pin_anchor(dir.path(), epoch, Digest([block; 32]));
        assert!(pin(1, 1).is_ok() && pin(1, 1).is_ok());
        assert!(matches!(pin(1, 2), Err(Error::OtherBranch(1))));
        assert!(pin(2, 2).is_ok());
    }

    #[test]
    fn only_a_journal_without_votes_may_be_empty() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        assert!(!journal_exists(dir).unwrap());
        create_journal(dir).unwrap();
        assert!(journal_exists(dir).unwrap());
        prepare(dir, 0, true).expect("created, never voted");
        FirstVote::new(dir, 0).before_vote();
        assert!(matches!(prepare(dir, 0, false), Err(Error::JournalMissing { .. })));
        // An engine file that holds only its header, and no vote.
        fs::create_dir_all(engine_dir(dir).join(VOTES)).unwrap();
        fs::write(engine_dir(dir).join(VOTES).join("00"), vec![0; 4_096]).unwrap();
        assert!(matches!(prepare(dir, 0, true), Err(Error::JournalMissing { .. })));
        vote(dir);
        prepare(dir, 0, true).expect("voted, and the votes are there");
        fs::remove_dir_all(engine_dir(dir)).unwrap();
        assert!(!journal_exists(dir).unwrap());
        assert!(matches!(prepare(dir, 0, false), Err(Error::JournalMissing { .. })));
    }

    #[test]
    fn a_missing_required_journal_is_refused_with_a_way_out() {
        let dir = tempfile::tempdir().unwrap();
        let refused = prepare(dir.path(), 0, true).unwrap_err().to_string();
        assert!(refused.contains("polity invite --mine"), "{refused}");
        prepare(dir.path(), 0, false).expect("a first start makes one");
        prepare(dir.path(), 0, true).expect("and then it is there");
    }

    #[test]
    fn a_later_epoch_begins_without_votes_and_no_earlier_one_begins_again() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        prepare(dir, 0, false).unwrap();
        FirstVote::new(dir, 0).before_vote();
        vote(dir);
        prepare(dir, 2, true).expect("a new epoch needs no earlier votes");
        assert!(!has_votes(dir, 0).unwrap());
        assert_eq!(journal_epoch(dir).unwrap(), 2);
        prepare(dir, 2, true).expect("it has not voted yet");
        let early = prepare(dir, 1, true).unwrap_err();
        assert!(matches!(early, Error::LaterEpoch { started: 2, epoch: 1 }));
        FirstVote::new(dir, 2).before_vote();
        let lost = prepare(dir, 2, true).unwrap_err();
        assert!(matches!(lost, Error::JournalMissing { .. }), "{lost}");
        assert!(!journal_exists(dir).unwrap());
    }
}
