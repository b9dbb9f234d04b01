//! The cores of a machine, which the tasks of its owner and of all borrowers share.

use concurrency::lock;
use nix::{
    sched::{CpuSet, sched_getaffinity, sched_getcpu},
    unistd::Pid,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::{Arc, Mutex},
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub(crate) struct Cores {
    pub(crate) count: u32,
    free: Arc<Semaphore>,
    /// The number of boxes that are pinned to each core.
    pinned: Mutex<BTreeMap<usize, u32>>,
}

pub(crate) struct PinnedCores {
    machine: Arc<Cores>,
    pub(crate) list: Vec<usize>,
}

impl Drop for PinnedCores {
    fn drop(&mut self) {
        self.machine.unpin(&self.list);
    }
}

impl Cores {
    pub(crate) fn new(count: usize) -> Arc<Self> {
        let free = Arc::new(Semaphore::new(count));
        Arc::new(Self { count: count as u32, free, pinned: Mutex::default() })
    }

    /// Waits until that many are free, or all if the machine has fewer.
    pub(crate) async fn take(&self, wanted: u32) -> OwnedSemaphorePermit {
        let taken = self.free.clone().acquire_many_owned(wanted.min(self.count)).await;
        taken.expect("the semaphore is never closed")
    }

    /// Chooses the least used cores for a box without a control group. Together with `held`, they
    /// are at most `max_held`.
    pub(crate) fn pin(
        &self,
        count: usize,
        mut held: BTreeSet<usize>,
        max_held: usize,
    ) -> io::Result<Vec<usize>> {
        let mut candidates = allowed_cores()?;
        let mut pinned = lock(&self.pinned);
        candidates.sort_by_key(|core| pinned.get(core).copied().unwrap_or(0));
        let mut chosen = Vec::new();
        for core in candidates {
            if chosen.len() < count && (held.len() < max_held || held.contains(&core)) {
                held.insert(core);
                chosen.push(core);
                *pinned.entry(core).or_default() += 1;
            }
        }
        Ok(chosen)
    }

    /// Chooses the least used cores for a box of the machine's owner.
    pub(crate) fn pin_own(self: &Arc<Self>, count: u32) -> io::Result<PinnedCores> {
        let list = self.pin(count as usize, BTreeSet::new(), count as usize)?;
        Ok(PinnedCores { machine: self.clone(), list })
    }

    pub(crate) fn unpin(&self, cores: &[usize]) {
        let mut pinned = lock(&self.pinned);
        for core in cores {
            pinned.entry(*core).and_modify(|boxes| *boxes -= 1);
        }
    }
}

/// The cores on which this thread may run. The list begins with its present one, so that boxes which
/// start together do not all choose the first cores.
pub(crate) fn allowed_cores() -> io::Result<Vec<usize>> {
    let all = sched_getaffinity(Pid::from_raw(0))?;
    let mut cores: Vec<_> =
        (0..CpuSet::count()).filter(|core| all.is_set(*core) == Ok(true)).collect();
    let current = sched_getcpu()?;
    cores.sort_by_key(|core| *core < current);
    Ok(cores)
}
