//! A disk in memory with faults determined by a seed: the process dies, the power fails, the
//! disk is full, syncs and reads fail, or bits flip.
//!
//! Each file has two versions: the current content, which processes read from the system's cache,
//! and the durable content on the disk. After a process has died, the next one still reads the
//! current content. After a power loss only the durable content is left. It has all unsynced
//! writes, none of them, or any sectors.

use crate::Random;
use disk::{Disk, DiskFile, FileLock, OpenMode, parent_dir};
use std::{
    collections::BTreeMap,
    fs::TryLockError,
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// A sector is written as a whole or not at all.
const SECTOR_BYTES: usize = 512;
/// The free space that the disk reports.
const FREE_BYTES: u64 = 1 << 40;

#[derive(Debug)]
pub struct FlippedBit {
    inode: usize,
    at: usize,
}

/// How a process ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProcessEnd {
    /// The process is killed. Its writes can still be read, but need not be durable.
    Killed,
    /// The machine loses power, and with it unsynced data.
    PowerLost,
}

/// The disk. All clones are the same one.
#[derive(Clone, Debug)]
pub struct SimDisk(Arc<Mutex<State>>);

/// The disk as one process sees it. After the process has ended, every call fails.
#[derive(Clone, Debug)]
struct Mounted {
    disk: SimDisk,
    start: u64,
}

#[derive(Debug)]
struct State {
    random: Random,
    files: Vec<Inode>,
    /// The current names.
    names: BTreeMap<PathBuf, DirEntry>,
    /// The durable names.
    durable_names: BTreeMap<PathBuf, DirEntry>,
    /// Changes of names since their directory was synced, in order. Each is done as a whole or not
    /// at all.
    changes: Vec<Vec<(PathBuf, Option<DirEntry>)>>,
    /// Changes until the process dies, if it will.
    changes_left: Option<u64>,
    /// Writes until the disk is full, if it will be.
    writes_left: Option<u64>,
    /// Syncs until one fails, if one will.
    syncs_left: Option<u64>,
    /// Reads until one fails, if one will.
    reads_left: Option<u64>,
    is_dead: bool,
    /// The number of processes so far.
    starts: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum DirEntry {
    Dir,
    File(usize),
}

#[derive(Clone, Debug, Default)]
struct Inode {
    /// The content that processes read.
    current: Vec<u8>,
    /// The content on the disk.
    durable: Vec<u8>,
    /// Unsynced changes.
    changes: Vec<Change>,
}

#[derive(Clone, Debug)]
enum Change {
    Write(usize, Vec<u8>),
    Length(usize),
}

#[derive(Debug)]
struct SimFile {
    by: Mounted,
    inode: usize,
}

impl SimDisk {
    /// An empty disk. The seed determines all faults.
    pub fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(State {
            random: Random::new(seed),
            files: Vec::new(),
            names: BTreeMap::new(),
            durable_names: BTreeMap::new(),
            changes: Vec::new(),
            changes_left: None,
            writes_left: None,
            syncs_left: None,
            reads_left: None,
            is_dead: false,
            starts: 0,
        })))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // The state is consistent between any two statements, even after a panic.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The disk for the current process, until the next [`Self::restart`].
    pub fn mount(&self) -> Arc<dyn Disk> {
        Arc::new(Mounted { disk: self.clone(), start: self.state().starts })
    }

    /// Kills the process after this number of changes. Every call fails from then on.
    pub fn kill_after(&self, changes: u64) {
        self.state().changes_left = Some(changes);
    }

    pub fn is_dead(&self) -> bool {
        self.state().is_dead
    }

    /// Makes the disk full after this number of writes; `None` makes it never full.
    pub fn full_after(&self, writes: Option<u64>) {
        self.state().writes_left = writes;
    }

    /// Makes a sync fail after this number of others. As on Linux, its data counts as written from
    /// then on: it can be read, but no later sync writes it.
    pub fn fail_sync_after(&self, syncs: u64) {
        self.state().syncs_left = Some(syncs);
    }

    /// Makes a read fail after this number of others.
    pub fn fail_read_after(&self, reads: u64) {
        self.state().reads_left = Some(reads);
    }

    /// All files with their lengths in bytes, sorted by name.
    pub fn files(&self) -> Vec<(PathBuf, usize)> {
        let state = self.state();
        let length = |entry: &DirEntry| match entry {
            DirEntry::Dir => None,
            DirEntry::File(inode) => Some(state.files[*inode].current.len()),
        };
        state
            .names
            .iter()
            .filter_map(|(path, entry)| Some((path.clone(), length(entry)?)))
            .collect()
    }

    /// Flips a bit of a file, as a defective disk does.
    ///
    /// # Panics
    /// If there is no such file.
    pub fn flip_bit(&self, path: &Path, at: usize) -> FlippedBit {
        let entry = self.state().names.get(path).copied();
        let Some(DirEntry::File(inode)) = entry else { panic!("{} is not a file", path.display()) };
        let flipped = FlippedBit { inode, at };
        self.restore_bit(&flipped);
        flipped
    }

    /// Flips the bit back, if that part of the file still exists.
    pub fn restore_bit(&self, FlippedBit { inode, at }: &FlippedBit) {
        let file = &mut self.state().files[*inode];
        for content in [&mut file.current, &mut file.durable] {
            if let Some(byte) = content.get_mut(*at) {
                *byte ^= 0x10;
            }
        }
    }

    /// Deletes a file permanently.
    pub fn delete(&self, path: &Path) {
        let mut state = self.state();
        state.names.remove(path);
        state.durable_names.remove(path);
        state.changes.iter_mut().for_each(|change| change.retain(|(name, _)| name != path));
    }

    /// Ends the process in this way, if it still runs, and starts the next one. Clears all planned
    /// faults except for a full disk.
    pub fn restart(&self, end: ProcessEnd) {
        let mut state = self.state();
        let state = &mut *state;
        state.starts += 1;
        (state.is_dead, state.changes_left) = (false, None);
        (state.syncs_left, state.reads_left) = (None, None);
        if end == ProcessEnd::PowerLost {
            state.lose_power();
        }
    }
}

