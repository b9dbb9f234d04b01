//! Keeps the files of one borrower within its share of the disk.
//!
//! The share holds what is stored, which is environments and images, and the claims of work in
//! progress. The stored things that were used longest ago make room for claims. Most functions block.

use crate::{
    ids::Ids,
    images::Images,
    linux::{Environments, LinuxError},
    running_box::deleted_bytes,
    state,
};
use concurrency::{lock, read_lock, write_lock};
use protocol::port::Blobs;
use rustix::fs::MemfdFlags;
use std::{
    collections::BTreeMap,
    fs::File,
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, RwLock, RwLockReadGuard},
    time::{Duration, Instant},
};

/// A running box is measured this often, and sooner if the free space of the disk falls.
const MEASURE_INTERVAL: Duration = Duration::from_secs(1);
/// With many files, the pause is this many times as long as a measurement.
const PAUSE_FACTOR: u32 = 20;

pub(crate) struct DiskShare {
    dir: PathBuf,
    pub(crate) environments_dir: PathBuf,
    pub(crate) service_images: Arc<Images>,
    pub(crate) task_images: Arc<Images>,
    counts: Mutex<Counts>,
    /// One thread at a time measures or removes what is stored.
    turn: Mutex<()>,
    /// Installations and unpackings hold it, because they go on for a moment after a stop.
    writers: RwLock<()>,
}

#[derive(Default)]
struct Counts {
    limit_bytes: u64,
    /// `None` before the first measurement.
    stored_bytes: Option<u64>,
    claims: BTreeMap<u64, Claimed>,
    next_id: u64,
}

struct Claimed {
    bytes: u64,
    /// Whether a box writes to it, which the node could stop.
    is_watched: bool,
}

/// Space that counts against the share until this is dropped.
pub(crate) struct DiskClaim {
    share: Arc<DiskShare>,
    id: u64,
}

/// Claims all that boxes add to a directory.
pub(crate) struct DiskWatch {
    pub(crate) claim: DiskClaim,
    dir: PathBuf,
    /// What the directory had at the start, which other claims cover.
    given_bytes: u64,
    /// A smaller share holds only for later tasks.
    first_limit_bytes: u64,
    next: Mutex<NextMeasurement>,
}

/// It is due at this time, or when the disk has less space or fewer inodes.
struct NextMeasurement {
    at: Instant,
    free_bytes: u64,
    free_inodes: u64,
}

impl DiskShare {
    pub(super) fn new(dir: PathBuf, limit_bytes: u64, ids: Ids, blobs: &Arc<dyn Blobs>) -> Self {
        // Images of one user do not serve boxes with several, nor the other way round.
        let images = dir.join(if ids == Ids::Range { "images" } else { "one-user-images" });
        Self {
            environments_dir: dir.join("environments"),
            service_images: Arc::new(Images::new(images, u64::MAX, ids, blobs.clone())),
            task_images: Arc::new(Images::for_tasks(
                dir.join("task-images"),
                u64::MAX,
                ids,
                blobs.clone(),
            )),
            dir,
            counts: Mutex::new(Counts { limit_bytes, ..Counts::default() }),
            turn: Mutex::default(),
            writers: RwLock::default(),
        }
    }

    pub(super) fn set_limit(&self, limit_bytes: u64) {
        lock(&self.counts).limit_bytes = limit_bytes;
    }

    /// The most that a new claim could get.
    pub(crate) fn unclaimed_bytes(&self) -> u64 {
        let counts = lock(&self.counts);
        counts.limit_bytes.saturating_sub(counts.claimed_bytes())
    }

    pub(super) fn counted_bytes(&self) -> u64 {
        let counts = lock(&self.counts);
        counts.claimed_bytes().saturating_add(counts.stored_bytes.unwrap_or(0))
    }

    pub(super) fn measure_all(&self) -> io::Result<u64> {
        state::distinct_bytes(&self.dir)
    }

