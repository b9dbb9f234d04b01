//! A log in memory that tests can pause, break, and copy in the state after a crash.

use crate::{
    store::{CLUSTER_IDENTITY, COMMITTED, DETACHED, JOINED, ORIGIN, PURGED, SNAPSHOT, VOTE},
    watch,
};
use bytes::Bytes;
use futures::FutureExt;
use protocol::port::{Answer, Log, LogError};
use sim::log::MemoryLog;
use std::{
    ops::Range,
    sync::{Arc, Mutex},
};

#[derive(Default)]
pub(super) struct TestLog {
    log: MemoryLog,
    /// Appends that were requested.
    append_count: watch::Sender<u64>,
    /// Writes that were completed.
    done: Arc<watch::Sender<u64>>,
    paused: watch::Sender<bool>,
    refused: Mutex<Option<&'static str>>,
}

impl TestLog {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self::default())
    }

    /// A copy with the contents that a crash at this moment would leave.
    pub(super) fn fork(&self) -> Arc<Self> {
        let fork = Self::default();
        let range = self.log.range();
        let entries = now(self.log.read(range.clone()));
        if entries.is_empty() {
            now(fork.log.purge(range.start));
        } else {
            now(fork.log.append(range.start, entries));
        }
        for name in [CLUSTER_IDENTITY, COMMITTED, DETACHED, JOINED, ORIGIN, PURGED, SNAPSHOT, VOTE]
        {
            if let Some(value) = now(self.log.value(name)) {
                now(fork.log.set(name, value));
            }
        }
        Arc::new(fork)
    }

    /// Makes appends wait, or continue.
    pub(super) fn hold(&self, paused: bool) {
        self.paused.send_replace(paused);
    }

    /// Makes every later write fail.
    pub(super) fn fail_writes(&self) {
        self.log.fail("the disk is on fire");
    }

    /// Makes all writes fail as soon as this value is set.
    pub(super) fn refuse(&self, name: &'static str) {
        *self.refused.lock().unwrap() = Some(name);
    }

    pub(super) fn append_count(&self) -> u64 {
        *self.append_count.borrow()
    }

    /// Waits until more than `before` appends were requested.
    pub(super) async fn wait_for_append(&self, before: u64) {
        self.append_count
            .subscribe()
            .wait_for(|append_count| *append_count > before)
            .await
            .unwrap();
    }

    /// Waits until the log begins after `index`.
    pub(super) async fn wait_until_purged(&self, index: u64) {
        let mut done = self.done.subscribe();
        while self.range().start <= index {
            done.changed().await.unwrap();
        }
    }

    pub(super) fn has(&self, name: &'static str) -> bool {
        now(self.log.value(name)).is_some()
    }

    fn count(
        &self,
        write: Answer<'static, Result<(), LogError>>,
    ) -> Answer<'static, Result<(), LogError>> {
        let done = self.done.clone();
        write.inspect(move |_| done.send_modify(|done| *done += 1)).boxed()
    }
}

/// A log in memory answers at once.
fn now<T>(answer: Answer<'static, Result<T, LogError>>) -> T {
    answer.now_or_never().unwrap().unwrap()
}

impl Log for TestLog {
    fn append(&self, first: u64, entries: Vec<Bytes>) -> Answer<'static, Result<(), LogError>> {
        let mut paused = self.paused.subscribe();
        let write = self.count(self.log.append(first, entries));
        self.append_count.send_modify(|append_count| *append_count += 1);
        Box::pin(async move {
            paused.wait_for(|paused| !paused).await.unwrap();
            write.await
        })
    }

    fn read(&self, range: Range<u64>) -> Answer<'static, Result<Vec<Bytes>, LogError>> {
        self.log.read(range)
    }

    fn range(&self) -> Range<u64> {
        self.log.range()
    }

    fn truncate(&self, index: u64) -> Answer<'static, Result<(), LogError>> {
        self.count(self.log.truncate(index))
    }

    fn purge(&self, index: u64) -> Answer<'static, Result<(), LogError>> {
        self.count(self.log.purge(index))
    }

    fn set(&self, name: &'static str, value: Bytes) -> Answer<'static, Result<(), LogError>> {
        if *self.refused.lock().unwrap() == Some(name) {
            self.fail_writes();
        }
        self.count(self.log.set(name, value))
    }

    fn value(&self, name: &'static str) -> Answer<'static, Result<Option<Bytes>, LogError>> {
        self.log.value(name)
    }
}