impl State {
    /// Counts one change. Fails if the process dies before the change is done.
    fn change(&mut self) -> io::Result<()> {
        match &mut self.changes_left {
            Some(0) => self.is_dead = true,
            Some(left) => *left -= 1,
            None => {}
        }
        self.check()
    }

    fn check(&self) -> io::Result<()> {
        if self.is_dead { Err(io::Error::other("this process is dead")) } else { Ok(()) }
    }

    fn use_space(&mut self) -> io::Result<()> {
        match count_down(&mut self.writes_left) {
            true => Err(io::ErrorKind::StorageFull.into()),
            false => Ok(()),
        }
    }

    /// Counts one sync. Fails if the process dies before it, or if the sync is planned to fail.
    fn sync(&mut self) -> io::Result<()> {
        self.change()?;
        match count_down(&mut self.syncs_left) {
            true => {
                self.syncs_left = None;
                Err(io::Error::other("the disk did not take it"))
            }
            false => Ok(()),
        }
    }

    fn set_names(&mut self, change: Vec<(PathBuf, Option<DirEntry>)>) {
        change.iter().for_each(|(path, entry)| set(&mut self.names, path, *entry));
        self.changes.push(change);
    }

    /// Checks that the parent directory of a path exists.
    fn check_above(&self, path: &Path) -> io::Result<()> {
        if self.is_dir(parent_dir(path)) { Ok(()) } else { Err(io::ErrorKind::NotFound.into()) }
    }

    fn is_dir(&self, path: &Path) -> bool {
        is_root(path) || self.names.get(path) == Some(&DirEntry::Dir)
    }

    fn lose_power(&mut self) {
        let kept = self.random.below(self.changes.len() as u64 + 1) as usize;
        for (path, entry) in self.changes.drain(..).take(kept).flatten() {
            set(&mut self.durable_names, &path, entry);
        }
        // Names in lost directories are lost too. Parent directories come first in this order.
        let mut names: BTreeMap<PathBuf, DirEntry> = BTreeMap::new();
        for (path, entry) in &self.durable_names {
            let dir = parent_dir(path);
            if is_root(dir) || names.get(dir) == Some(&DirEntry::Dir) {
                names.insert(path.clone(), *entry);
            }
        }
        (self.names, self.durable_names) = (names.clone(), names);
        for file in &mut self.files {
            file.lose_power(&mut self.random);
        }
    }
}

