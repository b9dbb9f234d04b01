//! Makes the index agree with the packs, when a store is opened and after a failed write.

use super::{
    index::{Index, IndexError},
    pack::{Location, Packs, Tail, VERSION},
    pack_reader::{PackPart, PackReader},
    record::{IndexUpdate, Position, Record},
    short_packs,
};
use crate::Error;
use std::{
    io,
    time::{Duration, Instant},
};

/// Records that are added to the index at a time.
const BATCH: usize = 16_384;
/// Time between two progress messages in the log.
const PROGRESS_EVERY: Duration = Duration::from_secs(3);

/// Adds all records to the index that it lacks, cuts off a torn end, and returns where the next
/// record is written. Packs and index are durable afterwards.
pub(super) fn sync_index(packs: &Packs, index: &Index) -> Result<Tail, Error> {
    let result = read_packs(packs, index);
    if result.is_err() && index.is_closed() {
        // The damaged index was deleted. Begin with an empty one.
        index.reopen().map_err(|failure| Error::io(index.path())(failure.into()))?;
        return read_packs(packs, index);
    }
    result
}

fn read_packs(packs: &Packs, index: &Index) -> Result<Tail, Error> {
    let index_failed = |failure| Error::io(index.path())(io::Error::from(failure));
    let io = Error::io(packs.dir());
    let mut numbers = packs.numbers().map_err(&io)?;
    let mut known = index.tail().map_err(index_failed)?;
    if let Some(tail) = known
        && short_packs::length(packs, tail.pack).map_err(&io)? < tail.end
    {
        // The short pack takes no more records, so that a complete copy can still replace it.
        let next = tail.pack.saturating_add(1);
        if numbers.last().is_none_or(|last| *last < next) {
            numbers.push(packs.create(next).map_err(&io)?.pack);
        }
        known = Some(Tail::start_of(next));
    }
    let Some(last) = numbers.last().copied() else {
        let tail = packs.create(0).map_err(&io)?;
        index.add(&[], tail, true).map_err(index_failed)?;
        return Ok(tail);
    };
    let from = known.unwrap_or(Tail::start_of(numbers[0]));
    let numbers: Vec<_> = numbers.into_iter().filter(|number| *number >= from.pack).collect();
    let mut scan =
        IndexRebuild::new(packs, index, &numbers, from).map_err(Error::io(packs.dir()))?;
    let mut tail = from;
    let mut version = None;
    for number in numbers {
        version = packs.check_header(number)?;
        let start = if number == from.pack { from } else { Tail::start_of(number) };
        tail = scan.pack(start, number == last).map_err(Error::io(&packs.path(number)))?;
    }
    // Only the last pack can contain unsynced records, written by a process that was killed before
    // the sync. Callers rely on every record in the index, so they must be durable first.
    packs.sync(last).map_err(Error::io(&packs.path(last)))?;
    if version != Some(VERSION) {
        // An older program must not find records that it does not know.
        let next = packs.create(tail.pack + 1);
        tail = next.map_err(Error::io(packs.dir()))?;
    }
    scan.flush(tail, true).map_err(index_failed)?;
    if scan.found > 0 {
        tracing::info!(records = scan.found, "the index was completed from the packs");
    }
    short_packs::record_losses(packs, index, tail).map_err(&io)
}

struct IndexRebuild<'a> {
    packs: &'a Packs,
    index: &'a Index,
    rows: Vec<IndexUpdate>,
    found: u64,
    /// Bytes to read in all packs, and bytes that were read.
    all_bytes: u64,
    read_bytes: u64,
    last_report: Instant,
}

impl<'a> IndexRebuild<'a> {
    fn new(packs: &'a Packs, index: &'a Index, numbers: &[u32], from: Tail) -> io::Result<Self> {
        let mut all_bytes: u64 = 0;
        for number in numbers {
            all_bytes += packs.length(*number)?;
        }
        let all_bytes = all_bytes.saturating_sub(from.end);
        let rows = Vec::new();
        Ok(Self {
            packs,
            index,
            rows,
            found: 0,
            all_bytes,
            read_bytes: 0,
            last_report: Instant::now(),
        })
    }

    /// Reads a pack from a position on. Returns the end of its records.
    fn pack(&mut self, from: Tail, is_last: bool) -> io::Result<Tail> {
        let pack = from.pack;
        let mut pack_reader = PackReader::new(self.packs, pack, from.end)?;
        loop {
            match pack_reader.step()? {
                PackPart::Record(Record::Blob(cid, bytes), offset) => {
                    let length = u32::try_from(bytes.len()).expect("a frame has a u32 length");
                    self.rows.push(IndexUpdate::Blob(cid, Location { pack, offset, length }));
                }
                PackPart::Record(Record::Control(control), offset) => {
                    self.rows.push(IndexUpdate::of(control, Position { pack, offset }));
                }
                PackPart::Damaged { from, to, blob } => {
                    tracing::warn!(pack, from, to, "a damaged part of a pack is left out");
                    // In the last pack the damaged part may belong to a write that was never
                    // acknowledged.
                    if let Some((cid, length)) = blob.filter(|_| !is_last) {
                        self.rows.push(IndexUpdate::Damaged(
                            cid,
                            Location { pack, offset: from, length },
                        ));
                    }
                }
                PackPart::End(end) => {
                    self.read_bytes += pack_reader.end() - from.end.min(pack_reader.end());
                    if is_last && pack_reader.end() > end {
                        let bytes = pack_reader.end() - end;
                        tracing::warn!(pack, bytes, "a torn end of a pack is cut off");
                        self.packs.truncate(Tail { pack, end })?;
                    }
                    return Ok(Tail { pack, end });
                }
            }
            if self.rows.len() >= BATCH {
                self.flush(Tail { pack, end: pack_reader.at() }, false)?;
                self.report_progress(pack_reader.at() - from.end);
            }
        }
    }

    fn report_progress(&mut self, bytes: u64) {
        if self.last_report.elapsed() < PROGRESS_EVERY {
            return;
        }
        self.last_report = Instant::now();
        let percent = (self.read_bytes + bytes) * 100 / self.all_bytes.max(1);
        tracing::info!(
            percent,
            records = self.found,
            "the index is being completed from the packs"
        );
    }

    fn flush(&mut self, tail: Tail, durable: bool) -> Result<(), IndexError> {
        self.found += self.rows.len() as u64;
        self.index.add(&self.rows, tail, durable)?;
        self.rows.clear();
        Ok(())
    }
}
