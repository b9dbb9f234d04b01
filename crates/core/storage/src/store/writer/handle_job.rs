//! Checks jobs and adds them to a batch.

use super::{
    super::{
        age::TIME_RECORD_MS,
        index::IndexError,
        pack::Location,
        pin::{Pin, PinKey},
        prepared_blob::PreparedBlob,
        record::{Control, Position},
    },
    Batch, Job, MovedRecords, Put, Reply, TOUCH_MS, Writer,
};
use crate::Error;
use objects::Cid;
use protocol::port::BlobError;
use std::collections::HashSet;
use tokio::sync::oneshot;

/// More than the size of a time record, or of the record of a blob that was put again.
const CONTROL_BYTES: u64 = 4096;

/// Whether a job can be written together with a batch. A job that needs the state of a pin must
/// wait until a change of that pin is in the index.
pub(super) fn can_join(job: &Job, batch: &Batch) -> bool {
    match job {
        Job::Put(..) | Job::Touch(..) => true,
        Job::Pin(pin, _) => !batch.pins.contains(&(pin.label.clone(), pin.root)),
        Job::Unpin(key, _) => !batch.pins.contains(key),
        Job::Move(..) => batch.pins.is_empty(),
        Job::Maintenance(_) => false,
    }
}

impl Writer {
    /// Adds a job to the batch, or refuses it at once.
    pub(super) fn handle(&mut self, job: Job, batch: &mut Batch) {
        match job {
            Job::Put(put, reply) => self.handle_put(put, reply, batch),
            Job::Touch(cids, reply) => self.handle_touch(cids, reply, batch),
            Job::Pin(pin, reply) => self.handle_pin(pin, reply, batch),
            Job::Unpin(key, reply) => self.handle_unpin(key, reply, batch),
            Job::Move(records, reply) => self.handle_move(records, reply, batch),
            Job::Maintenance(maintenance) => self.maintenance(maintenance),
        }
    }

    fn handle_put(&mut self, put: Put, reply: Reply<()>, batch: &mut Batch) {
        match self.new_blobs(&put.blobs, batch) {
            Ok(new) => {
                for blob in new {
                    self.add_time_record(batch);
                    batch.blob(blob);
                    batch.new_bytes += u64::from(blob.length());
                }
                batch.small.extend(put.small);
                batch.on_durable(|result| drop(reply.send(result)));
            }
            Err(error) => drop(reply.send(Err(error))),
        }
    }

