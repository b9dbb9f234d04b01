//! A durable sequence of entries on the disk of this machine, with a few named values beside it.
//!
//! A single thread writes, and appends that arrive together share one sync. Entries are in segment
//! files, and purging removes whole segments. After a failed write the journal accepts no more
//! writes: which data reached the disk is only known after it is opened again, and opening makes
//! all data durable that it finds.

mod entry;
mod recover;
mod segment;
mod table;
mod values;
mod watermark;
mod writer;

use crate::{
    Error, JournalConfig, data_dir::DataDir, read_only::ReadOnlyDisk, worker_pool::WorkerPool,
};
use bytes::Bytes;
use concurrency::read_lock;
use disk::{Disk, RealDisk};
use protocol::port::{Answer, Log, LogError};
use std::{
    ops::Range,
    path::Path,
    sync::{Arc, RwLock},
};
use table::Bounds;
use tokio::sync::{mpsc, oneshot};
use values::Values;
use watermark::Watermark;
use writer::{Change, Writer};

/// The format version of the directory.
const FORMAT: u32 = 1;

/// A journal. Clones share it, and it closes when the last of them is dropped, which waits for the
/// disk.
#[derive(Clone, Debug)]
pub struct Journal(Arc<Inner>);

/// Rust drops the fields in this order: the threads end before the lock of the directory is
/// released.
#[derive(Debug)]
struct Inner {
    writer: WorkerPool<Change>,
    reader: WorkerPool<ReadRequest>,
    bounds: Arc<Bounds>,
    _data_dir: DataDir,
}

/// Which threads do the work of a journal.
#[derive(Clone, Copy)]
enum Execution {
    Threaded,
    Inline,
}

/// What opening does if the journal has lost its last entries.
#[derive(Clone, Copy)]
enum LostEnd {
    Refuse,
    Accept,
}

type Reply<T> = oneshot::Sender<Result<T, LogError>>;

/// A request to the reading thread. It is answered even if the caller is gone.
#[derive(Debug)]
enum ReadRequest {
    Entries(Range<u64>, Reply<Vec<Bytes>>),
    Value(&'static str, Reply<Option<Bytes>>),
}

impl Journal {
    /// The file that records what the journal has acknowledged. Deleting it accepts a loss.
    pub const WATERMARK: &str = watermark::FILE;

    /// Opens the journal in `dir`, or creates it. Cuts off a torn end, which was never
    /// acknowledged. Blocks while it reads the last segment.
    ///
    /// # Errors
    /// See [`Error`]; [`Error::Damaged`] or [`Error::Shortened`] if acknowledged entries are lost.
    pub fn open(dir: impl AsRef<Path>) -> Result<Self, Error> {
        Self::open_with(dir, JournalConfig::default())
    }

    /// As [`Self::open`], with the given settings.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn open_with(dir: impl AsRef<Path>, config: JournalConfig) -> Result<Self, Error> {
        Self::open_by(
            Arc::new(RealDisk),
            dir.as_ref(),
            config,
            Execution::Threaded,
            LostEnd::Refuse,
        )
    }

