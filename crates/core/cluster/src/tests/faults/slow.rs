//! Streams and disks with random delays. Without delays, simulated time would pass only while all
//! members are idle, and faults would never interrupt their work.

use crate::watch;
use bytes::{Buf, Bytes};
use futures::{
    FutureExt,
    io::{AsyncRead, AsyncWrite},
};
use protocol::port::{Answer, Log, LogError, Stream};
use sim::{Random, disk::SimDisk};
use std::{
    io,
    ops::Range,
    pin::Pin,
    sync::Mutex,
    task::{Context, Poll, ready},
    time::Duration,
};
use storage::Journal;
use tokio::time::Sleep;

/// Maximum number of bytes that arrive at once.
const CHUNK_BYTES: usize = 16 << 10;

/// The delay of one small operation: usually short, sometimes much longer.
fn random_delay(random: &mut Random) -> Duration {
    match random.below(60) {
        0 => random.ms(5, 50),
        _ => random.ms(0, 3),
    }
}

async fn delay(time: Duration) {
    if !time.is_zero() {
        tokio::time::sleep(time).await;
    }
}

/// One end of a stream that receives all data after a delay.
pub(super) struct SlowStream {
    stream: Stream,
    random: Random,
    /// Data that has arrived and is not readable before `due`.
    arrived: Bytes,
    due: Option<Pin<Box<Sleep>>>,
}

impl SlowStream {
    pub(super) fn new(stream: Stream, random: Random) -> Self {
        Self { stream, random, arrived: Bytes::new(), due: None }
    }
}

impl AsyncRead for SlowStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        out: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let this = &mut *self;
        if this.arrived.is_empty() {
            let mut chunk = vec![0; CHUNK_BYTES];
            let count = ready!(Pin::new(&mut this.stream).poll_read(context, &mut chunk))?;
            if count == 0 {
                return Poll::Ready(Ok(0));
            }
            chunk.truncate(count);
            this.arrived = chunk.into();
            let time = random_delay(&mut this.random);
            this.due = (!time.is_zero()).then(|| Box::pin(tokio::time::sleep(time)));
        }
        if let Some(due) = &mut this.due {
            ready!(due.as_mut().poll(context));
            this.due = None;
        }
        let count = this.arrived.len().min(out.len());
        this.arrived.copy_to_slice(&mut out[..count]);
        Poll::Ready(Ok(count))
    }
}

impl AsyncWrite for SlowStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_close(context)
    }
}

/// A journal with a delay before and after each write. It belongs to a process that may die during
/// a write.
pub(super) struct SlowLog {
    pub(super) journal: Journal,
    pub(super) disk: SimDisk,
    /// Whether the disk hangs.
    pub(super) paused: watch::Receiver<bool>,
    pub(super) died: watch::Receiver<bool>,
    pub(super) random: Mutex<Random>,
}

impl SlowLog {
    fn slowly(
        &self,
        write: Answer<'static, Result<(), LogError>>,
    ) -> Answer<'static, Result<(), LogError>> {
        let (before, after) = {
            let mut random = self.random.lock().unwrap();
            (random_delay(&mut random), random_delay(&mut random))
        };
        let mut paused = self.paused.clone();
        let write = async move {
            delay(before).await;
            // A disk that hangs for ever ends with its process.
            let _resumed = paused.wait_for(|paused| !paused).await.is_ok();
            let written = write.await;
            delay(after).await;
            written
        };
        self.end_with_process(write.boxed())
    }

    /// A process that died with its disk gets no more results, even if the world ends it a little
    /// later.
    fn end_with_process<T: Send + 'static>(
        &self,
        call: Answer<'static, Result<T, LogError>>,
    ) -> Answer<'static, Result<T, LogError>> {
        let (disk, mut died) = (self.disk.clone(), self.died.clone());
        async move {
            let answer = call.await;
            if disk.is_dead() && !*died.borrow() {
                let _is_over = died.wait_for(|died| *died).await.is_ok();
            }
            answer
        }
        .boxed()
    }
}

impl Log for SlowLog {
    fn append(&self, first: u64, entries: Vec<Bytes>) -> Answer<'static, Result<(), LogError>> {
        self.slowly(self.journal.append(first, entries))
    }

    fn read(&self, range: Range<u64>) -> Answer<'static, Result<Vec<Bytes>, LogError>> {
        self.end_with_process(self.journal.read(range))
    }

    fn range(&self) -> Range<u64> {
        self.journal.range()
    }

    fn truncate(&self, index: u64) -> Answer<'static, Result<(), LogError>> {
        self.slowly(self.journal.truncate(index))
    }

    fn purge(&self, index: u64) -> Answer<'static, Result<(), LogError>> {
        self.slowly(self.journal.purge(index))
    }

    fn set(&self, name: &'static str, value: Bytes) -> Answer<'static, Result<(), LogError>> {
        self.slowly(self.journal.set(name, value))
    }

    fn value(&self, name: &'static str) -> Answer<'static, Result<Option<Bytes>, LogError>> {
        self.end_with_process(self.journal.value(name))
    }
}
