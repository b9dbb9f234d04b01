//! Holds the large inputs that all tasks of a job read, such as a model's weights, once for a node.
//!
//! A file that finds no room in memory is mapped from the disk. So no task waits for another job's
//! memory, and a small validator can rerun what a large worker ran.

use bytes::Bytes;
use concurrency::{lock, try_blocking};
use execution::{MemoryBudget, MemoryShare};
use objects::Cid;
use protocol::{Input, NoResult, port::SpillDir};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    sync::{Notify, OnceCell, OwnedSemaphorePermit, Semaphore},
    task::JoinSet,
    time::timeout,
};

/// Each task reads smaller files by itself. Jobs that differ only in those share one set.
pub(super) const LARGE_BYTES: u64 = 4 << 20;
/// How long a set stays after a task last asked for it, unless another set needs its memory.
const IDLE_TIME: Duration = Duration::from_secs(120);

/// Files with the sizes that a job claims for them.
pub(super) type FileSet = BTreeSet<(Cid, u64)>;
type Reservation = (OwnedSemaphorePermit, MemoryShare);

/// The inputs that are worth sharing.
pub(super) fn large_files(common: &[Input]) -> FileSet {
    let large = common.iter().filter(|input| input.size_bytes >= LARGE_BYTES);
    large.map(|input| (input.cid, input.size_bytes)).collect()
}

pub(super) struct SharedInputs {
    pub(super) spill_dir: Option<SpillDir>,
    free_kib: Arc<Semaphore>,
    /// Only one file at a time passes through the memory on its way to the disk.
    spill_turn: Semaphore,
    sets: Arc<Mutex<BTreeMap<FileSet, Arc<SharedFiles>>>>,
    /// Each removes one set once that is idle.
    timers: Mutex<JoinSet<()>>,
}

/// The content of one set. Its memory stays reserved until the last holder drops it.
#[derive(Default)]
pub(super) struct SharedFiles {
    content: OnceCell<BTreeMap<Cid, (Bytes, Option<Reservation>)>>,
    used: Arc<Notify>,
}

impl SharedFiles {
    pub(super) fn get(&self, cid: &Cid) -> Option<Bytes> {
        Some(self.content.get()?.get(cid)?.0.clone())
    }
}

impl SharedInputs {
    pub(super) fn new(memory_bytes: u64) -> Self {
        Self {
            spill_dir: None,
            free_kib: Arc::new(Semaphore::new((memory_bytes / 1024) as usize)),
            spill_turn: Semaphore::new(1),
            sets: Arc::default(),
            timers: Mutex::default(),
        }
    }

    /// The content of a set. Only the first task calls `read`.
    pub(super) async fn load<F: Future<Output = Result<Bytes, NoResult>>>(
        &self,
        files: &FileSet,
        budget: &MemoryBudget,
        read: impl Fn(Cid, u64) -> F,
    ) -> Result<Arc<SharedFiles>, NoResult> {
        if files.is_empty() {
            return Ok(Arc::default());
        }
        let shared = lock(&self.sets)
            .entry(files.clone())
            .or_insert_with(|| self.new_set(files.clone()))
            .clone();
        shared.used.notify_one();
        let load = || async {
            let mut content = BTreeMap::new();
            for &(cid, size_bytes) in files {
                let memory = self.reserve(size_bytes);
                let share = budget.reserve(size_bytes)?;
                let bytes = match memory {
                    Some(_) => read(cid, size_bytes).await?,
                    None => self.spill(read(cid, size_bytes)).await?,
                };
                content.insert(cid, (bytes, memory.zip(Some(share))));
            }
            Ok::<_, NoResult>(content)
        };
        shared.content.get_or_try_init(load).await?;
        Ok(shared)
    }

    fn new_set(&self, files: FileSet) -> Arc<SharedFiles> {
        let shared = Arc::<SharedFiles>::default();
        let set = Arc::downgrade(&shared);
        let used = shared.used.clone();
        let sets = self.sets.clone();
        let mut timers = lock(&self.timers);
        while timers.try_join_next().is_some() {}
        timers.spawn(async move {
            while set.strong_count() > 0 {
                let is_idle = timeout(IDLE_TIME, used.notified()).await.is_err();
                let mut sets = lock(&sets);
                if is_idle && set.strong_count() == 1 {
                    sets.remove(&files);
                }
            }
        });
        shared
    }

