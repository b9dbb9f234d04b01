//! Lets one task at a time prepare a program for the runtime, and bounds the memory for the content
//! of programs.

use bytes::Bytes;
use concurrency::lock;
use objects::Cid;
use protocol::NoResult;
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, Weak},
};
use tokio::sync::{OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};

/// Memory for the content of programs, in KiB. A program needs it only until it is prepared.
pub(super) const CONTENT_MEMORY_KIB: u32 = 1 << 20;

pub(super) struct Preparations {
    /// The programs that tasks wait for or prepare.
    turns: Mutex<HashMap<Cid, Weak<tokio::sync::Mutex<()>>>>,
    /// Free memory, in KiB.
    memory: Arc<Semaphore>,
}

impl Preparations {
    pub(super) fn new() -> Self {
        let memory = Arc::new(Semaphore::new(CONTENT_MEMORY_KIB as usize));
        Self { turns: Mutex::default(), memory }
    }

    /// Waits while another task prepares the same program. Others wait until the caller drops the
    /// guard.
    pub(super) async fn turn(&self, program: Cid) -> OwnedMutexGuard<()> {
        self.lock_of(program).lock_owned().await
    }

    fn lock_of(&self, program: Cid) -> Arc<tokio::sync::Mutex<()>> {
        let mut turns = lock(&self.turns);
        if let Some(lock) = turns.get(&program).and_then(Weak::upgrade) {
            return lock;
        }
        turns.retain(|_, lock| lock.strong_count() > 0);
        let lock = Arc::default();
        turns.insert(program, Arc::downgrade(&lock));
        lock
    }

    /// Waits until there is memory for the content of a program.
    pub(super) async fn reserve(&self, kib: u32) -> Result<OwnedSemaphorePermit, NoResult> {
        self.memory.clone().acquire_many_owned(kib).await.map_err(|_| NoResult::Cancelled)
    }
}

/// The content of a program with its memory, which is free again when nothing uses the content. A
/// compilation goes on when its task is cancelled.
pub(super) struct ReservedContent {
    pub(super) bytes: Bytes,
    pub(super) _memory: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for ReservedContent {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use objects::Codec;

    #[tokio::test]
    async fn tasks_take_turns_with_a_program_and_ignore_other_programs() {
        let preparations = Preparations::new();
        let [one, other] = [1, 2].map(|n| Cid::of(Codec::Raw, &[n]));
        let turn = preparations.turn(one).await;
        let mut next = Box::pin(preparations.turn(one));
        assert!((&mut next).now_or_never().is_none());
        drop(preparations.turn(other).await);
        drop(turn);
        drop(next.await);
        drop(preparations.turn(other).await);
        assert_eq!(preparations.turns.lock().unwrap().len(), 1, "finished programs are forgotten");
    }

    #[tokio::test]
    async fn programs_wait_for_memory() {
        let preparations = Preparations::new();
        let first = preparations.reserve(CONTENT_MEMORY_KIB).await.unwrap();
        assert!(preparations.reserve(1).now_or_never().is_none());
        drop(first);
        drop(preparations.reserve(1).await.unwrap());
    }
}
