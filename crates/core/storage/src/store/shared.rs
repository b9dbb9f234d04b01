//! The state that all threads of a store share, and the signal that ends them.

use super::{
    cold::{ColdIndex, Tiering},
    index::Index,
    pack::Packs,
    recent_blobs::RecentBlobs,
    transient::TransientUse,
};
use crate::Config;
use concurrency::lock;
use std::{
    fmt,
    sync::{Arc, Condvar, Mutex, PoisonError, Weak, atomic::AtomicU64},
    time::Duration,
};

pub(super) struct StoreState {
    pub(super) packs: Packs,
    pub(super) index: Index,
    pub(super) cold: ColdIndex,
    pub(super) tiering: tokio::sync::watch::Sender<Option<Weak<dyn Tiering>>>,
    pub(super) shortages: Mutex<Option<tokio::sync::mpsc::Sender<super::Shortage>>>,
    pub(super) recent: RecentBlobs,
    pub(super) transient: TransientUse,
    pub(super) reads_for_peers: AtomicU64,
    pub(super) config: Config,
    pub(super) stop: StopSignal,
    pub(super) clock: Clock,
}

/// Returns the time in milliseconds since 1970.
pub(super) type Clock = Box<dyn Fn() -> u64 + Send + Sync>;

impl fmt::Debug for StoreState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreState").field("packs", &self.packs).finish_non_exhaustive()
    }
}

impl StoreState {
    pub(super) fn now_ms(&self) -> u64 {
        (self.clock)()
    }
}

/// Tells running and waiting threads to end.
#[derive(Debug, Default)]
pub(super) struct StopSignal {
    is_set: Mutex<bool>,
    changed: Condvar,
}

impl StopSignal {
    pub(super) fn is_set(&self) -> bool {
        *lock(&self.is_set)
    }

    pub(super) fn set(&self) {
        *lock(&self.is_set) = true;
        self.changed.notify_all();
    }

    /// Waits for the given time, or until the signal is set.
    pub(super) fn wait(&self, time: Duration) {
        let result = self.changed.wait_timeout_while(lock(&self.is_set), time, |is_set| !*is_set);
        drop(result.unwrap_or_else(PoisonError::into_inner));
    }
}

/// Sets the signal when the store is dropped.
#[derive(Debug)]
pub(super) struct StopOnDrop(pub(super) Arc<StoreState>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.stop.set();
    }
}
