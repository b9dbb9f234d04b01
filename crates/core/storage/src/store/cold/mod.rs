//! Blocks that have left the packs for colder tiers.
//!
//! The store records where their copies are, and counts them as present. An implementation of
//! [`Tiering`] moves the bytes. Only leaves ever leave the packs, so pins and garbage collection
//! never need a tier.

mod access;
mod index;
mod walk;

pub use access::{Access, RecallingGate};
pub(super) use index::ColdIndex;
pub use walk::Walk;

use super::{
    Store,
    index::IndexError,
    pack::IntegrityCheck,
    reader::GetSome,
    shared::StoreState,
    thread_died,
    writer::{Job, MaintenanceJob},
};
use bytes::Bytes;
use concurrency::lock;
use identity::PublicKey;
use objects::{Cid, Codec};
use protocol::{
    JobId,
    port::{Answer, BlobError},
};
use std::sync::{Arc, Weak};

/// Rows that are read or changed together.
const PAGE_ROWS: usize = 4096;

/// Moves blocks between a store and its tiers.
pub trait Tiering: Send + Sync {
    /// Starts to download blocks into the store. It continues if the answers are dropped.
    fn recall(self: Arc<Self>, blocks: Vec<BlockState>) -> Vec<Recalled>;

    /// Leaves out the blocks whose download this node, or an anonymous reader, may not cause.
    fn permitted(
        &self,
        reader: Option<PublicKey>,
        blocks: Vec<BlockState>,
    ) -> Answer<'_, Vec<BlockState>>;

    /// Waits until a put of this size is worth another try. False if there is no tier.
    fn make_room(&self, bytes: u64) -> Answer<'_, Result<bool, BlobError>>;

    /// Blocks or pins have changed.
    fn note_change(&self);

    /// An order names these files.
    fn note_inputs(&self, files: Vec<Cid>);

    /// Whether blocks had to leave for lack of space since the last call.
    fn take_shortage(&self) -> bool;

    /// Whether a tier keeps this node waiting for the inputs of its replicas, or just did.
    fn delays(&self, node: PublicKey) -> Answer<'_, bool>;

    /// The bytes that a job still needs from tiers, and why they do not arrive.
    fn pending(&self, job: JobId) -> Answer<'_, (u64, Option<String>)>;
}

pub type Recalled = Answer<'static, Result<Bytes, BlobError>>;

/// A tier's number, which is higher for colder ones, and the id of a bundle in it.
pub type BundleKey = (u8, u128);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BundleRecord {
    /// Its size in the tier; 0 until it has been read back.
    pub stored_bytes: u64,
    /// The size of all its blocks.
    pub written_bytes: u64,
    pub live_blocks: u64,
    pub live_bytes: u64,
    pub is_damaged: bool,
    /// Another node wrote it and may still need it.
    pub is_borrowed: bool,
    pub piece: Option<String>,
}

/// The place of a block in a bundle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ColdCopy {
    pub bundle: BundleKey,
    pub offset: u32,
    pub stored_bytes: u32,
    pub size_bytes: u32,
    /// Its bundle is damaged. Reads still try the copy, but nothing relies on it.
    pub is_suspect: bool,
}

/// Where a block is, and when it was last read or put.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockState {
    pub cid: Cid,
    pub size_bytes: u64,
    /// Its pack and offset, if it is hot.
    pub position: Option<(u32, u64)>,
    /// At most one in each tier, the warmest first.
    pub copies: Vec<ColdCopy>,
    pub used_ms: u64,
    /// Whether it was put with [`Access::Owner`].
    pub is_own: bool,
}

impl BlockState {
    pub fn is_hot(&self) -> bool {
        self.position.is_some()
    }

    /// Whether a read must go to a tier.
    pub fn is_cold(&self) -> bool {
        !self.is_hot() && !self.copies.is_empty()
    }

    pub fn is_leaf(&self) -> bool {
        self.cid.codec() == Codec::Raw
    }

    /// The tiers with a sound copy, the warmest first.
    pub fn tiers(&self) -> impl Iterator<Item = u8> + '_ {
        self.copies.iter().filter(|copy| !copy.is_suspect).map(|copy| copy.bundle.0)
    }

    pub fn is_in(&self, tier: u8) -> bool {
        self.tiers().any(|other| other == tier)
    }

    pub fn is_present(&self) -> bool {
        self.is_hot() || self.tiers().next().is_some()
    }
}

/// Every method fails only if an index or the disk does.
impl Store {
    pub fn attach_tiering(&self, tiering: Weak<dyn Tiering>) {
        self.0.shared.tiering.send_replace(Some(tiering));
    }

    /// Creates the index of cold blocks. From now on the store records when blocks are used.
    pub async fn enable_tiers(&self) -> Result<(), BlobError> {
        self.on_reader(|shared| shared.cold.enable()).await
    }

    /// `None` if the store has never had a tier.
    pub fn tiering(&self) -> Option<Arc<dyn Tiering>> {
        self.0.shared.tiering()
    }

    pub async fn states(&self, cids: Vec<Cid>) -> Result<Vec<BlockState>, BlobError> {
        self.on_reader(move |shared| shared.states(&cids)).await
    }

