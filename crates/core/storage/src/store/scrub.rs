//! Scrubs the store: reads all records, to find damage on the disk before a blob is needed.
//!
//! Each record is compared with its checksum, and each blob with its CID. A damaged blob is marked
//! as damaged; the damaged record of a pin is written again. The position is stored, so that an
//! interrupted scrub continues from there.

use super::{
    compact::pace,
    index::{Index, IndexError},
    pack::{IntegrityCheck, Location},
    pack_reader::{PackPart, PackReader},
    prepared_blob::PreparedBlob,
    reader,
    record::{Control, Record},
    shared::StoreState,
    writer::{Job, MovedRecords, WriterClient},
};
use crate::{Error, frame::FILE_HEADER_BYTES};
use objects::Cid;
use protocol::port::BlobError;
use std::{
    fmt, io,
    time::{Duration, Instant},
};

/// Names of the numbers in the index that store the position.
const PACK: &str = "scrub-pack";
const OFFSET: &str = "scrub-offset";
const LIVE: &str = "scrub-live";
const FINISHED: &str = "scrub-finished-ms";
/// Records that are looked up at a time.
const SLICE_RECORDS: usize = 1024;
/// Maximum number of bytes that are read between two waits.
const SLICE_BYTES: u64 = 4 << 20;
/// Bytes after which the position is stored again.
const SAVE_EVERY_BYTES: u64 = 64 << 20;

/// Options of a scrub.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScrubOptions {
    /// Maximum number of bytes that are read per second; 0 for no limit. Default: 16777216.
    pub bytes_per_second: u64,
    /// Time after which the scrub stops, in milliseconds; the next one continues from there. 0 to
    /// read to the end of the last pack. Default: 0.
    pub budget_ms: u64,
}

impl Default for ScrubOptions {
    fn default() -> Self {
        Self { bytes_per_second: 16 << 20, budget_ms: 0 }
    }
}

/// The position of the scrub.
#[derive(Debug, Default)]
pub(super) struct ScrubState {
    pub(super) pack: u32,
    /// Bytes of that pack that were read.
    pub(super) offset: u64,
    /// When the last complete scrub ended, in milliseconds since 1970.
    pub(super) finished_ms: Option<u64>,
}

/// The result of a scrub.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScrubReport {
    /// Records that were read.
    pub records: u64,
    /// Bytes that were read.
    pub bytes: u64,
    /// Blobs that were found damaged: see [`crate::Store::damaged`].
    pub damaged: u64,
    /// Damaged records whose content was still known: the blob itself was intact, or the index has
    /// the pin. They were written again.
    pub healed: u64,
    /// Whether the scrub reached the end.
    pub is_complete: bool,
    pub took_ms: u64,
}

/// The progress of a verification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScrubProgress {
    /// Bytes that were read.
    pub bytes: u64,
    /// Size of all packs.
    pub all_bytes: u64,
    pub damaged: u64,
}

/// How to read the packs.
pub(super) enum ScrubMode {
    /// At a limited rate, from the position where the last scrub ended.
    Paced(ScrubOptions),
    /// All packs at full speed.
    Whole(Box<dyn FnMut(ScrubProgress) + Send>),
}

impl fmt::Debug for ScrubMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Paced(_) => "Paced",
            Self::Whole(_) => "Whole",
        })
    }
}

/// The position of the scrub, from the index.
pub(super) fn state(index: &Index) -> Result<ScrubState, Error> {
    let number = |name| index.number(name).map_err(IndexError::into_blob_error);
    let pack = u32::try_from(number(PACK)?.unwrap_or_default()).unwrap_or_default();
    let offset = number(OFFSET)?.unwrap_or_default();
    Ok(ScrubState { pack, offset, finished_ms: number(FINISHED)? })
}

pub(super) fn scrub(
    shared: &StoreState,
    writer: &WriterClient,
    mode: ScrubMode,
    is_cancelled: &dyn Fn() -> bool,
) -> Result<ScrubReport, Error> {
    let (options, progress) = match mode {
        ScrubMode::Paced(options) => (options, None),
        ScrubMode::Whole(progress) => {
            (ScrubOptions { bytes_per_second: 0, budget_ms: 0 }, Some(progress))
        }
    };
    let scrub = Scrub {
        shared,
        writer,
        budget: (options.budget_ms > 0).then(|| Duration::from_millis(options.budget_ms)),
        options,
        progress,
        is_cancelled,
        started: Instant::now(),
        report: ScrubReport::default(),
        all_bytes: 0,
        saved_bytes: 0,
        live: 0,
        acknowledged_end: 0,
        is_suspicious: false,
    };
    scrub.run()
}

