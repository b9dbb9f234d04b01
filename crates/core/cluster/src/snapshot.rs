//! Snapshots of the replica, stored beside the log.

use crate::{
    engine::{Meta, Snapshot, Types},
    failure::FatalError,
    record::{self, MAX_SNAPSHOT_BYTES, SnapshotContent},
    store::{SNAPSHOT, WriteQueue},
};
use bytes::Bytes;
use concurrency::block_in_place;
use openraft::RaftSnapshotBuilder;
use protocol::port::Log;
use std::{io, sync::Arc};

/// Reads and writes the stored snapshot. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Snapshots {
    pub(crate) log: Arc<dyn Log>,
    pub(crate) failure: FatalError,
    /// The last field, so that it is dropped last: the writer, and a shutdown with it, ends when no
    /// task holds the log.
    pub(crate) writes: WriteQueue,
}

impl Snapshots {
    /// The stored snapshot, if there is one.
    pub(crate) async fn current(&self) -> Result<Option<Snapshot>, io::Error> {
        let value = self.log.value(SNAPSHOT).await;
        let Some(value) = value.map_err(|e| self.failure.fail(e))? else { return Ok(None) };
        let content = record::decode_snapshot(&value).map_err(|e| self.failure.fail(e))?;
        Ok(Some(Snapshot { meta: meta_of(&content), snapshot: value }))
    }

    /// Stores a snapshot durably, unless a later one is stored.
    pub(crate) async fn keep(&self, meta: &Meta, value: Bytes) -> Result<(), io::Error> {
        if value.len() > MAX_SNAPSHOT_BYTES {
            let (size, limit) = (value.len(), MAX_SNAPSHOT_BYTES);
            let reason = format!("its state has {size} bytes; the snapshot limit is {limit}");
            return Err(self.failure.fail(reason));
        }
        self.writes.snapshot(meta.last_log_id, value).await
    }
}

fn meta_of(content: &SnapshotContent) -> Meta {
    Meta { last_log_id: content.applied, last_membership: content.members.clone() }
}

/// A copy of the state that is still to be encoded and stored.
pub(crate) struct SnapshotBuilder {
    snapshots: Snapshots,
    content: SnapshotContent,
}

impl SnapshotBuilder {
    pub(crate) fn new(snapshots: Snapshots, content: SnapshotContent) -> Self {
        Self { snapshots, content }
    }
}

impl RaftSnapshotBuilder<Types> for SnapshotBuilder {
    type SnapshotData = Bytes;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        let (meta, value) =
            (meta_of(&self.content), block_in_place(|| record::encode_snapshot(&self.content)));
        self.snapshots.keep(&meta, value.clone()).await?;
        Ok(Snapshot { meta, snapshot: value })
    }
}

/// Decides how often the state is stored. The larger the state, the more entries come between two
/// snapshots; otherwise a node would store a large job many times over.
#[derive(Default)]
pub(crate) struct SnapshotSchedule {
    /// Size of the state at the last snapshot.
    bytes: usize,
    /// Snapshots that were due by the number of entries and skipped since then.
    skipped: usize,
}

impl SnapshotSchedule {
    /// One more snapshot is skipped for each full step of this size.
    const STEP_BYTES: usize = 16 << 20;
    /// Maximum number of snapshots that are skipped in a row: the next start reads the log that
    /// grows meanwhile.
    const MAX_SKIPPED: usize = 9;

    /// Whether to store the state now.
    pub(crate) fn is_due(&mut self, force: bool) -> bool {
        let due = force || self.skipped >= (self.bytes / Self::STEP_BYTES).min(Self::MAX_SKIPPED);
        self.skipped = if due { 0 } else { self.skipped + 1 };
        due
    }

    /// Records the size of a state that is being stored.
    pub(crate) fn written(&mut self, bytes: usize) {
        self.bytes = bytes;
    }
}

#[cfg(test)]
mod tests {
    use super::SnapshotSchedule;

    #[test]
    fn a_large_state_is_stored_less_often() {
        let mut schedule = SnapshotSchedule::default();
        let mut written_of_twenty = |bytes| {
            schedule.written(bytes);
            (0..20).filter(|_| schedule.is_due(false)).count()
        };
        assert_eq!(written_of_twenty(1 << 20), 20);
        assert_eq!(written_of_twenty(48 << 20), 5);
        assert_eq!(written_of_twenty(4 << 30), 2);
        schedule.skipped = 0;
        assert!(schedule.is_due(true), "a forced snapshot is never skipped");
    }
}
