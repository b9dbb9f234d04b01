//! Collects garbage: removes blobs from the index that no pin or root reaches and that were not put
//! recently. Compaction frees their disk space later.
//!
//! A collection runs on its own thread while puts and gets continue. Marking only reads. Sweeping
//! asks the writing thread, one slice at a time, because that thread knows what was pinned or put
//! again in the meantime.

mod links;
mod live;
mod mark;

pub(super) use links::links;

use super::{
    age::RecordTimes,
    index::IndexError,
    pack::{Location, Tail},
    pin::PinMode,
    record::Position,
    shared::StoreState,
    writer::{Job, MaintenanceJob, SweepResult, WriterClient},
};
use crate::Error;
use live::LiveSet;
use mark::Marker;
use objects::Cid;
use protocol::DAY_MS;
use std::time::{Duration, Instant};

/// Pins that are read at a time.
const PINS: usize = 1024;
/// Blobs in one slice of a sweep.
const SLICE_RECORDS: usize = 4096;
/// Minimum time for which the store remembers when blobs were put, in milliseconds.
const KEEP_TIMES_MS: u64 = 7 * DAY_MS;

/// Options of a collection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GcOptions {
    /// Keep blobs that were put, or put again, less than this long ago, in milliseconds: a running
    /// upload or job has not pinned them yet. At most 7 days. Default: 24 hours.
    pub grace_ms: u64,
    /// Only report what would be freed. Default: false.
    pub dry_run: bool,
    /// Time after which the collection stops, in milliseconds; 0 for no limit. Blobs that were
    /// freed until then stay freed. Default: 0.
    pub budget_ms: u64,
    /// Rewrite packs afterwards, which frees the disk space. Default: true.
    pub compact: bool,
}

impl Default for GcOptions {
    fn default() -> Self {
        Self { grace_ms: DAY_MS, dry_run: false, budget_ms: 0, compact: true }
    }
}

/// The result of a collection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GcReport {
    /// Blobs that pins or roots reach. May include a few others, because leaves are marked
    /// approximately.
    pub kept_blobs: u64,
    pub kept_bytes: u64,
    /// Blobs that no pin or root reaches, kept because they were put, or put again, recently.
    pub young_blobs: u64,
    pub young_bytes: u64,
    /// Blobs that were removed, or would be in a dry run.
    pub freed_blobs: u64,
    /// Size of these blobs. Compaction frees the disk space.
    pub freed_bytes: u64,
    /// Blobs below pins and roots that are not in the store. The blobs below them are unknown, and
    /// are freed unless another pin or root reaches them.
    pub missing: u64,
    /// Damaged blocks with links below pins and roots. The blobs below them are unknown, so the
    /// collection frees nothing until these blocks come back: see [`crate::Store::damaged`].
    pub damaged: u64,
    /// Whether the collection reached the end.
    pub is_complete: bool,
    pub took_ms: u64,
    /// The result of the compaction; `None` if there was none.
    pub compaction: Option<super::CompactReport>,
}

/// Collects garbage without compaction. With a `horizon` it frees only transient blobs before that.
pub(super) fn collect(
    shared: &StoreState,
    writer: &WriterClient,
    roots: &[Cid],
    options: &GcOptions,
    horizon: Option<Tail>,
    is_cancelled: &dyn Fn() -> bool,
) -> Result<GcReport, Error> {
    let started = Instant::now();
    let budget = (options.budget_ms > 0).then(|| Duration::from_millis(options.budget_ms));
    let must_stop = || {
        shared.stop.is_set()
            || is_cancelled()
            || budget.is_some_and(|budget| started.elapsed() >= budget)
    };
    let tail = writer.ask(|reply| Job::Maintenance(MaintenanceJob::Begin(reply)))?;
    let mut report = GcReport::default();
    let result = Collection::new(shared, writer, options, tail, horizon, &must_stop)
        .and_then(|collection| collection.run(roots, &mut report));
    writer.send(Job::Maintenance(MaintenanceJob::End));
    result?;
    report.took_ms = started.elapsed().as_millis() as u64;
    Ok(report)
}

struct Collection<'a> {
    shared: &'a StoreState,
    writer: &'a WriterClient,
    mark: Marker<'a>,
    must_stop: &'a dyn Fn() -> bool,
    is_dry: bool,
    only_transient: bool,
    grace_ms: u64,
    ages: RecordTimes,
    /// The end of the packs when the collection began. Blobs behind it are new.
    tail: Tail,
    /// Blobs that were put, or put again, after this time are kept. Milliseconds since 1970.
    since_ms: u64,
    /// Pins that were added during the collection and are marked.
    seen_pins: usize,
}

/// What happens to a blob.
enum Fate {
    Live,
    Young,
    Dead,
}

