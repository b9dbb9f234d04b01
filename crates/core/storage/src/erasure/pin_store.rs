//! The traits with which the owner of a [`ShardManager`](super::ShardManager) keeps blocks from
//! garbage collection and decides which nodes may store shards here.

use identity::PublicKey;
use objects::Cid;
use protocol::port::{Answer, BlobError};

/// Labels, each with the blocks that are pinned under it.
pub type PinnedBlocks = Vec<(String, Vec<Cid>)>;

/// Pins blocks by label. Pins survive a restart, and garbage collection never frees a pinned block.
pub trait PinStore: Send + Sync + 'static {
    /// Pins exactly these blocks under a label, in place of those that were pinned under it. Blocks
    /// that they link to are not pinned.
    fn keep(&self, label: String, blocks: Vec<Cid>) -> Answer<'static, Result<(), BlobError>>;

    /// Removes all pins under a label. It is not an error if there are none.
    fn release(&self, label: String) -> Answer<'static, Result<(), BlobError>>;

    /// The pins under all labels with this prefix, in the order of the labels.
    fn kept(&self, beginning: String) -> Answer<'static, Result<PinnedBlocks, BlobError>>;
}

/// Decides for which nodes this node stores shards. The answer must come quickly.
pub trait LendingQuota: Send + Sync + 'static {
    /// Whether to store shards of an object that `maker` protected when `peer` asks for it.
    fn may_keep(&self, peer: PublicKey, maker: PublicKey) -> bool;
}

impl<F: Fn(PublicKey, PublicKey) -> bool + Send + Sync + 'static> LendingQuota for F {
    fn may_keep(&self, peer: PublicKey, maker: PublicKey) -> bool {
        self(peer, maker)
    }
}
