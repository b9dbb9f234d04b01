//! Frees disk space: copies the live records of a pack with much garbage to the end of the last
//! pack, and deletes the old pack.
//!
//! A crash at any step is safe. The copy is synced before the index refers to it, and the index is
//! durable before the old pack is deleted. If a blob has two records, either of them is valid.

use super::{
    index::{IndexError, PackUsage},
    pack::{IntegrityCheck, Location, OVERHEAD_BYTES},
    pack_reader::{PackPart, PackReader},
    prepared_blob::PreparedBlob,
    reader,
    record::{Control, Position, Record},
    shared::StoreState,
    writer::{Job, MaintenanceJob, MovedRecords, WriterClient},
};
use crate::{Config, Error, frame::FILE_HEADER_BYTES};
use bytes::Bytes;
use objects::Cid;
use protocol::port::BlobError;
use std::time::{Duration, Instant};

/// Bytes that are written before other writers get a turn.
const SLICE_BYTES: u64 = 4 << 20;
/// Maximum number of records of one slice.
const SLICE_RECORDS: usize = 4096;

/// Options of a compaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompactOptions {
    /// Rewrite packs whose live share is below this, in percent. Default: as configured.
    pub below_percent: u8,
    /// Maximum number of bytes that are read per second; 0 for no limit. Default: 134217728.
    pub bytes_per_second: u64,
    /// Time after which no further pack is begun, in milliseconds; 0 for no limit. Default: 0.
    pub budget_ms: u64,
}

impl CompactOptions {
    /// The defaults for a store with this configuration.
    pub fn of(config: &Config) -> Self {
        let below_percent = config.compact_below_percent;
        Self { below_percent, bytes_per_second: 128 << 20, budget_ms: 0 }
    }
}

/// The result of a compaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CompactReport {
    pub packs: u64,
    /// Bytes of live records that were copied.
    pub moved_bytes: u64,
    pub deleted_bytes: u64,
    /// Whether all packs with too little live data were rewritten.
    pub is_complete: bool,
    pub took_ms: u64,
}

pub(super) fn compact(
    shared: &StoreState,
    writer: &WriterClient,
    options: &CompactOptions,
    is_cancelled: &dyn Fn() -> bool,
) -> Result<CompactReport, Error> {
    let started = Instant::now();
    let budget = (options.budget_ms > 0).then(|| Duration::from_millis(options.budget_ms));
    let must_stop = || shared.stop.is_set() || is_cancelled();
    let mut report = CompactReport { is_complete: true, ..CompactReport::default() };
    for (usage, length) in candidates(shared, writer, options)? {
        if must_stop() || budget.is_some_and(|budget| started.elapsed() >= budget) {
            report.is_complete = false;
            break;
        }
        let rewrite = PackRewrite {
            shared,
            writer,
            options,
            must_stop: &must_stop,
            pack: usage.pack,
            slice: MovedRecords::default(),
            slice_bytes: 0,
            moved_bytes: 0,
        };
        let (is_gone, moved_bytes) = rewrite.run()?;
        report.moved_bytes += moved_bytes;
        report.is_complete &= is_gone;
        if is_gone {
            report.packs += 1;
            report.deleted_bytes += length;
        }
    }
    report.took_ms = started.elapsed().as_millis() as u64;
    if report.packs > 0 {
        tracing::info!(
            packs = report.packs,
            deleted_bytes = report.deleted_bytes,
            moved_bytes = report.moved_bytes,
            "packs were compacted"
        );
    }
    Ok(report)
}

/// The packs to rewrite, with their sizes. If the last pack is among them, the writer begins a new
/// one.
fn candidates(
    shared: &StoreState,
    writer: &WriterClient,
    options: &CompactOptions,
) -> Result<Vec<(PackUsage, u64)>, Error> {
    let io = Error::io(shared.packs.dir());
    let pack_usage = shared.index.pack_usage().map_err(IndexError::into_blob_error)?;
    let numbers = shared.packs.numbers().map_err(&io)?;
    let last = numbers.last().copied();
    let mut found = Vec::new();
    for pack in numbers {
        let usage = pack_usage.iter().find(|usage| usage.pack == pack).copied();
        let usage = usage.unwrap_or(PackUsage { pack, ..PackUsage::default() });
        let length = shared.packs.length(pack).map_err(&io)?;
        let live_bytes = usage.bytes + usage.blobs * OVERHEAD_BYTES;
        let is_sparse =
            u128::from(live_bytes) * 100 < u128::from(length) * u128::from(options.below_percent);
        // Rewriting a last pack with hardly any garbage is not worth a new pack.
        let is_worth = Some(pack) != last || length - live_bytes.min(length) > SLICE_BYTES / 64;
        if is_sparse && is_worth {
            found.push((usage, length));
        }
    }
    if found.last().is_some_and(|(usage, _)| Some(usage.pack) == last) {
        writer.ask(|reply| Job::Maintenance(MaintenanceJob::Seal(reply)))?;
    }
    Ok(found)
}

/// The rewriting of one pack.
struct PackRewrite<'a> {
    shared: &'a StoreState,
    writer: &'a WriterClient,
    options: &'a CompactOptions,
    must_stop: &'a dyn Fn() -> bool,
    pack: u32,
    slice: MovedRecords,
    slice_bytes: u64,
    moved_bytes: u64,
}