impl<'a> Collection<'a> {
    fn new(
        shared: &'a StoreState,
        writer: &'a WriterClient,
        options: &GcOptions,
        tail: Tail,
        horizon: Option<Tail>,
        must_stop: &'a dyn Fn() -> bool,
    ) -> Result<Self, Error> {
        let grace_ms = options.grace_ms.min(KEEP_TIMES_MS);
        let pack_usage = shared.index.pack_usage().map_err(IndexError::into_blob_error)?;
        let blobs =
            pack_usage.iter().map(|usage| usage.blobs).sum::<u64>() + shared.cold.count()?;
        let live = LiveSet::new(blobs, shared.config.gc_memory_bytes);
        Ok(Self {
            shared,
            writer,
            mark: Marker::new(shared, live, horizon.is_none(), must_stop),
            only_transient: horizon.is_some(),
            must_stop,
            is_dry: options.dry_run,
            grace_ms,
            ages: RecordTimes::new(shared.index.times().map_err(IndexError::into_blob_error)?),
            tail: horizon.unwrap_or(tail),
            since_ms: shared.now_ms().saturating_sub(grace_ms),
            seen_pins: 0,
        })
    }

    fn run(mut self, roots: &[Cid], report: &mut GcReport) -> Result<(), Error> {
        let in_use = if self.only_transient { self.shared.transient.roots() } else { Vec::new() };
        for root in roots.iter().chain(&in_use) {
            if !self.mark.root(*root, PinMode::Recursive, report)? {
                return Ok(());
            }
        }
        if !self.mark_pins(report)? {
            return Ok(());
        }
        if report.damaged > 0 && !self.is_dry {
            tracing::warn!(
                damaged = report.damaged,
                "nothing is freed before damaged blocks below pins are here again"
            );
            return Ok(());
        }
        report.is_complete =
            self.sweep(report)? && (self.only_transient || self.sweep_cold(report)?);
        if report.is_complete && !self.is_dry {
            let before_ms = self.shared.now_ms().saturating_sub(self.grace_ms.max(KEEP_TIMES_MS));
            self.shared.index.forget_times(before_ms).map_err(IndexError::into_blob_error)?;
            if !self.only_transient {
                self.forget_damaged()?;
            }
        }
        Ok(())
    }

    fn mark_pins(&mut self, report: &mut GcReport) -> Result<bool, Error> {
        let mut after = None;
        loop {
            let rows = self.shared.index.pins("", after.as_ref(), PINS);
            let rows = rows.map_err(IndexError::into_blob_error)?;
            let Some(last) = rows.last() else { return Ok(true) };
            after = Some((last.pin.label.clone(), last.pin.root));
            for row in rows {
                if !self.mark.root(row.pin.root, row.pin.mode, report)? {
                    return Ok(false);
                }
            }
        }
    }

    /// Marks pins that were added during the sweep. False if the sweep must end: it was stopped,
    /// or a damaged block hides what a new pin needs.
    fn mark_new_pins(
        &mut self,
        pins: Vec<(Cid, PinMode)>,
        report: &mut GcReport,
    ) -> Result<bool, Error> {
        self.seen_pins += pins.len();
        for (root, mode) in pins {
            if !self.mark.root(root, mode, report)? {
                return Ok(false);
            }
        }
        Ok(report.damaged == 0)
    }

    fn sweep(&mut self, report: &mut GcReport) -> Result<bool, Error> {
        let mut after = None;
        loop {
            if (self.must_stop)() {
                return Ok(false);
            }
            let rows = self
                .shared
                .index
                .list(after, SLICE_RECORDS)
                .map_err(IndexError::into_blob_error)?;
            let Some((last, _)) = rows.last() else { return Ok(true) };
            after = Some(*last);
            if !self.slice(rows, report)? {
                return Ok(false);
            }
        }
    }

