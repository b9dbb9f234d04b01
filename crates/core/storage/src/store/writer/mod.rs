//! The thread that writes to the store, with one sync for many puts.

mod batch;
mod client;
mod handle_job;
mod job;
mod maintenance;

pub(super) use client::WriterClient;
pub(super) use job::{Job, MaintenanceJob, MovedRecords, Put, Reply, SweepResult};

use super::{
    pack::Tail,
    record::{IndexUpdate, Position},
    recover,
    shared::StoreState,
};
use batch::Batch;
use maintenance::ConcurrentChanges;
use objects::Cid;
use protocol::port::BlobError;
use std::{
    collections::{HashMap, VecDeque},
    io,
    sync::Arc,
};
use tokio::sync::mpsc;

/// Maximum number of blobs that are written before the index is made durable, even if they are
/// small.
const CHECKPOINT_BLOBS: u64 = 16_384;
/// Time after which a repeated put of the same blob is recorded again, in milliseconds.
const TOUCH_MS: u64 = 10 * 60_000;
/// Maximum number of blobs for which the last recorded repeated put is remembered.
const MAX_TOUCHED: usize = 16_384;

pub(super) struct Writer {
    shared: Arc<StoreState>,
    tail: Tail,
    /// Size of all blobs, for the quota.
    used_bytes: u64,
    /// Bytes and records that were written since the index was last durable.
    open_bytes: u64,
    open_blobs: u64,
    /// Whether packs and index may disagree because of a failure. Then they are repaired before the
    /// next write.
    must_repair: bool,
    /// The time records of the last [`TOUCH_MS`].
    times: VecDeque<(Position, u64)>,
    /// Blobs that were put again, with the time when that was recorded.
    touched: HashMap<Cid, u64>,
    /// Changes since the running collection began; `None` if there is none.
    collecting: Option<ConcurrentChanges>,
}

impl Writer {
    pub(super) fn new(shared: Arc<StoreState>, tail: Tail) -> Self {
        Self {
            shared,
            tail,
            used_bytes: 0,
            open_bytes: 0,
            open_blobs: 0,
            must_repair: false,
            times: VecDeque::new(),
            touched: HashMap::new(),
            collecting: None,
        }
    }

    /// Handles jobs until the last handle of the store is dropped.
    pub(super) fn run(mut self, mut jobs: mpsc::Receiver<Job>) {
        self.recount();
        let mut held = None;
        while let Some(job) = held.take().or_else(|| jobs.blocking_recv()) {
            let framing = match self.prepare() {
                Ok(framing) => framing,
                Err(error) => {
                    job.refuse(error);
                    continue;
                }
            };
            let mut batch = Batch::new(self.tail, framing);
            let mut next = Some(job);
            while let Some(job) = next.take() {
                match job {
                    Job::Maintenance(maintenance) if batch.is_empty() => {
                        self.maintenance(maintenance);
                        // The job may have begun a new pack.
                        break;
                    }
                    job if !handle_job::can_join(&job, &batch) => {
                        held = Some(job);
                        break;
                    }
                    job => self.handle(job, &mut batch),
                }
                if batch.parts.length() < self.shared.config.batch_bytes {
                    next = jobs.try_recv().ok();
                }
            }
            self.commit(batch);
        }
        if let Err(failure) = self.shared.index.add(&[], self.tail, true) {
            tracing::warn!(reason = failure.reason, "the index is completed at the next start");
        }
    }

    /// Repairs packs and index after a failure, and begins a new pack if the last one is full.
    fn prepare(&mut self) -> Result<crate::frame::Framing, BlobError> {
        if self.must_repair || self.shared.index.is_closed() {
            self.repair().map_err(|error| self.explain(&error))?;
        }
        if self.tail.end >= self.pack_bytes() {
            self.begin_pack().map_err(|error| self.explain(&error))?;
        }
        let pack = self.shared.packs.pack(self.tail.pack);
        Ok(pack.map_err(|error| self.explain(&error))?.framing)
    }