    /// As [`Self::open_with`], for entries that the caller can get again: a lost end is only logged.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn open_refillable(dir: &Path, config: JournalConfig) -> Result<Self, Error> {
        match Self::open_with(dir, config.clone()) {
            Err(error @ Error::Shortened { .. }) => {
                tracing::warn!("{error}; the node continues, and fetches or computes them again");
                Self::open_by(Arc::new(RealDisk), dir, config, Execution::Threaded, LostEnd::Accept)
            }
            opened => opened,
        }
    }

    /// Opens what is left of a journal, without threads and without a lock. Writes have no effect.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn open_read_only(dir: &Path) -> Result<Self, Error> {
        let config = JournalConfig::default();
        Self::open_by(Arc::new(ReadOnlyDisk), dir, config, Execution::Inline, LostEnd::Accept)
    }

    /// Reads all entries and values of a journal that is not in use, and changes nothing. A missing
    /// directory counts as an empty journal.
    ///
    /// # Errors
    /// The first damage.
    pub fn check(dir: &Path) -> Result<(), Error> {
        let disk: Arc<dyn Disk> = Arc::new(ReadOnlyDisk);
        DataDir::open(&*disk, dir, "journal", FORMAT)?;
        let values = Values::open(disk.clone(), &dir.join("values"))?;
        values.check()?;
        let mut watermark = Watermark::open(&*disk, dir).map_err(Error::io(dir))?;
        let recovered = recover::open(disk, dir, &values, &mut watermark, LostEnd::Refuse)?;
        let start = recovered.table.start;
        recovered.table.segments.iter().try_for_each(|segment| segment.check(start))
    }

    /// As [`Self::open_with`], on the given disk and without threads: the caller that awaits a call
    /// does the work. For simulations with their own disk and time.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn open_on(
        disk: Arc<dyn Disk>,
        dir: impl AsRef<Path>,
        config: JournalConfig,
    ) -> Result<Self, Error> {
        Self::open_by(disk, dir.as_ref(), config, Execution::Inline, LostEnd::Refuse)
    }

    fn open_by(
        disk: Arc<dyn Disk>,
        dir: &Path,
        config: JournalConfig,
        work: Execution,
        lost_end: LostEnd,
    ) -> Result<Self, Error> {
        config.check()?;
        let data_dir = DataDir::open(&*disk, dir, "journal", FORMAT)?;
        let values = Arc::new(Values::open(disk.clone(), &data_dir.dir.join("values"))?);
        let mut watermark = Watermark::open(&*disk, dir).map_err(Error::io(dir))?;
        let recovered = recover::open(disk, dir, &values, &mut watermark, lost_end)?;
        let bounds = Arc::new(Bounds::new(recovered.table.range()));
        let table = Arc::new(RwLock::new(recovered.table));

        let start = Error::io(dir);
        let queue = config.queue;
        let reading = (table.clone(), values.clone());
        let read = move |read| match read {
            ReadRequest::Entries(range, reply) => {
                drop(reply.send(read_lock(&reading.0).read(range)));
            }
            ReadRequest::Value(name, reply) => {
                let value = reading.1.read(name);
                drop(reply.send(value.map_err(|error| LogError::Failed(error.to_string()))));
            }
        };
        let mut writing =
            Writer::new(table, bounds.clone(), values, recovered.active, watermark, config);
        let (reader, writer) = match work {
            Execution::Threaded => (
                WorkerPool::pool("journal-read", 1, queue, read).map_err(&start)?,
                WorkerPool::single("journal-write", queue, |changes| writing.run(changes))
                    .map_err(&start)?,
            ),
            Execution::Inline => {
                // Without threads each change is done at once, so none can wait behind it.
                let (_, mut no_changes) = mpsc::channel(1);
                let write = move |change| drop(writing.serve(change, &mut no_changes));
                (WorkerPool::without_threads(read), WorkerPool::without_threads(write))
            }
        };
        Ok(Self(Arc::new(Inner { writer, reader, bounds, _data_dir: data_dir })))
    }

    fn change(
        &self,
        change: impl FnOnce(Reply<()>) -> Change + Send + 'static,
    ) -> Answer<'static, Result<(), LogError>> {
        let inner = self.0.clone();
        Box::pin(async move { inner.writer.ask(change).await.unwrap_or_else(thread_died) })
    }
}

impl Log for Journal {
    fn append(&self, first: u64, entries: Vec<Bytes>) -> Answer<'static, Result<(), LogError>> {
        self.change(move |reply| Change::Append { first, entries, reply })
    }

    fn read(&self, range: Range<u64>) -> Answer<'static, Result<Vec<Bytes>, LogError>> {
        let inner = self.0.clone();
        Box::pin(async move {
            inner
                .reader
                .ask(|reply| ReadRequest::Entries(range, reply))
                .await
                .unwrap_or_else(thread_died)
        })
    }

    fn range(&self) -> Range<u64> {
        self.0.bounds.get()
    }

    fn truncate(&self, index: u64) -> Answer<'static, Result<(), LogError>> {
        self.change(move |reply| Change::Truncate { index, reply })
    }

    fn purge(&self, index: u64) -> Answer<'static, Result<(), LogError>> {
        self.change(move |reply| Change::Purge { index, reply })
    }

    /// # Panics
    /// If the name does not consist of 1 to 64 lower-case letters, digits and `-`. Names are
    /// constants, so this is a bug of the caller.
    fn set(&self, name: &'static str, value: Bytes) -> Answer<'static, Result<(), LogError>> {
        values::check_name(name);
        self.change(move |reply| Change::Set { name, value, reply })
    }

    /// # Panics
    /// As [`Self::set`].
    fn value(&self, name: &'static str) -> Answer<'static, Result<Option<Bytes>, LogError>> {
        values::check_name(name);
        let inner = self.0.clone();
        Box::pin(async move {
            inner
                .reader
                .ask(|reply| ReadRequest::Value(name, reply))
                .await
                .unwrap_or_else(thread_died)
        })
    }
}

fn thread_died<T>() -> Result<T, LogError> {
    Err(LogError::Failed("a thread of the journal died; restart the node".into()))
}

#[cfg(test)]
mod tests;