    /// Sweeps the blocks that are only in tiers. Their last use stands for the time of their put.
    fn sweep_cold(&mut self, report: &mut GcReport) -> Result<bool, Error> {
        let mut after = None;
        while !(self.must_stop)() {
            let cids = self.shared.cold.list(after, SLICE_RECORDS)?;
            if cids.is_empty() {
                return Ok(true);
            }
            let (mut part, mut dead) = (GcReport::default(), Vec::new());
            for block in self.shared.states(&cids)?.iter().filter(|block| block.is_cold()) {
                let (blobs, bytes) = if self.mark.live.is_live(&block.cid) {
                    (&mut part.kept_blobs, &mut part.kept_bytes)
                } else if block.used_ms >= self.since_ms {
                    (&mut part.young_blobs, &mut part.young_bytes)
                } else {
                    dead.push(block.cid);
                    (&mut part.freed_blobs, &mut part.freed_bytes)
                };
                *blobs += 1;
                *bytes += block.size_bytes;
            }
            if !self.is_dry && !dead.is_empty() {
                let sweep =
                    |reply| MaintenanceJob::SweepCold(dead, self.since_ms, self.seen_pins, reply);
                match self.writer.ask(|reply| Job::Maintenance(sweep(reply)))? {
                    SweepResult::Pinned(pins) => {
                        if !self.mark_new_pins(pins, report)? {
                            return Ok(false);
                        }
                        continue;
                    }
                    SweepResult::Overrun => return Err(Error::Busy),
                    SweepResult::Done(freed) => {
                        (part.freed_blobs, part.freed_bytes) = (freed.blobs, freed.bytes)
                    }
                }
            }
            report.add(&part);
            after = cids.last().copied();
        }
        Ok(self.shared.cold.count()? == 0)
    }

    /// Sweeps some blobs. False if the collection was stopped.
    fn slice(&mut self, rows: Vec<(Cid, Location)>, report: &mut GcReport) -> Result<bool, Error> {
        loop {
            let mut part = GcReport::default();
            let mut dead = Vec::new();
            let cids: Vec<_> = rows.iter().map(|(cid, _)| *cid).collect();
            let touched = self.shared.index.touched(&cids).map_err(IndexError::into_blob_error)?;
            for ((cid, at), touched_ms) in rows.iter().zip(touched) {
                let bytes = u64::from(at.length);
                let (blobs, all) = match self.fate(cid, *at, touched_ms)? {
                    Fate::Live => (&mut part.kept_blobs, &mut part.kept_bytes),
                    Fate::Young => (&mut part.young_blobs, &mut part.young_bytes),
                    Fate::Dead => {
                        dead.push((*cid, *at));
                        (&mut part.freed_blobs, &mut part.freed_bytes)
                    }
                };
                *blobs += 1;
                *all += bytes;
            }
            if !self.is_dry && !dead.is_empty() {
                let seen = self.seen_pins;
                match self
                    .writer
                    .ask(|reply| Job::Maintenance(MaintenanceJob::Sweep(dead, seen, reply)))?
                {
                    SweepResult::Pinned(pins) => {
                        if !self.mark_new_pins(pins, report)? {
                            return Ok(false);
                        }
                        continue;
                    }
                    SweepResult::Overrun => return Err(Error::Busy),
                    SweepResult::Done(reclaimed) => {
                        // Some blobs were put again after the slice was checked.
                        part.young_blobs += part.freed_blobs - reclaimed.blobs;
                        part.young_bytes += part.freed_bytes - reclaimed.bytes;
                        (part.freed_blobs, part.freed_bytes) = (reclaimed.blobs, reclaimed.bytes);
                    }
                }
            }
            report.add(&part);
            return Ok(true);
        }
    }

    fn fate(&self, cid: &Cid, at: Location, touched_ms: Option<u64>) -> Result<Fate, Error> {
        if self.mark.live.is_live(cid) {
            return Ok(Fate::Live);
        }
        let position = Position { pack: at.pack, offset: at.offset };
        let is_new = position >= Position { pack: self.tail.pack, offset: self.tail.end };
        let is_young = self.grace_ms > 0
            && (self.ages.latest_ms(position) > self.since_ms
                || touched_ms.is_some_and(|at_ms| at_ms > self.since_ms));
        let packs = &self.shared.packs;
        let is_spared = is_new
            || is_young
            || (self.only_transient && !packs.is_transient(at).map_err(Error::io(packs.dir()))?);
        Ok(if is_spared { Fate::Young } else { Fate::Dead })
    }

    /// Removes damaged blobs from the list that no pin or root reaches, because they need not come
    /// back.
    fn forget_damaged(&self) -> Result<(), Error> {
        let mut after = None;
        loop {
            let cids = self
                .shared
                .index
                .damaged(after, SLICE_RECORDS)
                .map_err(IndexError::into_blob_error)?;
            let Some(last) = cids.last() else { return Ok(()) };
            after = Some(*last);
            let dead: Vec<_> =
                cids.into_iter().filter(|cid| !self.mark.live.is_live(cid)).collect();
            self.shared.index.forget_damaged(&dead).map_err(IndexError::into_blob_error)?;
        }
    }
}

impl GcReport {
    fn add(&mut self, part: &Self) {
        self.kept_blobs += part.kept_blobs;
        self.kept_bytes += part.kept_bytes;
        self.young_blobs += part.young_blobs;
        self.young_bytes += part.young_bytes;
        self.freed_blobs += part.freed_blobs;
        self.freed_bytes += part.freed_bytes;
    }
}
