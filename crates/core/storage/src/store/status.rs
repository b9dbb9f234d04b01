//! Counts the contents of a store and measures its space.

use super::{index::IndexError, scrub, shared::StoreState};
use crate::Error;
use protocol::{StoreStats, Time};

pub(super) fn status(shared: &StoreState) -> Result<StoreStats, Error> {
    let pack_usage = shared.index.pack_usage().map_err(IndexError::into_blob_error)?;
    let (mut blobs, mut bytes) = (0, 0);
    for usage in pack_usage {
        blobs += usage.blobs;
        bytes += usage.bytes;
    }
    let io = Error::io(shared.packs.dir());
    let (mut packs, mut pack_bytes) = (0, 0);
    for number in shared.packs.numbers().map_err(&io)? {
        // A pack that was deleted in the meantime counts as empty.
        pack_bytes += shared.packs.length(number).unwrap_or_default();
        packs += 1;
    }
    Ok(StoreStats {
        blobs,
        bytes,
        packs,
        pack_bytes,
        index_bytes: shared.index.file_bytes().map_err(Error::io(shared.index.path()))?,
        pins: shared.index.count_pins().map_err(IndexError::into_blob_error)?,
        damaged: shared.index.count_damaged().map_err(IndexError::into_blob_error)?,
        free_bytes: shared.packs.free_bytes().map_err(io)?,
        reserve_bytes: shared.config.reserve_bytes,
        quota_bytes: shared.config.quota_bytes,
        scrubbed: scrub::state(&shared.index)?.finished_ms.map(Time),
    })
}
