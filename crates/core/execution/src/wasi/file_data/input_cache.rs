//! Reads stored inputs chunk by chunk, ahead of a guest that reads in order.

use super::{Pages, Result, SpillFile, StoredFile, split};
use crate::task::StopCondition;
use bytes::Bytes;
use objects::CHUNK_BYTES;
use protocol::{
    NoResult,
    port::{Answer, InputReader},
};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    task::{Context, Poll, Wake, Waker},
    thread::{self, Thread},
    time::Duration,
};

/// Chunks in memory or on their way.
const MAX_CHUNKS: usize = 32;
const CHUNKS_AHEAD: u64 = 3;
/// Each read at a random offset hashes a whole chunk. After this many for each of its chunks, a file
/// is copied to the spill file, whose pages are small.
const JUMPS_BEFORE_COPY: u64 = 2;
/// How often a waiting guest checks whether it must stop.
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(10);

pub(super) struct InputCache {
    reader: Arc<dyn InputReader>,
    /// By file and number, the most recently used first.
    chunks: VecDeque<((StoredFile, u64), Chunk)>,
    jumps: BTreeMap<StoredFile, u64>,
    copies: BTreeMap<StoredFile, Pages>,
}

enum Chunk {
    Requested(Answer<'static, Result<Bytes>>),
    Ready(Bytes),
}

impl StoredFile {
    fn chunk_count(self) -> u64 {
        self.size_bytes.div_ceil(CHUNK_BYTES as u64)
    }
}

impl InputCache {
    pub(super) fn new(reader: Arc<dyn InputReader>) -> Self {
        Self { reader, chunks: VecDeque::new(), jumps: BTreeMap::new(), copies: BTreeMap::new() }
    }

    pub(super) fn read(
        &mut self,
        file: StoredFile,
        offset: u64,
        target: &mut [u8],
        spill: &mut SpillFile,
        stop: Option<&StopCondition>,
    ) -> Result {
        if let Some(copy) = self.copies.get(&file) {
            return spill.read(copy, offset, target);
        }
        for (number, in_chunk, in_target) in split(offset, target.len(), CHUNK_BYTES) {
            let chunk = self.chunk(file, number, stop)?;
            target[in_target].copy_from_slice(chunk.get(in_chunk).ok_or(NoResult::HostFailure)?);
        }
        if self
            .jumps
            .get(&file)
            .is_some_and(|&jumps| jumps > JUMPS_BEFORE_COPY * file.chunk_count())
        {
            self.jumps.remove(&file);
            // The copy is optional, so it leaves most of the disk to outputs.
            if spill.check_room(file.size_bytes.saturating_mul(4)).is_ok() {
                let mut copy = Pages::default();
                for number in 0..file.chunk_count() {
                    let chunk = self.chunk(file, number, stop)?;
                    spill.write(&mut copy, number * CHUNK_BYTES as u64, &chunk)?;
                }
                self.copies.insert(file, copy);
            }
        }
        Ok(())
    }

    fn chunk(
        &mut self,
        file: StoredFile,
        number: u64,
        stop: Option<&StopCondition>,
    ) -> Result<Bytes> {
        let chunk = match self.position(file, number).and_then(|at| self.chunks.remove(at)) {
            Some((_, chunk)) => chunk,
            None => {
                *self.jumps.entry(file).or_default() += 1;
                self.request(file, number)
            }
        };
        let bytes = match chunk {
            Chunk::Ready(bytes) => bytes,
            Chunk::Requested(answer) => {
                if number > 0 && self.position(file, number - 1).is_some() {
                    self.read_ahead(file, number + 1);
                }
                wait_for(answer, stop)?
            }
        };
        self.chunks.push_front(((file, number), Chunk::Ready(bytes.clone())));
        self.chunks.truncate(MAX_CHUNKS);
        Ok(bytes)
    }

    fn read_ahead(&mut self, file: StoredFile, first: u64) {
        for number in first..file.chunk_count().min(first + CHUNKS_AHEAD) {
            if self.position(file, number).is_none() {
                let chunk = self.request(file, number);
                self.chunks.push_front(((file, number), chunk));
            }
        }
    }

    fn position(&self, file: StoredFile, number: u64) -> Option<usize> {
        self.chunks.iter().position(|(key, _)| *key == (file, number))
    }

    fn request(&self, file: StoredFile, number: u64) -> Chunk {
        let start = number * CHUNK_BYTES as u64;
        let end = file.size_bytes.min(start + CHUNK_BYTES as u64);
        Chunk::Requested(self.reader.read(file.cid, start..end))
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Epochs do not interrupt host code, so this checks the stop condition itself.
fn wait_for(
    mut answer: Answer<'static, Result<Bytes>>,
    stop: Option<&StopCondition>,
) -> Result<Bytes> {
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    loop {
        if let Some(reason) = stop.and_then(StopCondition::reached) {
            return Err(reason);
        }
        if let Poll::Ready(result) = answer.as_mut().poll(&mut Context::from_waker(&waker)) {
            return result;
        }
        thread::park_timeout(STOP_CHECK_INTERVAL);
    }
}