/// Decrements a counter. Returns true if it was zero.
fn count_down(left: &mut Option<u64>) -> bool {
    match left {
        Some(0) => true,
        Some(left) => {
            *left -= 1;
            false
        }
        None => false,
    }
}

fn is_root(path: &Path) -> bool {
    path == Path::new("/") || path == Path::new(".")
}

fn set(names: &mut BTreeMap<PathBuf, DirEntry>, path: &Path, entry: Option<DirEntry>) {
    match entry {
        Some(entry) => drop(names.insert(path.into(), entry)),
        None => drop(names.remove(path)),
    }
}

impl Inode {
    fn write(&mut self, bytes: &[u8], at: usize) {
        write(&mut self.current, bytes, at);
        self.changes.push(Change::Write(at, bytes.to_vec()));
    }

    fn sync(&mut self) {
        for change in self.changes.drain(..) {
            match change {
                Change::Length(bytes) => resize(&mut self.durable, bytes),
                Change::Write(at, bytes) => write(&mut self.durable, &bytes, at),
            }
        }
    }

    /// Writes a random part of the unsynced changes, and drops the others. With `with_lengths`, all
    /// changes of the length are written.
    fn sync_partially(&mut self, random: &mut Random, with_lengths: bool) {
        // All, none, or any of the changes, because a disk may write in any order.
        let odds = [0, 1, 5, 9, 10][random.below(5) as usize];
        let mut is_kept = || random.below(10) < odds;
        for change in self.changes.drain(..) {
            match change {
                Change::Length(bytes) if with_lengths || is_kept() => {
                    resize(&mut self.durable, bytes)
                }
                Change::Length(_) => {}
                Change::Write(at, bytes) => {
                    for (n, sector) in bytes.chunks(SECTOR_BYTES).enumerate() {
                        if is_kept() {
                            write(&mut self.durable, sector, at + n * SECTOR_BYTES);
                        }
                    }
                }
            }
        }
    }

    fn lose_power(&mut self, random: &mut Random) {
        self.sync_partially(random, false);
        self.current = self.durable.clone();
    }
}

fn write(content: &mut Vec<u8>, bytes: &[u8], at: usize) {
    if content.len() < at + bytes.len() {
        resize(content, at + bytes.len());
    }
    content[at..at + bytes.len()].copy_from_slice(bytes);
}

/// Resizes with zeros in one copy. `Vec::resize` writes byte by byte in a debug build.
fn resize(content: &mut Vec<u8>, length: usize) {
    content.truncate(length);
    content.extend_from_slice(&vec![0; length - content.len()]);
}

impl Mounted {
    /// The disk, if this process still runs.
    fn state(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = self.disk.state();
        state.check()?;
        if state.starts != self.start {
            return Err(io::Error::other("this process is dead, and there is another one"));
        }
        Ok(state)
    }
}

impl Disk for Mounted {
    fn new_dir(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state()?;
        if is_root(path) || state.names.contains_key(path) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        state.check_above(path)?;
        state.change()?;
        state.use_space()?;
        state.set_names(vec![(path.into(), Some(DirEntry::Dir))]);
        Ok(())
    }

    fn is_dir(&self, path: &Path) -> bool {
        self.state().is_ok_and(|state| state.is_dir(path))
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = self.state()?;
        let inode = match (state.names.get(path).copied(), mode) {
            (Some(_), OpenMode::New) => return Err(io::ErrorKind::AlreadyExists.into()),
            (None, OpenMode::Existing) => return Err(io::ErrorKind::NotFound.into()),
            (Some(DirEntry::Dir), _) => return Err(io::ErrorKind::IsADirectory.into()),
            (Some(DirEntry::File(inode)), _) => inode,
            (None, _) => {
                state.check_above(path)?;
                state.change()?;
                state.use_space()?;
                state.files.push(Inode::default());
                let inode = state.files.len() - 1;
                state.set_names(vec![(path.into(), Some(DirEntry::File(inode)))]);
                inode
            }
        };
        drop(state);
        let file = SimFile { by: self.clone(), inode };
        if mode == OpenMode::Empty && file.length()? > 0 {
            file.set_length(0)?;
        }
        Ok(Arc::new(file))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state()?;
        state.change()?;
        match state.names.get(path) {
            None => Err(io::ErrorKind::NotFound.into()),
            Some(DirEntry::Dir) => Err(io::ErrorKind::IsADirectory.into()),
            Some(DirEntry::File(_)) => {
                state.set_names(vec![(path.into(), None)]);
                Ok(())
            }
        }
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.state()?;
        state.check_above(to)?;
        let entry = match state.names.get(from) {
            Some(DirEntry::File(inode)) => DirEntry::File(*inode),
            Some(DirEntry::Dir) => return Err(io::ErrorKind::IsADirectory.into()),
            None => return Err(io::ErrorKind::NotFound.into()),
        };
        state.change()?;
        state.set_names(vec![(from.into(), None), (to.into(), Some(entry))]);
        Ok(())
    }