struct Scrub<'a> {
    shared: &'a StoreState,
    writer: &'a WriterClient,
    options: ScrubOptions,
    budget: Option<Duration>,
    progress: Option<Box<dyn FnMut(ScrubProgress) + Send>>,
    is_cancelled: &'a dyn Fn() -> bool,
    started: Instant,
    report: ScrubReport,
    all_bytes: u64,
    saved_bytes: u64,
    /// Blobs of the present pack that are where the index expects them.
    live: u64,
    /// The size of the last pack when the scrub began.
    acknowledged_end: u64,
    /// Whether a part of the present pack could not be read.
    is_suspicious: bool,
}

impl Scrub<'_> {
    fn run(mut self) -> Result<ScrubReport, Error> {
        let tail = self.shared.index.tail().map_err(IndexError::into_blob_error)?;
        let last = tail.map_or(0, |tail| tail.pack);
        self.acknowledged_end = tail.map_or(0, |tail| tail.end);
        let packs = self.packs(last)?;
        for pack in &packs {
            self.all_bytes += self.shared.packs.length(*pack).unwrap_or_default();
        }
        let state = state(&self.shared.index)?;
        let is_whole = self.progress.is_some();
        for pack in packs {
            if !is_whole && pack < state.pack {
                continue;
            }
            let is_begun = !is_whole && pack == state.pack && state.offset > FILE_HEADER_BYTES;
            self.live = 0;
            if is_begun {
                let live = self.shared.index.number(LIVE).map_err(IndexError::into_blob_error)?;
                self.live = live.unwrap_or_default();
            }
            let from = if is_begun { state.offset } else { FILE_HEADER_BYTES };
            if !self.pack(pack, from, pack == last)? {
                self.report.took_ms = self.started.elapsed().as_millis() as u64;
                return Ok(self.report);
            }
        }
        self.report.is_complete = true;
        self.report.took_ms = self.started.elapsed().as_millis() as u64;
        let now_ms = self.shared.now_ms();
        let numbers = [(PACK, 0), (OFFSET, 0), (LIVE, 0), (FINISHED, now_ms)];
        self.shared.index.set_numbers(&numbers, true).map_err(IndexError::into_blob_error)?;
        Ok(self.report)
    }

    /// The packs that exist or should exist, in order.
    fn packs(&self, last: u32) -> Result<Vec<u32>, Error> {
        let mut packs = self.shared.packs.numbers().map_err(Error::io(self.shared.packs.dir()))?;
        let pack_usage = self.shared.index.pack_usage().map_err(IndexError::into_blob_error)?;
        packs.extend(pack_usage.iter().filter(|usage| usage.blobs > 0).map(|usage| usage.pack));
        packs.retain(|pack| *pack <= last);
        packs.sort_unstable();
        packs.dedup();
        Ok(packs)
    }

    /// Reads a pack from an offset on. False if the scrub was stopped.
    fn pack(&mut self, pack: u32, from: u64, is_last: bool) -> Result<bool, Error> {
        self.is_suspicious = false;
        match PackReader::new(&self.shared.packs, pack, from) {
            Ok(pack_reader) => {
                if !self.scan_pack(pack, pack_reader, is_last)? {
                    return Ok(false);
                }
            }
            // The pack was compacted in the meantime, or it is lost.
            Err(error) if error.kind() == io::ErrorKind::NotFound => self.is_suspicious = true,
            Err(error) => return Err(Error::io(self.shared.packs.dir())(error)),
        }
        let pack_usage = self.shared.index.pack_usage().map_err(IndexError::into_blob_error)?;
        let expected =
            pack_usage.iter().find(|usage| usage.pack == pack).map_or(0, |usage| usage.blobs);
        if self.is_suspicious || (!is_last && self.live < expected) {
            self.check_indexed(pack)?;
        }
        Ok(true)
    }

    fn scan_pack(
        &mut self,
        pack: u32,
        mut pack_reader: PackReader,
        is_last: bool,
    ) -> Result<bool, Error> {
        let io = Error::io(self.shared.packs.dir());
        let mut slice = Vec::new();
        let (mut started, mut from) = (Instant::now(), pack_reader.at());
        loop {
            match pack_reader.step().map_err(&io)? {
                PackPart::Record(Record::Blob(cid, bytes), offset) => {
                    let length = u32::try_from(bytes.len()).expect("a frame has a u32 length");
                    let is_valid = self.shared.packs.checked.matches(&cid, &bytes);
                    slice.push((cid, Location { pack, offset, length }, is_valid));
                }
                PackPart::Record(Record::Control(_), _) => self.report.records += 1,
                PackPart::Damaged { .. } => self.is_suspicious = true,
                PackPart::End(end) => {
                    // At the end of the last pack a record may be incomplete because it is being
                    // written.
                    let expected = if is_last { self.acknowledged_end } else { pack_reader.end() };
                    self.is_suspicious |= end < expected;
                    self.mark_damaged_blobs(&mut slice)?;
                    self.report.bytes += pack_reader.at() - from;
                    self.report_progress();
                    return Ok(true);
                }
            }
            let bytes = pack_reader.at() - from;
            if bytes >= SLICE_BYTES || slice.len() >= SLICE_RECORDS {
                self.mark_damaged_blobs(&mut slice)?;
                self.report.bytes += bytes;
                self.report_progress();
                pace(self.shared, bytes, self.options.bytes_per_second, started);
                (started, from) = (Instant::now(), pack_reader.at());
                let must_stop = self.shared.stop.is_set()
                    || (self.is_cancelled)()
                    || self.budget.is_some_and(|budget| self.started.elapsed() >= budget);
                if must_stop && self.is_suspicious {
                    self.check_indexed(pack)?;
                }
                self.save_position(pack, from, must_stop)?;
                if must_stop {
                    return Ok(false);
                }
            }
        }
    }

    /// Marks the damaged ones of some blobs, if the index has them at that location.
    fn mark_damaged_blobs(&mut self, slice: &mut Vec<(Cid, Location, bool)>) -> Result<(), Error> {
        let cids: Vec<_> = slice.iter().map(|(cid, _, _)| *cid).collect();
        let found = self.shared.index.find(&cids).map_err(IndexError::into_blob_error)?;
        self.report.records += slice.len() as u64;
        for ((cid, at, is_valid), found) in slice.drain(..).zip(found) {
            if found != Some(at) {
                continue;
            }
            self.live += 1;
            if !is_valid && reader::mark_damaged(self.shared, cid, at)? {
                self.report.damaged += 1;
            }
        }
        Ok(())
    }

    /// Checks all blobs and pins that the index has in a pack.
    fn check_indexed(&mut self, pack: u32) -> Result<(), Error> {
        let shared = self.shared;
        let io = Error::io(shared.packs.dir());
        let mut after = None;
        loop {
            let rows = self
                .shared
                .index
                .list(after, SLICE_RECORDS)
                .map_err(IndexError::into_blob_error)?;
            let Some((last, _)) = rows.last() else { break };
            after = Some(*last);
            for (cid, at) in rows.into_iter().filter(|(_, at)| at.pack == pack) {
                self.check_blob(cid, at).map_err(&io)?;
            }
        }
        self.check_pins(pack)
    }

    /// Checks a blob. If it is intact but its record is not, writes the record again.
    fn check_blob(&mut self, cid: Cid, at: Location) -> io::Result<()> {
        let Some(bytes) = self.shared.packs.blob(&cid, at, IntegrityCheck::Cid)? else {
            let is_out = reader::mark_damaged(self.shared, cid, at).map_err(io::Error::other)?;
            self.report.damaged += u64::from(is_out);
            return Ok(());
        };
        let record = self.shared.packs.record(at.pack, at.offset)?;
        if !matches!(record, Some((Record::Blob(name, _), _)) if name == cid) {
            let blob = PreparedBlob::check(cid, bytes).map_err(io::Error::other)?;
            self.rewrite_record(MovedRecords {
                blobs: vec![(blob, at)],
                ..MovedRecords::default()
            })
            .map_err(io::Error::other)?;
        }
        Ok(())
    }

    fn rewrite_record(&mut self, records: MovedRecords) -> Result<(), BlobError> {
        self.report.healed += 1;
        self.writer.ask(|reply| Job::Move(records, reply))
    }

    fn check_pins(&mut self, pack: u32) -> Result<(), Error> {
        let pins = self.shared.index.pins_in(pack, usize::MAX);
        for row in pins.map_err(IndexError::into_blob_error)? {
            let found = self.shared.packs.record(pack, row.position.offset);
            let is_there = matches!(
                found, Ok(Some((Record::Control(Control::Pin(pin)), _))) if pin == row.pin
            );
            if !is_there {
                let controls = vec![(Control::Pin(row.pin), row.position)];
                self.rewrite_record(MovedRecords { controls, ..MovedRecords::default() })?;
            }
        }
        Ok(())
    }

    fn report_progress(&mut self) {
        if let Some(progress) = &mut self.progress {
            let Self { report, all_bytes, .. } = self;
            let bytes = report.bytes.min(*all_bytes);
            progress(ScrubProgress { bytes, all_bytes: *all_bytes, damaged: report.damaged });
        }
    }

    fn save_position(&mut self, pack: u32, offset: u64, is_due: bool) -> Result<(), Error> {
        let is_late = self.report.bytes >= self.saved_bytes + SAVE_EVERY_BYTES;
        if self.progress.is_some() || !(is_due || is_late) {
            return Ok(());
        }
        self.saved_bytes = self.report.bytes;
        let numbers = [(PACK, u64::from(pack)), (OFFSET, offset), (LIVE, self.live)];
        let result = self.shared.index.set_numbers(&numbers, is_due);
        Ok(result.map_err(IndexError::into_blob_error)?)
    }
}
