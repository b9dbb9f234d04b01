//! Writes to the log one after the other, and merges appends that wait.

use super::SharedTail;
use crate::{
    Error,
    engine::{LogId, Types},
    failure::FatalError,
};
use bytes::Bytes;
use concurrency::lock;
use openraft::storage::IOFlushed;
use protocol::port::{Log, LogError};
use std::{io, sync::Arc};
use tokio::sync::{mpsc, oneshot};

/// Writes that may wait, not counting merged appends.
const QUEUE: usize = 256;
/// Appends are merged up to this size; a single append may be larger.
const BATCH_BYTES: usize = 8 << 20;

type Reply = oneshot::Sender<Result<(), LogError>>;

pub(super) struct Append {
    pub(super) first: u64,
    pub(super) records: Vec<Bytes>,
    pub(super) done: IOFlushed<Types>,
}

enum Write {
    Append(Append),
    Set {
        name: &'static str,
        value: Bytes,
        done: Reply,
    },
    /// Stored unless there is a later snapshot.
    Snapshot {
        at: Option<LogId>,
        value: Bytes,
        done: Reply,
    },
    Truncate {
        index: u64,
        done: Reply,
    },
    Purge {
        index: u64,
        done: Reply,
    },
    /// Writes nothing. It is answered when all earlier writes are done.
    Barrier {
        done: Reply,
    },
}

/// Waits for writes without keeping the writer alive. Cheap to clone.
#[derive(Clone)]
pub(crate) struct WriteBarrier {
    queue: mpsc::WeakSender<Write>,
    failure: FatalError,
}

impl WriteBarrier {
    /// Waits until every write that was queued before this call is durable.
    pub(crate) async fn wait(&self) -> Result<(), Error> {
        let queue = self.queue.upgrade().ok_or_else(|| self.failure.error())?;
        let (done, response) = oneshot::channel();
        queue.send(Write::Barrier { done }).await.map_err(|_| self.failure.error())?;
        drop(queue);
        response.await.map_err(|_| self.failure.error())??;
        match &*self.failure.watch().borrow() {
            None => Ok(()),
            Some(reason) => Err(Error::Failed(reason.clone())),
        }
    }
}

/// Sends writes to the writer, which ends when all clones are dropped.
#[derive(Clone)]
pub(crate) struct WriteQueue {
    queue: mpsc::Sender<Write>,
    failure: FatalError,
}

impl WriteQueue {
    pub(crate) fn write_barrier(&self) -> WriteBarrier {
        WriteBarrier { queue: self.queue.downgrade(), failure: self.failure.clone() }
    }

    pub(super) async fn append(&self, append: Append) -> Result<(), io::Error> {
        self.queue.send(Write::Append(append)).await.map_err(|_| self.gone())
    }

    pub(super) async fn set(&self, name: &'static str, value: Bytes) -> Result<(), io::Error> {
        self.write(|done| Write::Set { name, value, done }).await
    }

    /// Stores a snapshot durably, unless there is a later one.
    pub(crate) async fn snapshot(&self, at: Option<LogId>, value: Bytes) -> Result<(), io::Error> {
        self.write(|done| Write::Snapshot { at, value, done }).await
    }

    pub(super) async fn truncate(&self, index: u64) -> Result<(), io::Error> {
        self.write(|done| Write::Truncate { index, done }).await
    }

    pub(super) async fn purge(&self, index: u64) -> Result<(), io::Error> {
        self.write(|done| Write::Purge { index, done }).await
    }

    async fn write(&self, write: impl FnOnce(Reply) -> Write) -> Result<(), io::Error> {
        let (done, response) = oneshot::channel();
        self.queue.send(write(done)).await.map_err(|_| self.gone())?;
        response.await.map_err(|_| self.gone())?.map_err(|e| io::Error::other(e.to_string()))
    }

    fn gone(&self) -> io::Error {
        io::Error::other(self.failure.error().to_string())
    }
}

/// The only task that writes to the log.
pub(crate) struct Writer {
    log: Arc<dyn Log>,
    tail: SharedTail,
    failure: FatalError,
    queue: mpsc::Receiver<Write>,
    max_batch: usize,
    /// The position of the stored snapshot.
    snapshot: Option<LogId>,
}

impl Writer {
    pub(super) fn new(
        log: Arc<dyn Log>,
        tail: SharedTail,
        failure: FatalError,
        max_batch: usize,
        snapshot: Option<LogId>,
    ) -> (Self, WriteQueue) {
        let (sender, queue) = mpsc::channel(QUEUE);
        let writes = WriteQueue { queue: sender, failure: failure.clone() };
        (Self { log, tail, failure, queue, max_batch, snapshot }, writes)
    }

    /// Writes until every [`WriteQueue`] is dropped. After a failure it keeps answering; the log
    /// itself refuses further writes.
    pub(crate) async fn run(mut self) {
        let mut next = self.queue.recv().await;
        while let Some(write) = next {
            let mut deferred = None;
            match write {
                Write::Append(append) => deferred = self.append(append).await,
                Write::Set { name, value, done } => {
                    let result = self.log.set(name, value).await;
                    self.reply(done, result);
                }
                Write::Snapshot { at, value, done } => {
                    let result = self.save_snapshot(at, value).await;
                    self.reply(done, result);
                }
                Write::Truncate { index, done } => {
                    let result = self.log.truncate(index).await;
                    self.reply(done, result);
                }
                Write::Barrier { done } => self.reply(done, Ok(())),
                Write::Purge { index, done } => {
                    let result = self.log.purge(index).await;
                    self.reply(done, result);
                }
            }
            next = match deferred {
                Some(write) => Some(write),
                None => self.queue.recv().await,
            };
        }
    }

    /// Writes one append together with the appends that wait after it. Returns the first write that
    /// cannot be merged.
    async fn append(&mut self, head: Append) -> Option<Write> {
        let (first, mut records) = (head.first, head.records);
        let mut bytes: usize = records.iter().map(Bytes::len).sum();
        let mut done = vec![head.done];
        let mut deferred = None;
        while records.len() < self.max_batch && bytes < BATCH_BYTES {
            match self.queue.try_recv() {
                Ok(Write::Append(more)) if more.first == first + records.len() as u64 => {
                    bytes += more.records.iter().map(Bytes::len).sum::<usize>();
                    records.extend(more.records);
                    done.push(more.done);
                }
                Ok(other) => {
                    deferred = Some(other);
                    break;
                }
                Err(_) => break,
            }
        }
        let next = first + records.len() as u64;
        let result = self.log.append(first, records).await;
        match &result {
            Ok(()) => lock(&self.tail).mark_durable(next),
            Err(error) => self.failure.report(format!("its log cannot be written: {error}")),
        }
        for done in done {
            done.io_completed(result.clone().map_err(|e| io::Error::other(e.to_string())));
        }
        deferred
    }

    async fn save_snapshot(&mut self, at: Option<LogId>, value: Bytes) -> Result<(), LogError> {
        if self.snapshot.is_some() && at <= self.snapshot {
            return Ok(());
        }
        self.log.set(super::SNAPSHOT, value).await?;
        self.snapshot = at;
        Ok(())
    }

    fn reply(&self, done: Reply, result: Result<(), LogError>) {
        if let Err(error) = &result {
            self.failure.report(format!("its log cannot be written: {error}"));
        }
        // The caller may have stopped waiting; the write counts all the same.
        let _gone = done.send(result);
    }
}