    fn names(&self, path: &Path) -> io::Result<Vec<String>> {
        let state = self.state()?;
        if !state.is_dir(path) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let inside = state.names.keys().filter(|name| parent_dir(name) == path);
        Ok(inside.filter_map(|name| name.file_name()?.to_str().map(String::from)).collect())
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state()?;
        if !state.is_dir(path) {
            return Err(io::ErrorKind::NotFound.into());
        }
        // A failed sync leaves the names unsynced: a file system whose journal cannot be written
        // accepts no more changes, and does not report them as done.
        state.sync()?;
        let state = &mut *state;
        let is_here = |change: &mut Vec<(PathBuf, _)>| {
            change.iter().any(|(name, _)| parent_dir(name) == path)
        };
        for (name, entry) in state.changes.extract_if(.., is_here).flatten() {
            set(&mut state.durable_names, &name, entry);
        }
        Ok(())
    }

    fn lock(&self, _: &Path) -> Result<FileLock, TryLockError> {
        // Earlier processes are dead, so the current one is alone.
        let state = self.state().map_err(TryLockError::Error)?;
        Ok(Box::new(state.starts))
    }

    fn free_bytes(&self, _: &Path) -> io::Result<u64> {
        self.state().map(|_| FREE_BYTES)
    }
}

impl SimFile {
    fn with<T>(&self, run: impl FnOnce(&mut State, usize) -> io::Result<T>) -> io::Result<T> {
        run(&mut *self.by.state()?, self.inode)
    }
}

impl DiskFile for SimFile {
    fn read_at(&self, out: &mut [u8], at: u64) -> io::Result<()> {
        self.with(|state, inode| {
            if count_down(&mut state.reads_left) {
                state.reads_left = None;
                return Err(io::Error::other("the disk did not give it"));
            }
            let found = state.files[inode].current.get(at as usize..at as usize + out.len());
            out.copy_from_slice(found.ok_or(io::ErrorKind::UnexpectedEof)?);
            Ok(())
        })
    }

    fn write_at(&self, bytes: &[u8], at: u64) -> io::Result<()> {
        self.with(|state, inode| {
            let room = state.use_space();
            let done = state.change().and(room);
            // A failed write may have been done in part.
            let part = if done.is_ok() { bytes.len() } else { state.random.index(bytes.len() + 1) };
            state.files[inode].write(&bytes[..part], at as usize);
            done
        })
    }

    fn length(&self) -> io::Result<u64> {
        self.with(|state, inode| Ok(state.files[inode].current.len() as u64))
    }

    fn set_length(&self, bytes: u64) -> io::Result<()> {
        self.with(|state, inode| {
            state.change()?;
            let bytes = bytes as usize;
            if bytes > state.files[inode].current.len() {
                state.use_space()?;
            }
            let file = &mut state.files[inode];
            resize(&mut file.current, bytes);
            file.changes.push(Change::Length(bytes));
            Ok(())
        })
    }

