//! Learns from inotify which files have changed. Polling finds what it misses.

use rustix::{
    fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags},
    io::Errno,
};
use std::{
    collections::{BTreeSet, HashMap},
    ffi::OsStr,
    mem::MaybeUninit,
    os::{fd::OwnedFd, unix::ffi::OsStrExt},
    path::{Path, PathBuf},
};

/// Events that one call reads. The kernel's queue has as many.
const EVENTS: usize = 16_384;

pub(super) struct Watcher {
    inotify: OwnedFd,
    directories: HashMap<i32, PathBuf>,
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
            Ok(watch) => self.directories.insert(watch, directory.into()).is_none(),
            Err(error) => {
                tracing::debug!(%error, ?directory, "a source polls a directory");
                false
            }
        }
    }

    /// Adds the files that have changed to `files`. Returns false if others may have changed, too.
    pub(super) fn changes(&mut self, files: &mut BTreeSet<PathBuf>) -> bool {
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut events = inotify::Reader::new(&self.inotify, &mut buffer);
        let mut is_all = true;
        for _ in 0..EVENTS {
            let event = match events.next() {
                Ok(event) => event,
                Err(error) => return is_all && error == Errno::AGAIN,
            };
            if event.events().contains(ReadFlags::IGNORED) {
                self.directories.remove(&event.wd());
            }
            match (self.directories.get(&event.wd()), event.file_name()) {
                (Some(directory), Some(name)) if !event.events().contains(ReadFlags::ISDIR) => {
                    files.insert(directory.join(OsStr::from_bytes(name.to_bytes())));
                }
                _ => is_all = false,
            }
        }
        false
    }
}
