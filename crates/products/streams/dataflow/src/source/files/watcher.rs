//! Learns from inotify which files have changed. Polling finds the changes that it misses.

use rustix::{
    fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags},
    io::Errno,
};
use std::{
    collections::{BTreeSet, HashMap, HashSet},
    ffi::OsStr,
    mem::MaybeUninit,
    os::{fd::OwnedFd, unix::ffi::OsStrExt},
    path::{Path, PathBuf},
};

/// Events that one call reads. The kernel's queue has as many.
const EVENTS: usize = 16_384;

pub(super) struct Watcher {
    inotify: OwnedFd,
    /// Symbolic links give one directory several paths.
    directories: HashMap<i32, BTreeSet<PathBuf>>,
}

#[derive(Default)]
pub(super) struct Changes {
    /// In the order of their first events.
    pub(super) files: Vec<PathBuf>,
    pub(super) has_directories: bool,
    /// Whether events were lost.
    pub(super) has_gaps: bool,
}

impl Watcher {
    pub(super) fn new() -> Option<Self> {
        let inotify = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)
            .inspect_err(|error| tracing::warn!(%error, "no inotify, so a source polls its files"));
        Some(Self { inotify: inotify.ok()?, directories: HashMap::new() })
    }

    pub(super) fn descriptor(&self) -> std::io::Result<OwnedFd> {
        self.inotify.try_clone()
    }

    /// Returns whether the directory is watched from now on, and was not before.
    pub(super) fn watch(&mut self, directory: &Path) -> bool {
        let flags = WatchFlags::MODIFY | WatchFlags::CREATE | WatchFlags::MOVED_TO;
        match inotify::add_watch(&self.inotify, directory, flags) {
            Ok(watch) => self.directories.entry(watch).or_default().insert(directory.into()),
            Err(error) => {
                tracing::debug!(%error, ?directory, "a source polls a directory");
                false
            }
        }
    }

    pub(super) fn changes(&mut self) -> Changes {
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut events = inotify::Reader::new(&self.inotify, &mut buffer);
        let (mut changes, mut seen) = (Changes::default(), HashSet::new());
        for _ in 0..EVENTS {
            let event = match events.next() {
                Ok(event) => event,
                Err(Errno::AGAIN) => return changes,
                Err(_) => break,
            };
            changes.has_gaps |= event.events().contains(ReadFlags::QUEUE_OVERFLOW);
            if event.events().contains(ReadFlags::IGNORED) {
                self.directories.remove(&event.wd());
            }
            match (self.directories.get(&event.wd()), event.file_name()) {
                (Some(paths), Some(name)) if !event.events().contains(ReadFlags::ISDIR) => {
                    let files = paths.iter().map(|it| it.join(OsStr::from_bytes(name.to_bytes())));
                    changes.files.extend(files.filter(|file| seen.insert(file.clone())));
                }
                _ => changes.has_directories = true,
            }
        }
        Changes { has_gaps: true, ..changes }
    }
}
