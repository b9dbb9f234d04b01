//! Keeps recently read files open, so that the source can finish them after a rename or deletion.

use super::{entry::Entry, progress::FileId, resolved_path::ResolvedPath};
use rustix::{
    fs::{Mode, OFlags},
    process::{Resource, getrlimit},
};
use std::{
    collections::HashMap,
    fs::{self, File},
    io::{self, ErrorKind},
    os::fd::AsRawFd,
    path::Path,
    sync::Arc,
    time::Instant,
};

const MAX_FILES: u64 = 1_024;
/// One source takes at most 1/`SHARE` of the node's descriptors.
const SHARE: u64 = 16;

pub(super) struct OpenFiles {
    files: HashMap<FileId, (Arc<File>, Instant)>,
    capacity: usize,
}

impl OpenFiles {
    pub(super) fn new() -> Self {
        let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        Self { files: HashMap::new(), capacity: (limit / SHARE).clamp(1, MAX_FILES) as usize }
    }

    /// Fails with `NotFound` if the file is closed and has left its place.
    pub(super) fn get(&self, entry: &Entry) -> io::Result<Arc<File>> {
        if let Some((file, _)) = self.files.get(&entry.id) {
            return Ok(file.clone());
        }
        // A link may have replaced a directory of the place during the scan.
        let target = ResolvedPath::of(&entry.place)?;
        if FileId::of(&target.metadata) != entry.id {
            return Err(ErrorKind::NotFound.into());
        }
        target.check_links()?;
        // A named pipe that has taken the place would wait for a writer.
        let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
        let file = File::from(rustix::fs::open(&entry.place, flags, Mode::empty())?);
        let is_same = FileId::of(&file.metadata()?) == entry.id;
        if is_same { Ok(Arc::new(file)) } else { Err(ErrorKind::NotFound.into()) }
    }

    /// Keeps a file open. At the limit it replaces the least recently used one that `may_close`.
    pub(super) fn keep(
        &mut self,
        id: FileId,
        file: Arc<File>,
        now: Instant,
        may_close: impl Fn(&FileId) -> bool,
    ) {
        if self.files.len() >= self.capacity && !self.files.contains_key(&id) {
            let mut idle: Vec<_> = self.files.iter().map(|(id, (_, used))| (*used, *id)).collect();
            idle.retain(|(_, id)| may_close(id));
            idle.sort_unstable();
            // Closing several at once spreads the cost of the search.
            for (_, id) in idle.iter().take(self.capacity.div_ceil(8)) {
                self.files.remove(id);
            }
            if idle.is_empty() {
                return;
            }
        }
        self.files.insert(id, (file, now));
    }

    pub(super) fn retain(&mut self, stays: impl Fn(&FileId) -> bool) {
        self.files.retain(|id, _| stays(id));
    }

    /// Asks the kernel where an open file is. A stale handle of a network file system gives `None`.
    pub(super) fn find(&self, id: FileId, last_place: &Path, now: Instant) -> Option<Entry> {
        let (file, _) = self.files.get(&id)?;
        let link = fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd()));
        let link = link.unwrap_or_else(|_| last_place.into());
        let is_detached = !fs::metadata(&link).is_ok_and(|there| FileId::of(&there) == id);
        let place = match link.to_str().and_then(|link| link.strip_suffix(" (deleted)")) {
            _ if !is_detached => link.as_path(),
            Some(place) => Path::new(place),
            None => last_place,
        };
        Some(Entry { is_detached, ..Entry::new(place.into(), file.metadata().ok()?, now) })
    }
}
