//! The memory that all runs of a process share (decision 7). A run that gets too little has no
//! result, so the budget never changes an outcome.

use protocol::NoResult;
use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

/// An urgent run waits ten seconds for other runs to stop. They check the budget at every tick.
const MAX_PAUSES: u32 = 1_000;
const PAUSE: Duration = Duration::from_millis(10);

/// Clones draw from the same memory.
#[derive(Clone)]
pub struct MemoryBudget {
    total_bytes: u64,
    used_bytes: Arc<AtomicU64>,
    is_urgent: bool,
}

/// What one run or input holds of a budget, until it is dropped.
pub struct MemoryShare {
    budget: MemoryBudget,
    held_bytes: AtomicU64,
    /// Wasmtime continues after an error if the memory was for exceptions.
    failure: OnceLock<NoResult>,
}

impl MemoryBudget {
    pub fn new(total_bytes: u64) -> Self {
        Self { total_bytes, used_bytes: Arc::default(), is_urgent: false }
    }

    /// The same budget, for runs that stop ordinary ones when memory is short.
    pub fn urgent(&self) -> Self {
        Self { is_urgent: true, ..self.clone() }
    }

    pub fn is_unused(&self) -> bool {
        self.used_bytes.load(Relaxed) == 0
    }

    /// # Errors
    /// [`NoResult::Busy`] if other shares are in the way, or else [`NoResult::HostOutOfMemory`].
    pub fn reserve(&self, bytes: u64) -> Result<MemoryShare, NoResult> {
        let share = self.empty_share();
        share.grow(bytes).map(|()| share)
    }

    pub(crate) fn empty_share(&self) -> MemoryShare {
        MemoryShare { budget: self.clone(), held_bytes: 0.into(), failure: OnceLock::new() }
    }

    fn is_overdrawn(&self) -> bool {
        self.used_bytes.load(Relaxed) > self.total_bytes
    }
}

impl MemoryShare {
    /// Fails like [`MemoryBudget::reserve`].
    pub fn grow(&self, bytes: u64) -> Result<(), NoResult> {
        let MemoryBudget { total_bytes, ref used_bytes, is_urgent } = self.budget;
        if self.held_bytes.load(Relaxed).saturating_add(bytes) > total_bytes {
            return Err(self.fail(NoResult::HostOutOfMemory));
        }
        let add = |old: u64| old.checked_add(bytes).filter(|new| is_urgent || *new <= total_bytes);
        used_bytes.fetch_update(Relaxed, Relaxed, add).map_err(|_| self.fail(NoResult::Busy))?;
        self.held_bytes.fetch_add(bytes, Relaxed);
        for _ in 0..MAX_PAUSES {
            if !is_urgent || !self.budget.is_overdrawn() {
                return Ok(());
            }
            concurrency::block_in_place(|| std::thread::sleep(PAUSE));
        }
        Err(self.fail(NoResult::HostOutOfMemory))
    }

    /// Gives the share up if an urgent run needs the memory.
    pub(crate) fn give_way(&self) {
        if !self.budget.is_urgent && self.budget.is_overdrawn() {
            self.fail(NoResult::Busy);
        }
    }

    /// Releases the share at once, so that other runs do not stop for the same shortage.
    pub(crate) fn fail(&self, reason: NoResult) -> NoResult {
        self.release();
        *self.failure.get_or_init(|| reason)
    }

    pub(crate) fn failure(&self) -> Option<NoResult> {
        self.failure.get().copied()
    }

    pub(crate) fn release(&self) {
        self.budget.used_bytes.fetch_sub(self.held_bytes.swap(0, Relaxed), Relaxed);
    }
}

impl Drop for MemoryShare {
    fn drop(&mut self) {
        self.release();
    }
}