    /// Reads from the packs, without counting that as a use.
    pub async fn peek(&self, cids: Vec<Cid>) -> Result<Vec<Option<Bytes>>, BlobError> {
        let some = GetSome { cids, limit_bytes: usize::MAX, check: IntegrityCheck::Checksum };
        let read = self.0.readers.ask(|reply| super::ReadRequest::GetSome(some, reply));
        read.await.unwrap_or_else(thread_died)
    }

    /// Makes the times of use durable.
    pub async fn save_uses(&self) -> Result<(), BlobError> {
        self.on_reader(|shared| shared.cold.save_uses()).await
    }

    pub async fn bundles(&self) -> Result<Vec<(BundleKey, BundleRecord)>, BlobError> {
        self.on_reader(|shared| shared.cold.bundles()).await
    }

    /// Creates, changes or removes the records of bundles, durably.
    pub async fn edit_bundles(
        &self,
        keys: Vec<BundleKey>,
        edit: fn(&mut Option<BundleRecord>),
    ) -> Result<(), BlobError> {
        self.on_reader(move |shared| shared.cold.edit_bundles(&keys, edit)).await
    }

    /// Records the content of a bundle that has a record, durably.
    pub async fn fill_bundle(
        &self,
        key: BundleKey,
        stored_bytes: u64,
        piece: Option<String>,
        copies: Vec<(Cid, ColdCopy)>,
    ) -> Result<(), BlobError> {
        self.on_reader(move |shared| shared.cold.fill_bundle(key, stored_bytes, piece, &copies))
            .await
    }

    /// The next blocks that have a copy in any tier, in the order of their CIDs.
    pub async fn list_cold(&self, after: Option<Cid>) -> Result<Vec<BlockState>, BlobError> {
        self.on_reader(move |shared| shared.states(&shared.cold.list(after, PAGE_ROWS)?)).await
    }

    /// Removes the warmer copies of those blocks that have a sound one in `tier`. Blocks with links
    /// also stay in the packs. Compaction frees the disk space.
    pub async fn demote(&self, cids: Vec<Cid>, tier: u8) -> Result<(), BlobError> {
        let job = |reply| Job::Maintenance(MaintenanceJob::Demote(cids, tier, reply));
        self.0.writer.ask(job).await.unwrap_or_else(thread_died)
    }

    /// Forgets all copies and bundles of a tier. Without `force` it changes nothing if some blocks
    /// are nowhere else, and returns their size.
    pub async fn forget_tier(&self, tier: u8, force: bool) -> Result<Option<u64>, BlobError> {
        self.on_reader(move |shared| {
            let _no_demotion = lock(&shared.cold.removal);
            let mut only_bytes = None;
            shared.cold.each_page(&mut |cids| {
                for block in shared.states(cids)? {
                    let is_elsewhere = block.is_hot() || block.tiers().any(|other| other != tier);
                    if !is_elsewhere && block.copies.iter().any(|copy| copy.bundle.0 == tier) {
                        *only_bytes.get_or_insert(0) += block.size_bytes;
                    }
                }
                Ok(())
            })?;
            if only_bytes.is_some() && !force {
                return Ok(only_bytes);
            }
            // Without its record, a bundle that is being written cannot add copies.
            let keys = shared.cold.bundles()?.into_iter().map(|(key, _)| key);
            let keys: Vec<_> = keys.filter(|key| key.0 == tier).collect();
            shared.cold.edit_bundles(&keys, |record| *record = None)?;
            shared.cold.each_page(&mut |cids| shared.cold.remove_copies(cids, tier..tier + 1))?;
            Ok(None)
        })
        .await
    }

    async fn on_reader<T: Send + 'static>(
        &self,
        run: impl FnOnce(&StoreState) -> Result<T, BlobError> + Send + 'static,
    ) -> Result<T, BlobError> {
        let run: Box<dyn FnOnce(&StoreState) -> _ + Send> = Box::new(move |shared| Ok(run(shared)));
        self.query(run).await.unwrap_or_else(|_| thread_died())
    }
}

impl StoreState {
    fn tiering(&self) -> Option<Arc<dyn Tiering>> {
        self.cold.is_enabled().then(|| self.tiering.borrow().as_ref()?.upgrade())?
    }

    pub(super) fn note_change(&self) {
        if let Some(tiering) = self.tiering() {
            tiering.note_change();
        }
    }

    pub(super) fn states(&self, cids: &[Cid]) -> Result<Vec<BlockState>, BlobError> {
        // The packs come first, because a block leaves them only after it has a copy.
        let hot = self.index.find(cids).map_err(IndexError::into_blob_error)?;
        let used_ms = self.now_ms();
        let states = cids.iter().zip(hot).map(|(cid, at)| BlockState {
            cid: *cid,
            size_bytes: at.map_or(0, |at| at.length.into()),
            position: at.map(|at| (at.pack, at.offset)),
            copies: Vec::new(),
            used_ms,
            is_own: false,
        });
        let mut states: Vec<_> = states.collect();
        self.cold.complete(&mut states)?;
        Ok(states)
    }

    /// The size of each block that is hot or has a sound copy.
    pub(super) fn present_sizes(&self, cids: &[Cid]) -> Result<Vec<Option<u64>>, BlobError> {
        let states = self.states(cids)?.into_iter();
        Ok(states.map(|block| block.is_present().then_some(block.size_bytes)).collect())
    }
}
