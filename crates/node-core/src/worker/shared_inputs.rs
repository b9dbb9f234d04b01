//! Keeps the large inputs that all tasks of a job read, such as a model's weights, in memory once.

use bytes::Bytes;
use concurrency::lock;
use objects::Cid;
use protocol::{Input, NoResult};
use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::{Arc, Mutex, Weak},
    time::Duration,
};
use tokio::{
    sync::{Notify, OnceCell, OwnedSemaphorePermit, Semaphore},
    task::JoinSet,
    time::{sleep, timeout},
};

/// Each task reads smaller files by itself. Jobs that differ only in those share one set.
const LARGE_BYTES: u64 = 4 << 20;
/// How long a set stays after a task last asked for it, unless another set needs its memory.
const IDLE_TIME: Duration = Duration::from_secs(120);
/// How often a task that waits for memory asks the other sets to leave.
const EVICTION_INTERVAL: Duration = Duration::from_secs(1);

/// Files with the sizes that a job claims for them.
pub(super) type FileSet = BTreeSet<(Cid, u64)>;

pub(super) struct SharedInputs {
    limit_kib: u32,
    free_kib: Arc<Semaphore>,
    sets: Mutex<BTreeMap<FileSet, Weak<SharedFiles>>>,
    /// Each holds one set between its tasks.
    keepers: Mutex<JoinSet<()>>,
    evict: Arc<Notify>,
}

/// The content of one set. Its memory stays reserved until the last holder drops it.
#[derive(Default)]
pub(super) struct SharedFiles {
    content: OnceCell<(BTreeMap<Cid, Bytes>, OwnedSemaphorePermit)>,
    used: Notify,
}

impl SharedFiles {
    pub(super) fn get(&self, cid: &Cid) -> Option<Bytes> {
        self.content.get()?.0.get(cid).cloned()
    }
}

impl SharedInputs {
    pub(super) fn new(limit_bytes: u64) -> Self {
        let limit_kib = u32::try_from(limit_bytes / 1024).unwrap_or(u32::MAX);
        Self {
            limit_kib,
            free_kib: Arc::new(Semaphore::new(limit_kib as usize)),
            sets: Mutex::default(),
            keepers: Mutex::default(),
            evict: Arc::default(),
        }
    }

    /// The inputs that are worth sharing. Empty if they can never fit.
    pub(super) fn choose(&self, common: &[Input]) -> FileSet {
        let large = common.iter().filter(|input| input.size_bytes >= LARGE_BYTES);
        let files = large.map(|input| (input.cid, input.size_bytes)).collect();
        if size_kib(&files) <= self.limit_kib { files } else { FileSet::new() }
    }

    /// The content of a chosen set. Only the first task calls `read`, once there is room.
    pub(super) async fn load<F: Future<Output = Result<Bytes, NoResult>>>(
        &self,
        files: &FileSet,
        read: impl Fn(Cid, u64) -> F,
    ) -> Result<Arc<SharedFiles>, NoResult> {
        if files.is_empty() {
            return Ok(Arc::default());
        }
        let shared = self.entry(files);
        let load = || async {
            let memory = self.reserve(size_kib(files)).await?;
            let mut content = BTreeMap::new();
            for (cid, size_bytes) in files {
                content.insert(*cid, read(*cid, *size_bytes).await?);
            }
            self.keep(shared.clone());
            Ok::<_, NoResult>((content, memory))
        };
        shared.content.get_or_try_init(load).await?;
        shared.used.notify_one();
        Ok(shared)
    }

    fn entry(&self, files: &FileSet) -> Arc<SharedFiles> {
        let mut sets = lock(&self.sets);
        sets.retain(|_, set| set.strong_count() > 0);
        sets.get(files).and_then(Weak::upgrade).unwrap_or_else(|| {
            let shared = Arc::default();
            sets.insert(files.clone(), Arc::downgrade(&shared));
            shared
        })
    }

    /// Waits until the running tasks of other sets have ended. Their wall time bounds that.
    async fn reserve(&self, kib: u32) -> Result<OwnedSemaphorePermit, NoResult> {
        if let Ok(memory) = self.free_kib.clone().try_acquire_many_owned(kib) {
            return Ok(memory);
        }
        let mut memory = pin!(self.free_kib.clone().acquire_many_owned(kib));
        loop {
            // New tasks of loaded sets queue behind this one, so that a long job cannot starve it.
            let is_loading = |set: Arc<SharedFiles>| !set.content.initialized();
            lock(&self.sets).retain(|_, set| set.upgrade().is_some_and(is_loading));
            self.evict.notify_waiters();
            if let Ok(memory) = timeout(EVICTION_INTERVAL, &mut memory).await {
                return memory.map_err(|_| NoResult::Cancelled);
            }
        }
    }

    fn keep(&self, shared: Arc<SharedFiles>) {
        let evict = self.evict.clone();
        let mut keepers = lock(&self.keepers);
        while keepers.try_join_next().is_some() {}
        keepers.spawn(async move {
            loop {
                tokio::select! {
                    () = shared.used.notified() => {}
                    () = evict.notified() => return,
                    () = sleep(IDLE_TIME) => return,
                }
            }
        });
    }
}

fn size_kib(files: &FileSet) -> u32 {
    let kib = files.iter().map(|(_, bytes)| bytes.div_ceil(1024)).fold(0, u64::saturating_add);
    u32::try_from(kib).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::{join, ready};
    use objects::Codec;
    use std::cell::Cell;

    fn input(name: &str, size_bytes: u64) -> Input {
        Input { name: name.into(), cid: Cid::of(Codec::Raw, name.as_bytes()), size_bytes }
    }

    #[tokio::test(start_paused = true)]
    async fn a_set_is_read_once_and_leaves_when_it_is_idle_or_in_the_way() {
        let (inputs, reads) = (SharedInputs::new(LARGE_BYTES), Cell::new(0));
        let read = |_, _| {
            reads.set(reads.get() + 1);
            ready(Ok(Bytes::from("weights")))
        };
        let [one, other] = ["one", "other"].map(|name| inputs.choose(&[input(name, LARGE_BYTES)]));
        drop(join(inputs.load(&one, read), inputs.load(&one, read)).await);
        let running = inputs.load(&one, read).await.unwrap();
        assert_eq!(
            (reads.get(), running.get(&input("one", 0).cid).unwrap()),
            (1, "weights".into())
        );

        let mut waiting = pin!(inputs.load(&other, read));
        assert!(timeout(IDLE_TIME / 4, &mut waiting).await.is_err(), "a task holds the memory");
        drop(running);
        drop(timeout(IDLE_TIME / 4, waiting).await.unwrap().unwrap());
        assert_eq!((reads.get(), inputs.free_kib.available_permits()), (2, 0));
        let all = inputs.free_kib.acquire_many(inputs.limit_kib);
        assert!(timeout(2 * IDLE_TIME, all).await.is_ok());
    }

    #[test]
    fn small_files_and_sets_that_cannot_fit_are_not_shared() {
        let inputs = SharedInputs::new(LARGE_BYTES);
        assert_eq!(inputs.choose(&[input("a", LARGE_BYTES), input("b", 9)]).len(), 1);
        assert!(inputs.choose(&[input("a", LARGE_BYTES), input("b", u64::MAX)]).is_empty());
    }
}
