//! How much a store of content holds, and how much space is left.

use crate::{Time, port::BlobError};
use serde::{Deserialize, Serialize};

/// Statistics of a store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct StoreStats {
    /// Number of blocks.
    pub blobs: u64,
    /// Total size of these in bytes.
    pub bytes: u64,
    /// Number of pack files.
    pub packs: u64,
    /// Size of the pack files on disk.
    pub pack_bytes: u64,
    /// Size of the index on disk.
    pub index_bytes: u64,
    /// Number of pins.
    pub pins: u64,
    /// Number of damaged blocks that have not been fetched again yet.
    pub damaged: u64,
    /// Maximum total size of all blocks; 0 for no limit.
    pub quota_bytes: u64,
    /// Free space on the disk.
    pub free_bytes: u64,
    /// The part of the free space that is reserved for journals.
    pub reserve_bytes: u64,
    /// When the last complete check of all records ended, by the node's clock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scrubbed: Option<Time>,
}

impl StoreStats {
    /// Checks that the quota and the disk have room for this much more.
    ///
    /// # Errors
    /// [`BlobError::Quota`] or [`BlobError::Full`].
    pub fn check_room(&self, new_bytes: u64) -> Result<(), BlobError> {
        let Self { bytes: used_bytes, quota_bytes, free_bytes, reserve_bytes, .. } = *self;
        if quota_bytes > 0 && used_bytes.saturating_add(new_bytes) > quota_bytes {
            return Err(BlobError::Quota { used_bytes, new_bytes, quota_bytes });
        }
        if free_bytes < reserve_bytes.saturating_add(new_bytes) {
            return Err(BlobError::Full { free_bytes, reserve_bytes });
        }
        Ok(())
    }

    /// Whether space is getting short, so that garbage collection is due: nine tenths of the quota
    /// are used, or the free space is below twice the reserve.
    pub fn wants_gc(&self) -> bool {
        let is_near_quota =
            self.quota_bytes > 0 && u128::from(self.bytes) * 10 >= u128::from(self.quota_bytes) * 9;
        is_near_quota || self.free_bytes < self.reserve_bytes.saturating_mul(2)
    }
}