    pub(crate) fn begin_writing(&self) -> RwLockReadGuard<'_, ()> {
        read_lock(&self.writers)
    }

    pub(super) fn remove_all(&self) -> io::Result<()> {
        let _alone = write_lock(&self.writers);
        let _turn = lock(&self.turn);
        lock(&self.counts).stored_bytes = None;
        state::remove_tree(&self.dir)
    }

    /// Fails if the files cannot fit, whatever else ends or is removed.
    pub(crate) fn check_size(&self, bytes: u64) -> Result<(), LinuxError> {
        let limit_bytes = lock(&self.counts).limit_bytes;
        if bytes > limit_bytes { Err(LinuxError::ShareFull(limit_bytes)) } else { Ok(()) }
    }

    pub(crate) fn claim(self: &Arc<Self>, bytes: u64) -> Result<DiskClaim, LinuxError> {
        let _turn = lock(&self.turn);
        let limit_bytes = lock(&self.counts).limit_bytes;
        // Nothing is removed in vain, and no running box is blamed for a claim that fails.
        if bytes > self.unclaimed_bytes() || !self.make_room(limit_bytes.saturating_sub(bytes))? {
            return Err(LinuxError::ShareFull(limit_bytes));
        }
        Ok(self.insert(Claimed { bytes, is_watched: false }))
    }

    pub(crate) fn watch(self: &Arc<Self>, dir: &Path) -> io::Result<Arc<DiskWatch>> {
        let next = NextMeasurement { at: Instant::now(), free_bytes: 0, free_inodes: 0 };
        let first_limit_bytes = lock(&self.counts).limit_bytes;
        Ok(Arc::new(DiskWatch {
            given_bytes: state::distinct_bytes(dir)?,
            claim: self.insert(Claimed { bytes: 0, is_watched: true }),
            dir: dir.into(),
            first_limit_bytes,
            next: Mutex::new(next),
        }))
    }

    fn insert(self: &Arc<Self>, claimed: Claimed) -> DiskClaim {
        let mut counts = lock(&self.counts);
        let id = counts.next_id;
        counts.next_id += 1;
        counts.claims.insert(id, claimed);
        DiskClaim { share: self.clone(), id }
    }

    fn measure_stored(&self) -> io::Result<u64> {
        let environments = Environments::at(&self.environments_dir).built_dir();
        Ok(state::distinct_bytes(&environments)?
            + self.service_images.stored_bytes()?
            + self.task_images.stored_bytes()?)
    }

    /// Removes unused environments and images until all takes at most `max_bytes`. Returns whether
    /// it does. The caller has the turn.
    fn make_room(&self, max_bytes: u64) -> io::Result<bool> {
        let measure =
            || self.measure_stored().map(|bytes| lock(&self.counts).stored_bytes = Some(bytes));
        if lock(&self.counts).stored_bytes.is_none() {
            measure()?;
        }
        if self.counted_bytes() <= max_bytes {
            return Ok(true);
        }
        let environments = Environments::at(&self.environments_dir);
        let mut stored = Vec::new();
        stored.extend(environments.last_uses()?.into_iter().map(|(used, dir)| (used, dir, None)));
        for images in [&self.service_images, &self.task_images] {
            let whole = images.whole()?.into_iter();
            stored.extend(whole.map(|(used, _, dir)| (used, dir, Some(images))));
        }
        stored.sort_by_key(|(used, ..)| *used);
        for (_, dir, images) in stored {
            let is_removed = match images {
                Some(images) => images.remove_if_unused(&dir)?,
                None => environments.remove_if_unused(&dir)?.is_some(),
            };
            if is_removed {
                measure()?;
            }
            if self.counted_bytes() <= max_bytes {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

impl Counts {
    fn claimed_bytes(&self) -> u64 {
        self.claims.values().map(|claimed| claimed.bytes).fold(0, u64::saturating_add)
    }

    fn of(&mut self, claim: &DiskClaim) -> &mut Claimed {
        self.claims.get_mut(&claim.id).expect("only the end of a claim removes it")
    }
}

impl DiskClaim {
    /// `publish` turns the claimed files into an environment or an image. They then count as stored.
    pub(crate) fn store(&self, publish: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let _turn = lock(&self.share.turn);
        publish()?;
        let stored_bytes = self.share.measure_stored()?;
        let mut counts = lock(&self.share.counts);
        counts.stored_bytes = Some(stored_bytes);
        counts.of(self).bytes = 0;
        Ok(())
    }
}

impl Drop for DiskClaim {
    fn drop(&mut self) {
        lock(&self.share.counts).claims.remove(&self.id);
    }
}

impl DiskWatch {
    /// Fails if the share is exceeded, and no other running box has written more.
    pub(crate) fn check(&self, supervisor: u32, has_ended: bool) -> Result<(), LinuxError> {
        let share = &self.claim.share;
        let limit_bytes = lock(&share.counts).limit_bytes.max(self.first_limit_bytes);
        let mut next = lock(&self.next);
        let disk = rustix::fs::statvfs(&self.dir).map_err(io::Error::from)?;
        let free_bytes = disk.f_bfree * disk.f_frsize;
        let began = Instant::now();
        if has_ended
            || began >= next.at
            || free_bytes < next.free_bytes
            || disk.f_ffree < next.free_inodes
        {
            let bytes = self.measure(supervisor)?;
            lock(&share.counts).of(&self.claim).bytes = bytes;
            let pause = MEASURE_INTERVAL.max(began.elapsed() * PAUSE_FACTOR);
            let _turn = lock(&share.turn);
            share.make_room(limit_bytes)?;
            let room_bytes = limit_bytes.saturating_sub(share.counted_bytes());
            *next = NextMeasurement {
                at: Instant::now() + pause,
                free_bytes: free_bytes.saturating_sub(room_bytes),
                free_inodes: disk.f_ffree.saturating_sub(room_bytes / state::MIN_BYTES),
            };
        }
        let is_largest = {
            let mut counts = lock(&share.counts);
            let own_bytes = counts.of(&self.claim).bytes;
            counts.claims.values().all(|other| !other.is_watched || other.bytes <= own_bytes)
        };
        if is_largest && share.counted_bytes() > limit_bytes {
            let _turn = lock(&share.turn);
            if !share.make_room(limit_bytes)? {
                return Err(LinuxError::ShareFull(limit_bytes));
            }
        }
        Ok(())
    }

    /// No box writes to the directory any more, but its files still count.
    pub(crate) fn finish(&self) {
        lock(&self.claim.share.counts).of(&self.claim).is_watched = false;
    }

    fn measure(&self, supervisor: u32) -> io::Result<u64> {
        // gVisor keeps a task's memory in files without names, too.
        let memory = File::from(rustix::fs::memfd_create("device", MemfdFlags::CLOEXEC)?);
        let memory_device = memory.metadata()?.dev();
        let named_bytes = state::distinct_bytes(&self.dir)?.saturating_sub(self.given_bytes);
        Ok(named_bytes + deleted_bytes(supervisor, |device| device != memory_device))
    }
}