    /// With tiers, blocks leave all the time, and only whole packs return their space.
    fn pack_bytes(&self) -> u64 {
        let config = &self.shared.config;
        match self.shared.cold.is_enabled() && config.quota_bytes > 0 {
            true => config.pack_bytes.min((config.quota_bytes / 16).max(1 << 20)),
            false => config.pack_bytes,
        }
    }

    fn begin_pack(&mut self) -> io::Result<()> {
        self.tail = self.shared.packs.create(self.tail.pack + 1)?;
        Ok(())
    }

    fn commit(&mut self, mut batch: Batch) {
        let now_ms = self.shared.now_ms();
        batch.close(now_ms);
        let result = self.write(&batch).map_err(|error| self.explain(&error));
        match &result {
            Ok(()) => {
                self.used_bytes += batch.new_bytes;
                self.remember(&batch.rows, now_ms);
                if !batch.rows.is_empty() {
                    self.shared.note_change();
                }
                self.shared.recent.insert(std::mem::take(&mut batch.small));
            }
            Err(error) => {
                tracing::warn!(%error, records = batch.rows.len(), "a write failed");
            }
        }
        batch.answer(&result);
    }

    fn write(&mut self, batch: &Batch) -> io::Result<()> {
        if batch.rows.is_empty() {
            return Ok(());
        }
        let shared = self.shared.clone();
        self.must_repair = true;
        if let Err(error) = shared.packs.write(self.tail, &batch.parts.slices()) {
            // Free the space again, and leave no records that a repair would find: after a failed
            // sync Linux returns them from memory, but no later sync writes them.
            shared.packs.truncate(self.tail)?;
            self.must_repair = false;
            return Err(error);
        }
        self.open_bytes += batch.parts.length();
        self.open_blobs += batch.rows.len() as u64;
        let durable = self.open_bytes >= shared.config.checkpoint_bytes
            || self.open_blobs >= CHECKPOINT_BLOBS;
        match shared.index.add(&batch.rows, batch.end(), durable) {
            Ok(()) => self.tail = batch.end(),
            // The records are in the pack, so a repair finds them.
            Err(failure) => {
                return self.repair().map_err(|error| {
                    tracing::warn!(%error, "the index could not be repaired; it is tried again");
                    failure.into()
                });
            }
        }
        if durable {
            (self.open_bytes, self.open_blobs) = (0, 0);
        }
        self.must_repair = false;
        Ok(())
    }

    /// Remembers the time records and touch records that were written.
    fn remember(&mut self, rows: &[IndexUpdate], now_ms: u64) {
        for row in rows {
            match row {
                IndexUpdate::Time(position, at_ms) => self.times.push_back((*position, *at_ms)),
                IndexUpdate::Touch(cids, at_ms) => {
                    if self.touched.len() + cids.len() > MAX_TOUCHED {
                        self.touched.clear();
                    }
                    self.touched.extend(cids.iter().map(|cid| (*cid, *at_ms)));
                }
                _ => {}
            }
        }
        // The last one always stays, because it tells when the next one is due.
        while self.times.len() > 1 && self.times[0].1.saturating_add(TOUCH_MS) < now_ms {
            self.times.pop_front();
        }
    }

    fn repair(&mut self) -> io::Result<()> {
        self.shared.index.reopen()?;
        let (packs, index) = (&self.shared.packs, &self.shared.index);
        self.tail = recover::sync_index(packs, index).map_err(io::Error::other)?;
        (self.open_bytes, self.open_blobs) = (0, 0);
        self.must_repair = false;
        self.recount();
        Ok(())
    }

    /// Adds up the size of all blobs.
    fn recount(&mut self) {
        match self.shared.index.pack_usage() {
            Ok(pack_usage) => self.used_bytes = pack_usage.iter().map(|usage| usage.bytes).sum(),
            // The next write finds out and repairs the index.
            Err(failure) => tracing::warn!(reason = failure.reason, "the index does not answer"),
        }
    }

    fn explain(&self, error: &io::Error) -> BlobError {
        if disk::is_full(error) {
            let free_bytes = self.shared.packs.free_bytes().unwrap_or_default();
            let reserve_bytes = self.shared.config.reserve_bytes;
            return BlobError::Full { free_bytes, reserve_bytes };
        }
        BlobError::Io(error.to_string())
    }
}
