//! The jobs of the writing thread. A job is done even if its caller is gone.

use super::super::{
    index::Reclaimed,
    pack::{Location, Tail},
    pin::{Pin, PinKey, PinMode},
    prepared_blob::PreparedBlob,
    record::{Control, Position},
};
use crate::Error;
use bytes::Bytes;
use objects::Cid;
use protocol::port::BlobError;
use tokio::sync::oneshot;

pub(in crate::store) type Reply<T> = oneshot::Sender<Result<T, BlobError>>;

#[derive(Debug)]
pub(in crate::store) enum Job {
    Put(Put, Reply<()>),
    /// Return which of these blobs are in the store, and treat them as if they were put now.
    Touch(Vec<Cid>, Reply<Vec<bool>>),
    Pin(Pin, oneshot::Sender<Result<(), Error>>),
    /// Remove a pin, and return whether it was there.
    Unpin(PinKey, Reply<bool>),
    /// Copy live records of a pack to the end of the last pack.
    Move(MovedRecords, Reply<()>),
    /// A job that does not share a sync with others.
    Maintenance(MaintenanceJob),
}

#[derive(Debug)]
pub(in crate::store) struct Put {
    pub(in crate::store) blobs: Vec<PreparedBlob>,
    /// Copies of the small blobs, for the cache.
    pub(in crate::store) small: Vec<(Cid, Bytes)>,
}

/// Records of one pack, with their positions.
#[derive(Debug, Default)]
pub(in crate::store) struct MovedRecords {
    pub(in crate::store) blobs: Vec<(PreparedBlob, Location)>,
    /// Records that add or remove pins.
    pub(in crate::store) controls: Vec<(Control, Position)>,
}

#[derive(Debug)]
pub(in crate::store) enum MaintenanceJob {
    /// A collection begins. From now on the writer remembers what is pinned and put again.
    Begin(Reply<Tail>),
    /// Remove dead blobs. The number says how many of the new pins the collection has marked.
    Sweep(Vec<(Cid, Location)>, usize, Reply<SweepResult>),
    /// The same for cold blobs, unless they were used from this time on.
    SweepCold(Vec<Cid>, u64, usize, Reply<SweepResult>),
    /// See [`crate::Store::demote`].
    Demote(Vec<Cid>, u8, Reply<()>),
    /// The collection has ended.
    End,
    /// Begin a new pack, so that the last one can be rewritten.
    Seal(Reply<Tail>),
    /// Delete a pack that has no live records. Returns false if it has some.
    Retire(u32, Reply<bool>),
}

/// The result of [`MaintenanceJob::Sweep`].
#[derive(Debug, PartialEq, Eq)]
pub(in crate::store) enum SweepResult {
    /// No blob was removed, because the collection has not marked these new pins.
    Pinned(Vec<(Cid, PinMode)>),
    /// The blobs were removed, except for those that were put again in the meantime.
    Done(Reclaimed),
    /// No blob was removed, because too many were put again to remember them all.
    Overrun,
}

impl Job {
    /// Answers that the job failed.
    pub(super) fn refuse(self, error: BlobError) {
        // The caller may be gone.
        match self {
            Self::Put(_, reply) | Self::Move(_, reply) => drop(reply.send(Err(error))),
            Self::Touch(_, reply) => drop(reply.send(Err(error))),
            Self::Pin(_, reply) => drop(reply.send(Err(error.into()))),
            Self::Unpin(_, reply) => drop(reply.send(Err(error))),
            Self::Maintenance(MaintenanceJob::Begin(reply) | MaintenanceJob::Seal(reply)) => {
                drop(reply.send(Err(error)))
            }
            Self::Maintenance(MaintenanceJob::Demote(.., reply)) => drop(reply.send(Err(error))),
            Self::Maintenance(
                MaintenanceJob::Sweep(.., reply) | MaintenanceJob::SweepCold(.., reply),
            ) => drop(reply.send(Err(error))),
            Self::Maintenance(MaintenanceJob::Retire(_, reply)) => drop(reply.send(Err(error))),
            Self::Maintenance(MaintenanceJob::End) => {}
        }
    }
}