    /// The blobs of a put that are neither in the store nor in the batch.
    fn new_blobs<'a>(
        &mut self,
        blobs: &'a [PreparedBlob],
        batch: &mut Batch,
    ) -> Result<Vec<&'a PreparedBlob>, BlobError> {
        let cids: Vec<_> = blobs.iter().map(|blob| blob.cid).collect();
        let found = self.shared.index.find(&cids).map_err(IndexError::into_blob_error)?;
        let mut names = HashSet::new();
        let new: Vec<_> = blobs
            .iter()
            .zip(&found)
            .filter(|(blob, found)| {
                found.is_none() && !batch.names.contains(&blob.cid) && names.insert(blob.cid)
            })
            .map(|(blob, _)| blob)
            .collect();
        if !new.is_empty() {
            let blob_bytes: u64 = new.iter().map(|blob| u64::from(blob.length())).sum();
            let bytes: u64 = new.iter().map(|blob| blob.record_bytes()).sum();
            match self.check_quota(batch.new_bytes + blob_bytes) {
                // Deleting from a bucket writes to its index before anything can be freed.
                Err(BlobError::Quota { used_bytes, new_bytes, quota_bytes })
                    if used_bytes + new_bytes - quota_bytes <= quota_bytes / 16
                        && new.iter().all(|blob| blob.cid.codec() == objects::Codec::DagCbor) => {}
                checked => checked?,
            }
            self.check_space(batch.parts.length() + bytes, self.shared.config.reserve_bytes)?;
        }
        for (cid, found) in cids.into_iter().zip(found) {
            if let Some(at) = found {
                self.note_repeated_put(cid, at, batch);
            }
        }
        Ok(new)
    }

    fn handle_touch(&mut self, cids: Vec<Cid>, reply: Reply<Vec<bool>>, batch: &mut Batch) {
        let found = match self.shared.index.find(&cids) {
            Ok(found) => found,
            Err(failure) => return drop(reply.send(Err(failure.into_blob_error()))),
        };
        let cold = match self.touch_cold(&cids) {
            Ok(cold) => cold,
            Err(error) => return drop(reply.send(Err(error))),
        };
        let mut here = Vec::with_capacity(cids.len());
        for (cid, found) in cids.into_iter().zip(found) {
            if let Some(at) = found {
                self.note_repeated_put(cid, at, batch);
            }
            here.push(found.is_some() || batch.names.contains(&cid) || cold.contains(&cid));
        }
        batch.on_durable(|result| drop(reply.send(result.map(|()| here))));
    }

    /// Records a use by the owner, also of blocks that are about to be fetched. Returns those that
    /// are only in tiers.
    fn touch_cold(&self, cids: &[Cid]) -> Result<HashSet<Cid>, BlobError> {
        let shared = &self.shared;
        if !shared.cold.is_enabled() {
            return Ok(HashSet::new());
        }
        let is_due = shared.cold.note_uses(cids, shared.now_ms(), true);
        let blocks = shared.states(cids)?.into_iter();
        let cold: HashSet<_> =
            blocks.filter(|it| it.is_cold() && it.is_present()).map(|it| it.cid).collect();
        if is_due || !cold.is_empty() {
            shared.cold.save_uses()?;
        }
        Ok(cold)
    }

    /// Makes sure that a collection treats a repeated put of an old blob like a new blob.
    fn note_repeated_put(&mut self, cid: Cid, at: Location, batch: &mut Batch) {
        if let Some(collecting) = &mut self.collecting {
            collecting.touch(cid);
        }
        let now_ms = self.shared.now_ms();
        let is_late = |at_ms: u64| at_ms.saturating_add(TOUCH_MS) >= now_ms;
        let position = Position { pack: at.pack, offset: at.offset };
        let mut times = self.times.iter();
        let is_new = times.any(|(since, at_ms)| *since <= position && is_late(*at_ms));
        if !is_new && !self.touched.get(&cid).is_some_and(|at_ms| is_late(*at_ms)) {
            batch.touch(cid);
        }
    }

    fn handle_pin(
        &mut self,
        pin: Pin,
        reply: oneshot::Sender<Result<(), Error>>,
        batch: &mut Batch,
    ) {
        if let Err(error) = self.add_pin(pin, batch) {
            return drop(reply.send(Err(error)));
        }
        batch.on_durable(|result| drop(reply.send(result.map_err(Error::from))));
    }

    fn add_pin(&mut self, mut pin: Pin, batch: &mut Batch) -> Result<(), Error> {
        let found = self.shared.present_sizes(&[pin.root])?;
        if found[0].is_none() && !batch.names.contains(&pin.root) {
            return Err(Error::Missing(pin.root));
        }
        if let Some(collecting) = &mut self.collecting {
            collecting.pin(pin.root, pin.mode);
        }
        let key = (pin.label.clone(), pin.root);
        let before = self.shared.index.pin(&key).map_err(IndexError::into_blob_error)?;
        if let Some(row) = before {
            pin.note = pin.note.or_else(|| row.pin.note.clone());
            if row.pin == pin {
                return Ok(());
            }
        }
        self.check_space(batch.parts.length() + CONTROL_BYTES, self.low_reserve())?;
        batch.pins.insert(key);
        batch.control(Control::Pin(pin));
        Ok(())
    }

    fn handle_unpin(&mut self, key: PinKey, reply: Reply<bool>, batch: &mut Batch) {
        match self.shared.index.pin(&key) {
            Err(failure) => drop(reply.send(Err(failure.into_blob_error()))),
            Ok(None) => drop(reply.send(Ok(false))),
            Ok(Some(row)) => {
                let packs = (row.first_pack, row.position.pack);
                batch.pins.insert(key.clone());
                batch.control(Control::Unpin { label: key.0, root: key.1, packs });
                batch.on_durable(|result| drop(reply.send(result.map(|()| true))));
            }
        }
    }

    fn handle_move(&mut self, records: MovedRecords, reply: Reply<()>, batch: &mut Batch) {
        let result = self.add_moved(records, batch);
        match result {
            Ok(()) => batch.on_durable(|result| drop(reply.send(result))),
            Err(error) => drop(reply.send(Err(error))),
        }
    }

    /// Adds the records that are still at their old position.
    fn add_moved(&mut self, records: MovedRecords, batch: &mut Batch) -> Result<(), BlobError> {
        let cids: Vec<_> = records.blobs.iter().map(|(blob, _)| blob.cid).collect();
        let bytes: u64 = records.blobs.iter().map(|(blob, _)| blob.record_bytes()).sum();
        let controls = records.controls.len() as u64 * CONTROL_BYTES;
        self.check_space(batch.parts.length() + bytes + controls, self.low_reserve())?;
        let found = self.shared.index.find(&cids).map_err(IndexError::into_blob_error)?;
        for ((blob, at), found) in records.blobs.iter().zip(found) {
            if found == Some(*at) && !batch.names.contains(&blob.cid) {
                self.add_time_record(batch);
                batch.blob(blob);
            }
        }
        for (control, position) in records.controls {
            let (key, is_there) = match &control {
                Control::Pin(pin) => ((pin.label.clone(), pin.root), true),
                Control::Unpin { label, root, .. } => ((label.clone(), *root), false),
                Control::Time(_) | Control::Touch { .. } => continue,
            };
            let row = self.shared.index.pin(&key).map_err(IndexError::into_blob_error)?;
            let is_same = if is_there {
                row.is_some_and(|row| row.position == position)
            } else {
                row.is_none()
            };
            if is_same && batch.pins.insert(key) {
                batch.control(control);
            }
        }
        Ok(())
    }

    /// Adds a time record for the records that follow, unless there is a recent one.
    fn add_time_record(&mut self, batch: &mut Batch) {
        if !batch.names.is_empty() {
            return;
        }
        let now_ms = self.shared.now_ms();
        let is_recent = self.times.back().is_some_and(|(position, at_ms)| {
            position.pack == self.tail.pack && (*at_ms..=at_ms + TIME_RECORD_MS).contains(&now_ms)
        });
        if !is_recent {
            batch.control(Control::Time(now_ms));
        }
    }

    fn check_quota(&mut self, new_bytes: u64) -> Result<(), BlobError> {
        let quota_bytes = self.shared.config.quota_bytes;
        if quota_bytes == 0 || self.used_bytes + new_bytes <= quota_bytes {
            return Ok(());
        }
        // Blobs that were found damaged in the meantime do not count.
        self.recount();
        if self.used_bytes + new_bytes <= quota_bytes {
            return Ok(());
        }
        Err(BlobError::Quota { used_bytes: self.used_bytes, new_bytes, quota_bytes })
    }

    /// Pins and compaction may use half of the reserve, because they help to free space.
    fn low_reserve(&self) -> u64 {
        self.shared.config.reserve_bytes / 2
    }

    fn check_space(&self, bytes: u64, reserve_bytes: u64) -> Result<(), BlobError> {
        let free_bytes = self.shared.packs.free_bytes();
        let free_bytes = free_bytes.map_err(|error| BlobError::Io(error.to_string()))?;
        if free_bytes.saturating_sub(bytes) < reserve_bytes {
            return Err(BlobError::Full { free_bytes, reserve_bytes });
        }
        Ok(())
    }
}
