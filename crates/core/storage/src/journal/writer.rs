//! The thread that writes to the journal, with one sync for many appends.

use super::{
    Reply,
    entry::{PAYLOAD_BYTES, PREFIX_BYTES, Prefix},
    recover::ActiveSegment,
    segment::Segment,
    table::{Bounds, Table},
    values::Values,
    watermark::Watermark,
};
use crate::{Error, JournalConfig, frame::HEADER_BYTES};
use bytes::Bytes;
use concurrency::{read_lock, write_lock};
use protocol::port::LogError;
use std::{
    io,
    sync::{Arc, RwLock},
};
use tokio::sync::mpsc;

/// A request to the writing thread. It is carried out even if the caller is gone.
#[derive(Debug)]
pub(super) enum Change {
    Append { first: u64, entries: Vec<Bytes>, reply: Reply<()> },
    Truncate { index: u64, reply: Reply<()> },
    Purge { index: u64, reply: Reply<()> },
    Set { name: &'static str, value: Bytes, reply: Reply<()> },
}

pub(super) struct Writer {
    table: Arc<RwLock<Table>>,
    bounds: Arc<Bounds>,
    values: Arc<Values>,
    active: Option<ActiveSegment>,
    watermark: Watermark,
    config: JournalConfig,
    /// The error after which the journal accepts no more writes.
    failed: Option<LogError>,
}

/// Appends that share one sync.
struct Batch {
    first: u64,
    entries: Vec<Bytes>,
    bytes: u64,
    replies: Vec<Reply<()>>,
}

impl Writer {
    pub(super) fn new(
        table: Arc<RwLock<Table>>,
        bounds: Arc<Bounds>,
        values: Arc<Values>,
        active: Option<ActiveSegment>,
        watermark: Watermark,
        config: JournalConfig,
    ) -> Self {
        Self { table, bounds, values, active, watermark, config, failed: None }
    }

    /// Handles changes until the last handle of the journal is dropped.
    pub(super) fn run(mut self, mut changes: mpsc::Receiver<Change>) {
        let mut waiting = None;
        while let Some(change) = waiting.take().or_else(|| changes.blocking_recv()) {
            waiting = self.serve(change, &mut changes);
        }
    }

    /// Handles one change. An append is combined with the appends that wait behind it. Returns the
    /// next change if it was already taken from the queue.
    pub(super) fn serve(
        &mut self,
        change: Change,
        behind: &mut mpsc::Receiver<Change>,
    ) -> Option<Change> {
        let mut next = None;
        let (result, replies) = match change {
            Change::Append { first, entries, reply } => {
                let mut batch = self.start_batch(first, entries, reply)?;
                next = self.add_waiting(&mut batch, behind);
                (
                    self.run_change(|writer| writer.append(batch.first, &batch.entries)),
                    batch.replies,
                )
            }
            Change::Truncate { index, reply } => {
                (self.run_change(|writer| writer.truncate(index)), vec![reply])
            }
            Change::Purge { index, reply } => {
                (self.run_change(|writer| writer.purge(index)), vec![reply])
            }
            Change::Set { name, value, reply } => {
                (self.run_change(|writer| writer.set(name, &value)), vec![reply])
            }
        };
        for reply in replies {
            // The caller may be gone.
            drop(reply.send(result.clone()));
        }
        next
    }

    /// Starts a batch with an append. `None` if the append is refused.
    fn start_batch(&self, first: u64, entries: Vec<Bytes>, reply: Reply<()>) -> Option<Batch> {
        let range = self.bounds.get();
        let expected = if range.is_empty() { first } else { range.end };
        let mut batch = Batch { first, entries: Vec::new(), bytes: 0, replies: Vec::new() };
        self.take(&mut batch, expected, first, entries, reply);
        (!batch.replies.is_empty()).then_some(batch)
    }

    /// Adds appends that are waiting already. Returns the first other change.
    fn add_waiting(
        &self,
        batch: &mut Batch,
        changes: &mut mpsc::Receiver<Change>,
    ) -> Option<Change> {
        while batch.bytes < self.config.batch_bytes {
            match changes.try_recv().ok()? {
                Change::Append { first, entries, reply } => {
                    let expected = batch.first + batch.entries.len() as u64;
                    self.take(batch, expected, first, entries, reply);
                }
                other => return Some(other),
            }
        }
        None
    }

    fn take(
        &self,
        batch: &mut Batch,
        expected: u64,
        got: u64,
        entries: Vec<Bytes>,
        reply: Reply<()>,
    ) {
        let refused = match &self.failed {
            Some(failed) => Some(failed.clone()),
            None if got != expected => Some(LogError::Gap { expected, got }),
            None => entries.iter().find(|entry| entry.len() as u64 > PAYLOAD_BYTES).map(|entry| {
                LogError::Failed(format!("an entry of {} bytes is too large", entry.len()))
            }),
        };
        match refused {
            Some(error) => drop(reply.send(Err(error))),
            None => {
                batch.bytes += entries.iter().map(|entry| entry.len() as u64).sum::<u64>();
                batch.entries.extend(entries);
                batch.replies.push(reply);
            }
        }
    }

    /// Runs a change unless an earlier one failed. If it fails, no further change is accepted.
    fn run_change(
        &mut self,
        change: impl FnOnce(&mut Self) -> io::Result<()>,
    ) -> Result<(), LogError> {
        if let Some(failed) = &self.failed {
            return Err(failed.clone());
        }
        let result = change(self).map_err(|error| {
            let dir = read_lock(&self.table).dir.clone();
            LogError::Failed(Error::io(&dir)(error).to_string())
        });
        if let Err(error) = &result {
            tracing::error!(%error, "a journal failed; it accepts no writes until it is opened again");
            self.failed = Some(error.clone());
        }
        self.bounds.set(read_lock(&self.table).range());
        result
    }

