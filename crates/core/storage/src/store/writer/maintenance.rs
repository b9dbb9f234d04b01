//! The jobs of the writing thread for collection and compaction. The writing thread does them, so
//! that no put can interfere.

use super::{
    super::{
        index::{IndexError, Reclaimed},
        pack::{Location, Tail},
        pin::PinMode,
    },
    MaintenanceJob, SweepResult, Writer,
};
use objects::Cid;
use protocol::port::BlobError;
use std::collections::HashSet;

/// Maximum number of blobs put again during one collection that are remembered.
const MAX_TOUCHED: usize = 1 << 20;
/// Maximum number of pins added during one collection that are remembered.
const MAX_PINNED: usize = 1 << 18;

/// The pins and puts that happened since a collection began.
#[derive(Debug, Default)]
pub(super) struct ConcurrentChanges {
    touched: HashSet<Cid>,
    pinned: Vec<(Cid, PinMode)>,
    is_overrun: bool,
    has_freed: bool,
}

impl ConcurrentChanges {
    pub(super) fn touch(&mut self, cid: Cid) {
        self.is_overrun |= self.touched.len() == MAX_TOUCHED;
        if !self.is_overrun {
            self.touched.insert(cid);
        }
    }

    pub(super) fn pin(&mut self, root: Cid, mode: PinMode) {
        self.is_overrun |= self.pinned.len() == MAX_PINNED;
        if !self.is_overrun {
            self.pinned.push((root, mode));
        }
    }
}

impl Writer {
    /// Does a job and answers its caller, which may be gone.
    pub(super) fn maintenance(&mut self, maintenance: MaintenanceJob) {
        match maintenance {
            MaintenanceJob::Begin(reply) => {
                self.collecting = Some(ConcurrentChanges::default());
                drop(reply.send(Ok(self.tail)));
            }
            MaintenanceJob::End => {
                if self.collecting.take().is_some_and(|changes| changes.has_freed)
                    && let Err(error) = self.checkpoint()
                {
                    tracing::warn!(%error, "the collected garbage may be back after a restart");
                }
            }
            MaintenanceJob::Sweep(dead, seen, reply) => drop(reply.send(self.sweep(dead, seen))),
            MaintenanceJob::SweepCold(dead, since_ms, seen, reply) => {
                drop(reply.send(self.sweep_cold(&dead, since_ms, seen)))
            }
            MaintenanceJob::Demote(cids, tier, reply) => drop(reply.send(self.demote(&cids, tier))),
            MaintenanceJob::Seal(reply) => drop(reply.send(self.seal())),
            MaintenanceJob::Retire(pack, reply) => drop(reply.send(self.retire(pack))),
        }
    }

    fn sweep(
        &mut self,
        mut dead: Vec<(Cid, Location)>,
        seen: usize,
    ) -> Result<SweepResult, BlobError> {
        let Some(collecting) = &mut self.collecting else { return Ok(SweepResult::Overrun) };
        if collecting.is_overrun {
            return Ok(SweepResult::Overrun);
        }
        if collecting.pinned.len() > seen {
            return Ok(SweepResult::Pinned(collecting.pinned[seen..].to_vec()));
        }
        dead.retain(|(cid, _)| !collecting.touched.contains(cid));
        collecting.has_freed |= !dead.is_empty();
        if self.shared.cold.is_enabled() && !dead.is_empty() {
            self.shared.cold.forget(&dead.iter().map(|(cid, _)| *cid).collect::<Vec<_>>())?;
            self.shared.note_change();
        }
        self.forget(&dead).map(SweepResult::Done)
    }

    fn sweep_cold(
        &mut self,
        dead: &[Cid],
        since_ms: u64,
        seen: usize,
    ) -> Result<SweepResult, BlobError> {
        let checked = self.sweep(Vec::new(), seen)?;
        if !matches!(checked, SweepResult::Done(_)) {
            return Ok(checked);
        }
        let mut dead = self.shared.states(dead)?;
        dead.retain(|block| block.is_cold() && block.used_ms < since_ms);
        self.shared.cold.forget(&dead.iter().map(|block| block.cid).collect::<Vec<_>>())?;
        self.shared.note_change();
        let bytes = dead.iter().map(|block| block.size_bytes).sum();
        Ok(SweepResult::Done(Reclaimed { blobs: dead.len() as u64, bytes }))
    }

    fn demote(&mut self, cids: &[Cid], tier: u8) -> Result<(), BlobError> {
        let shared = self.shared.clone();
        let _no_other_removal = concurrency::lock(&shared.cold.removal);
        let mut blocks = shared.states(cids)?;
        blocks.retain(|block| block.is_in(tier));
        let cids: Vec<_> = blocks.iter().map(|block| block.cid).collect();
        shared.cold.remove_copies(&cids, 0..tier)?;
        let leaves = blocks.iter().filter(|block| block.is_leaf()).filter_map(|block| {
            let (pack, offset) = block.position?;
            Some((block.cid, Location { pack, offset, length: block.size_bytes as u32 }))
        });
        self.forget(&leaves.collect::<Vec<_>>())?;
        self.checkpoint()
    }

    /// Makes removals durable. The packs have no record of them.
    fn checkpoint(&mut self) -> Result<(), BlobError> {
        self.shared.index.add(&[], self.tail, true).map_err(IndexError::into_blob_error)?;
        (self.open_bytes, self.open_blobs) = (0, 0);
        Ok(())
    }

    fn forget(&mut self, dead: &[(Cid, Location)]) -> Result<Reclaimed, BlobError> {
        self.shared.recent.forget(dead.iter().map(|(cid, _)| cid));
        let reclaimed = self.shared.index.forget(dead).map_err(IndexError::into_blob_error)?;
        self.used_bytes = self.used_bytes.saturating_sub(reclaimed.bytes);
        for (cid, _) in dead {
            // If the blob comes back it counts as new.
            self.touched.remove(cid);
        }
        Ok(reclaimed)
    }

    fn seal(&mut self) -> Result<Tail, BlobError> {
        if self.tail != Tail::start_of(self.tail.pack) {
            self.begin_pack().map_err(|error| self.explain(&error))?;
        }
        Ok(self.tail)
    }

    fn retire(&mut self, pack: u32) -> Result<bool, BlobError> {
        let pack_usage = self.shared.index.pack_usage().map_err(IndexError::into_blob_error)?;
        let is_live = pack_usage.iter().any(|usage| usage.pack == pack && usage.blobs > 0);
        let pins = self.shared.index.pins_in(pack, 1).map_err(IndexError::into_blob_error)?;
        if is_live || !pins.is_empty() || pack >= self.tail.pack {
            return Ok(false);
        }
        // The index must be durable before the pack is deleted, because otherwise it would refer to
        // missing records after a crash.
        self.shared.index.retire(pack, self.tail).map_err(IndexError::into_blob_error)?;
        (self.open_bytes, self.open_blobs) = (0, 0);
        self.shared.packs.delete(pack).map_err(|error| self.explain(&error))?;
        Ok(true)
    }
}