    /// Drops the sets that no task holds.
    pub(super) fn drop_idle(&self) {
        lock(&self.sets).retain(|_, set| Arc::strong_count(set) > 1);
    }

    fn reserve(&self, size_bytes: u64) -> Option<OwnedSemaphorePermit> {
        let kib = u32::try_from(size_bytes.div_ceil(1024)).ok()?;
        let reserve = || self.free_kib.clone().try_acquire_many_owned(kib).ok();
        reserve().or_else(|| {
            self.drop_idle();
            reserve()
        })
    }

    async fn spill(
        &self,
        read: impl Future<Output = Result<Bytes, NoResult>>,
    ) -> Result<Bytes, NoResult> {
        let SpillDir { path, reserve_bytes } =
            self.spill_dir.clone().ok_or(NoResult::HostOutOfMemory)?;
        let _turn = self.spill_turn.acquire().await;
        let bytes = read.await?;
        let map = move || {
            let free_bytes = data_dir::machine::free_bytes(&path)?.saturating_sub(reserve_bytes);
            anyhow::ensure!(free_bytes >= bytes.len() as u64, "the disk is full");
            Ok(execution::map_input(&bytes, &path)?)
        };
        try_blocking(map).await.unwrap_or_else(|panic| Err(panic.into())).map_err(|error| {
            tracing::warn!(%error, "a large input fits neither into memory nor on the disk");
            NoResult::HostOutOfMemory
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::{join, ready};
    use objects::Codec;
    use std::cell::Cell;

    fn cid(name: &str) -> Cid {
        Cid::of(Codec::Raw, name.as_bytes())
    }

    fn set(name: &str) -> FileSet {
        [(cid(name), LARGE_BYTES)].into()
    }

    #[tokio::test(start_paused = true)]
    async fn a_set_is_read_once_and_leaves_when_it_is_idle_or_in_the_way() {
        let (inputs, reads) = (SharedInputs::new(LARGE_BYTES), Cell::new(0));
        let budget = MemoryBudget::new(LARGE_BYTES);
        let read = |_, _| {
            reads.set(reads.get() + 1);
            ready(Ok(Bytes::from("weights")))
        };
        drop(
            join(inputs.load(&set("a"), &budget, read), inputs.load(&set("a"), &budget, read))
                .await,
        );
        let content = inputs.load(&set("a"), &budget, read).await.unwrap().get(&cid("a"));
        assert_eq!((reads.get(), content), (1, Some("weights".into())));
        inputs.load(&set("b"), &budget, read).await.unwrap();
        assert_eq!((reads.get(), inputs.free_kib.available_permits()), (2, 0));
        assert!(!budget.is_unused());
        assert!(timeout(2 * IDLE_TIME, inputs.free_kib.acquire()).await.is_ok());
    }

    #[tokio::test]
    async fn a_set_goes_to_the_disk_while_another_holds_the_memory() {
        let (mut inputs, dir) = (SharedInputs::new(LARGE_BYTES), tempfile::tempdir().unwrap());
        let budget = MemoryBudget::new(2 * LARGE_BYTES);
        let read = |cid: Cid, _| ready(Ok(cid.to_string().into()));
        let _running = inputs.load(&set("a"), &budget, read).await.unwrap();
        inputs.spill_dir = Some(SpillDir { path: dir.path().into(), reserve_bytes: u64::MAX });
        assert_eq!(
            inputs.load(&set("b"), &budget, read).await.err(),
            Some(NoResult::HostOutOfMemory)
        );
        inputs.spill_dir = Some(SpillDir { path: dir.path().into(), reserve_bytes: 0 });
        let mapped = inputs.load(&set("b"), &budget, read).await.unwrap();
        assert_eq!(mapped.get(&cid("b")).unwrap(), cid("b").to_string());
        assert_eq!(dir.path().read_dir().unwrap().count(), 0);
        assert!(budget.reserve(LARGE_BYTES).is_ok(), "a mapped file holds no memory");
    }
}