impl PackRewrite<'_> {
    /// Copies the live records and deletes the pack. Returns whether the pack is gone, and how many
    /// bytes were written.
    fn run(mut self) -> Result<(bool, u64), Error> {
        let io = Error::io(self.shared.packs.dir());
        let mut pack_reader =
            PackReader::new(&self.shared.packs, self.pack, FILE_HEADER_BYTES).map_err(&io)?;
        let numbers = self.shared.packs.numbers().map_err(&io)?;
        let mut blobs = Vec::new();
        loop {
            match pack_reader.step().map_err(&io)? {
                PackPart::Record(Record::Blob(cid, bytes), offset) => {
                    self.slice_bytes += bytes.len() as u64 + OVERHEAD_BYTES;
                    blobs.push((cid, bytes, offset));
                }
                PackPart::Record(Record::Control(control), offset) => {
                    self.control(control, offset, &numbers);
                }
                PackPart::Damaged { .. } => {}
                PackPart::End(_) => break,
            }
            if self.slice_bytes >= SLICE_BYTES || blobs.len() >= SLICE_RECORDS {
                self.flush(&mut blobs)?;
                if (self.must_stop)() {
                    return Ok((false, self.moved_bytes));
                }
            }
        }
        self.flush(&mut blobs)?;
        self.pins()?;
        if self.retire()? {
            return Ok((true, self.moved_bytes));
        }
        // The index refers to records that could not be read.
        self.mark_unreadable()?;
        let is_gone = self.retire()?;
        if !is_gone {
            tracing::warn!(pack = self.pack, "a pack could not be rewritten as a whole");
        }
        Ok((is_gone, self.moved_bytes))
    }

    fn retire(&self) -> Result<bool, BlobError> {
        self.writer.ask(|reply| Job::Maintenance(MaintenanceJob::Retire(self.pack, reply)))
    }

    /// Keeps the record that removes a pin as long as another pack may have a record of that pin.
    fn control(&mut self, control: Control, offset: u64, numbers: &[u32]) {
        let Control::Unpin { packs: (first, last), .. } = &control else { return };
        let is_needed =
            numbers.iter().any(|pack| (*first..=*last).contains(pack) && *pack != self.pack);
        if is_needed {
            self.slice.controls.push((control, Position { pack: self.pack, offset }));
        }
    }

    /// Copies the live ones of the blobs that were read, and all control records.
    fn flush(&mut self, blobs: &mut Vec<(Cid, Bytes, u64)>) -> Result<(), Error> {
        let started = Instant::now();
        let cids: Vec<_> = blobs.iter().map(|(cid, _, _)| *cid).collect();
        let found = self.shared.index.find(&cids).map_err(IndexError::into_blob_error)?;
        for ((cid, bytes, offset), found) in blobs.drain(..).zip(found) {
            let length = u32::try_from(bytes.len()).expect("a frame has a u32 length");
            let at = Location { pack: self.pack, offset, length };
            if found != Some(at) {
                continue;
            }
            match PreparedBlob::check(cid, bytes) {
                Ok(blob) => {
                    self.moved_bytes += blob.record_bytes();
                    self.slice.blobs.push((blob, at));
                }
                Err(_) => drop(reader::mark_damaged(self.shared, cid, at)?),
            }
        }
        let slice = std::mem::take(&mut self.slice);
        if !slice.blobs.is_empty() || !slice.controls.is_empty() {
            self.writer.ask(|reply| Job::Move(slice, reply))?;
        }
        pace(self.shared, self.slice_bytes, self.options.bytes_per_second, started);
        self.slice_bytes = 0;
        Ok(())
    }

    /// Copies the pins whose record is in the pack, with their content from the index.
    fn pins(&mut self) -> Result<(), Error> {
        loop {
            let rows = self.shared.index.pins_in(self.pack, SLICE_RECORDS);
            let rows = rows.map_err(IndexError::into_blob_error)?;
            if rows.is_empty() {
                return Ok(());
            }
            let controls = rows.into_iter().map(|row| (Control::Pin(row.pin), row.position));
            let slice = MovedRecords { controls: controls.collect(), ..MovedRecords::default() };
            self.writer.ask(|reply| Job::Move(slice, reply))?;
        }
    }

    /// Searches the whole index for blobs in the pack that cannot be read, and marks them as
    /// damaged.
    fn mark_unreadable(&self) -> Result<(), Error> {
        let mut after = None;
        loop {
            let rows = self
                .shared
                .index
                .list(after, SLICE_RECORDS)
                .map_err(IndexError::into_blob_error)?;
            let Some((last, _)) = rows.last() else { return Ok(()) };
            after = Some(*last);
            for (cid, at) in rows.into_iter().filter(|(_, at)| at.pack == self.pack) {
                let found = self.shared.packs.blob(&cid, at, IntegrityCheck::Cid);
                if found.map_err(Error::io(self.shared.packs.dir()))?.is_none() {
                    reader::mark_damaged(self.shared, cid, at)?;
                }
            }
        }
    }
}

/// Sleeps long enough to keep the read rate within `bytes_per_second`.
pub(super) fn pace(shared: &StoreState, bytes: u64, bytes_per_second: u64, since: Instant) {
    if bytes_per_second > 0 {
        let time = Duration::from_secs_f64(bytes as f64 / bytes_per_second as f64);
        shared.stop.wait(time.saturating_sub(since.elapsed()));
    }
}