    fn sync(&self) -> io::Result<()> {
        self.with(|state, inode| {
            let synced = state.sync();
            let file = &mut state.files[inode];
            match &synced {
                Ok(()) => file.sync(),
                // The process died before the sync.
                Err(_) if state.is_dead => {}
                // As with names, a new length is not reported as written and then lost.
                Err(_) => file.sync_partially(&mut state.random, true),
            }
            synced
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(disk: &SimDisk) -> Arc<dyn DiskFile> {
        disk.mount().make_dir(Path::new("a/b")).expect("the process is alive");
        let file =
            disk.mount().open(Path::new("a/b/c"), OpenMode::Any).expect("the process is alive");
        disk.mount().sync_dir(Path::new("a/b")).expect("the process is alive");
        file
    }

    fn content(disk: &SimDisk) -> Vec<u8> {
        disk.mount().read(Path::new("a/b/c")).expect("the file survived")
    }

    #[test]
    fn synced_data_survives_a_power_loss_and_other_data_may_not() {
        let (mut lost, mut kept, mut torn) = (0, 0, 0);
        for seed in 0..100 {
            let disk = SimDisk::new(seed);
            let file = file(&disk);
            file.write_at(&[1; 2000], 0).expect("the process is alive");
            file.sync().expect("the process is alive");
            file.write_at(&[2; 2000], 2000).expect("the process is alive");
            disk.kill_after(1);
            file.write_at(&[3; 10], 4000).expect("the process is alive");
            assert!(file.sync().is_err() && disk.is_dead());
            disk.restart(ProcessEnd::PowerLost);
            assert!(file.length().is_err(), "a file of the earlier start is dead");
            let bytes = content(&disk);
            assert_eq!(bytes[..2000], [1; 2000]);
            match bytes[2000..].iter().filter(|byte| **byte == 2).count() {
                0 => lost += 1,
                2000 => kept += 1,
                _ => torn += 1,
            }
        }
        assert!(lost > 0 && kept > 0 && torn > 0);
    }

    #[test]
    fn data_of_a_killed_process_is_readable_but_may_be_lost_with_the_power() {
        let lost = (0..20).filter(|seed| {
            let disk = SimDisk::new(*seed);
            file(&disk).write_at(&[1; 100], 0).expect("the process is alive");
            disk.restart(ProcessEnd::Killed);
            assert_eq!(content(&disk), [1; 100], "the next process can read the data");
            disk.restart(ProcessEnd::PowerLost);
            content(&disk).is_empty()
        });
        assert!((1..20).contains(&lost.count()));
    }

    #[test]
    fn a_later_sync_does_not_write_the_data_of_a_failed_one() {
        let lost = (0..20).filter(|seed| {
            let disk = SimDisk::new(*seed);
            let file = file(&disk);
            file.write_at(&[1; 100], 0).expect("the process is alive");
            disk.fail_sync_after(0);
            assert!(file.sync().is_err());
            file.sync().expect("once");
            assert_eq!(content(&disk), [1; 100]);
            disk.restart(ProcessEnd::PowerLost);
            content(&disk).is_empty()
        });
        assert!((1..20).contains(&lost.count()));
    }

    #[test]
    fn an_unsynced_directory_is_lost_with_its_content() {
        let lost = (0..20).filter(|seed| {
            let disk = SimDisk::new(*seed);
            disk.mount().new_dir(Path::new("a")).expect("the process is alive");
            let file =
                disk.mount().open(Path::new("a/b"), OpenMode::New).expect("the process is alive");
            file.sync().expect("the process is alive");
            disk.mount().sync_dir(Path::new("a")).expect("the process is alive");
            disk.restart(ProcessEnd::PowerLost);
            !disk.mount().is_dir(Path::new("a"))
                && disk.mount().open(Path::new("a/b"), OpenMode::Existing).is_err()
        });
        assert!((1..20).contains(&lost.count()));
    }

    #[test]
    fn created_directories_survive_after_an_earlier_process_was_killed_at_any_point() {
        for (seed, changes) in (0..200).map(|seed| (seed, seed % 8)) {
            let disk = SimDisk::new(seed);
            disk.kill_after(changes);
            let made = disk.mount().make_dir(Path::new("a/b/c"));
            assert_eq!(made.is_err(), disk.is_dead());
            disk.restart(ProcessEnd::Killed);
            disk.mount().make_dir(Path::new("a/b/c")).expect("the process is alive");
            disk.restart(ProcessEnd::PowerLost);
            assert!(disk.mount().is_dir(Path::new("a/b/c")), "seed {seed}");
        }
    }
}