    fn append(&mut self, first: u64, entries: &[Bytes]) -> io::Result<()> {
        if entries.is_empty() {
            return Ok(());
        }
        if self.bounds.get().is_empty() {
            self.start_at(first)?;
        }
        let mut rest = entries;
        let mut index = first;
        while !rest.is_empty() {
            let count = self.sync_len(rest);
            self.write(index, &rest[..count])?;
            rest = &rest[count..];
            index += count as u64;
        }
        self.watermark.set(index, self.watermark.values)
    }

    fn set(&mut self, name: &str, value: &[u8]) -> io::Result<()> {
        self.values.write(name, value)?;
        self.watermark.set(self.watermark.end, self.values.count()?)
    }

    /// How many of the entries fit into one sync, at least one.
    fn sync_len(&self, entries: &[Bytes]) -> usize {
        let mut bytes = 0;
        let fits = |entry: &&Bytes| {
            bytes += entry.len() as u64;
            bytes <= self.config.batch_bytes
        };
        entries.iter().take_while(fits).count().max(1)
    }

    /// Sets the first index of an empty journal.
    fn start_at(&mut self, first: u64) -> io::Result<()> {
        let table = self.table.clone();
        let mut table = write_lock(&table);
        if table.segments.last().is_some_and(|segment| segment.range.start == first)
            && table.start == first
        {
            return Ok(());
        }
        if first < table.range().end {
            self.watermark.lower(first)?;
        }
        self.active = None;
        self.drop_segments(&mut table, |_| true)?;
        self.values.write_start(first)?;
        table.start = first;
        Ok(())
    }

    /// Writes entries with one sync.
    fn write(&mut self, first: u64, entries: &[Bytes]) -> io::Result<()> {
        self.roll(first)?;
        let active = self.active.as_mut().expect("there is a segment to write to");
        let mut frames = Vec::new();
        let (framing, at) = {
            let table = read_lock(&self.table);
            let segment = table.segments.last().expect("the active segment is in the table");
            (segment.framing, segment.end)
        };
        for (index, entry) in (first..).zip(entries) {
            let is_last = index == first + entries.len() as u64 - 1;
            let prefix = Prefix { index, batch: active.batch, is_last };
            framing.put(&mut frames, &[&prefix.encode(), entry]);
        }
        active.file.write_at(&frames, at)?;
        active.file.sync()?;
        active.batch += 1;
        let mut table = write_lock(&self.table);
        let segment = table.segments.last_mut().expect("the active segment is in the table");
        for entry in entries {
            segment.grow(HEADER_BYTES + (PREFIX_BYTES + entry.len()) as u64);
        }
        Ok(())
    }

    /// Begins a new segment if there is none, or if the last one is full or was cut.
    fn roll(&mut self, first: u64) -> io::Result<()> {
        let mut table = write_lock(&self.table);
        let end = table.segments.last().map_or(0, |segment| segment.end);
        let is_usable = self.active.as_ref().is_some_and(|active| !active.is_cut)
            && end < self.config.segment_bytes;
        if is_usable {
            return Ok(());
        }
        let (segment, file) = Segment::create(table.disk.clone(), &table.dir, first)?;
        table.segments.push(segment);
        self.active = Some(ActiveSegment { file, batch: 0, is_cut: false });
        Ok(())
    }

    fn truncate(&mut self, index: u64) -> io::Result<()> {
        let table = self.table.clone();
        let mut table = write_lock(&table);
        let range = table.range();
        let index = index.max(range.start);
        if index >= range.end {
            return Ok(());
        }
        self.watermark.lower(index)?;
        // Segments are removed from the end backwards, so that a crash leaves no gap.
        self.active = None;
        let keeps = |segment: &Segment| segment.range.start < index;
        self.drop_segments(&mut table, |segment| !keeps(segment))?;
        let Some(last) = table.segments.last_mut() else {
            return self.values.write_start(index);
        };
        let at = if index < last.range.end { last.offset_of(index)? } else { last.end };
        let file = last.file()?;
        file.set_length(at)?;
        file.sync()?;
        last.shrink(index, at);
        // Batches are numbered within a segment, and the cut may go through one. So the next entry
        // begins a new segment.
        self.active = Some(ActiveSegment { file, batch: 0, is_cut: true });
        Ok(())
    }

    fn purge(&mut self, index: u64) -> io::Result<()> {
        let table = self.table.clone();
        let mut table = write_lock(&table);
        let range = table.range();
        if index <= range.start {
            return Ok(());
        }
        self.values.write_start(index)?;
        table.start = index;
        let is_last_too = index >= range.end;
        if is_last_too {
            self.active = None;
        }
        let last = table.segments.len().saturating_sub(usize::from(!is_last_too));
        let gone =
            table.segments[..last].iter().take_while(|segment| segment.range.end <= index).count();
        // Segments are removed from the beginning on, so that a crash leaves no gap.
        let disk = table.disk.clone();
        for segment in table.segments.drain(..gone) {
            disk.remove(&segment.path)?;
        }
        disk.sync_dir(&table.dir)
    }

    /// Removes segments at the end, beginning with the last one. The removal is durable afterwards.
    fn drop_segments(
        &self,
        table: &mut Table,
        is_gone: impl Fn(&Segment) -> bool,
    ) -> io::Result<()> {
        while let Some(segment) = table.segments.pop_if(|segment| is_gone(segment)) {
            table.disk.remove(&segment.path)?;
        }
        table.disk.sync_dir(&table.dir)
    }
}
