//! A block that is encoded and hashed once, however often it is checked, stored and sent.

use super::block::TXS_MISMATCH;
use crate::{Block, Certificate, ChainReply, Error, HashedTx, Height, Tx, limits, merkle};
use bytes::Bytes;
use identity::{Digest, canonical};
use std::{
    ops::{Deref, Range},
    sync::{Arc, OnceLock},
};

/// A block with its canonical bytes and the digests of its transactions. Clones share everything.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HashedBlock(Arc<Inner>);

#[derive(Debug, Eq)]
struct Inner {
    block: Block,
    bytes: Bytes,
    /// Where each transaction is in `bytes`.
    tx_ranges: Vec<Range<usize>>,
    tx_digests: Vec<Digest>,
    /// Computed on first use: the proposer and most readers of the journal never need them.
    tx_leaves: OnceLock<Vec<Digest>>,
}

impl PartialEq for Inner {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

impl HashedBlock {
    /// Encodes a block, and hashes its transactions.
    pub fn new(block: Block) -> Self {
        Self::reusing(block, &[])
    }

    /// As [`Self::new`], but reuses the bytes and digests of the `candidates` from which the block
    /// took its transactions in order.
    pub fn reusing(block: Block, candidates: &[Arc<HashedTx>]) -> Self {
        Self::with_capacity(block, candidates, 0)
    }

    fn with_capacity(block: Block, candidates: &[Arc<HashedTx>], size_bytes: usize) -> Self {
        // A map with two entries (RFC 8949, section 3), the shorter key first.
        let mut bytes = Vec::with_capacity(size_bytes);
        bytes.extend(b"\xa2\x63txs");
        bytes.extend(array_head(block.txs.len()));
        let (mut tx_ranges, mut tx_digests) = (Vec::new(), Vec::new());
        let mut candidates = candidates.iter();
        for tx in &block.txs {
            let start = bytes.len();
            if let Some(known) = candidates.find(|candidate| candidate.tx() == tx) {
                bytes.extend_from_slice(known.bytes());
                tx_digests.push(known.digest());
            } else {
                bytes.extend(tx.encode());
                tx_digests.push(Tx::digest_of(&bytes[start..]));
            }
            tx_ranges.push(start..bytes.len());
        }
        bytes.extend(b"\x66header");
        bytes.extend(canonical::encode(&block.header));
        let bytes = bytes.into_boxed_slice().into();
        Self(Arc::new(Inner { block, bytes, tx_ranges, tx_digests, tx_leaves: OnceLock::new() }))
    }

    /// Reads a block as [`Block::decode`] does, and hashes its transactions.
    ///
    /// # Errors
    /// If it is too large, not canonical, or the root differs.
    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        let block =
            Self::with_capacity(canonical::parse(bytes, limits::BLOCK_BYTES)?, &[], bytes.len());
        if block.0.bytes != bytes {
            return Err(identity::Error::NotCanonical.into());
        }
        block.check_root().map(|()| block)
    }

    /// Checks that the header commits to the transactions.
    ///
    /// # Errors
    /// [`Error::Invalid`].
    pub fn check_root(&self) -> Result<(), Error> {
        match merkle::root_of(self.tx_leaves()) == self.header.tx_root {
            true => Ok(()),
            false => Err(Error::invalid("block", TXS_MISMATCH)),
        }
    }

    /// The canonical bytes.
    pub fn bytes(&self) -> &Bytes {
        &self.0.bytes
    }

    /// The canonical bytes of the pair of this block and its certificate.
    pub fn encode_with(&self, certificate: Option<&Certificate>) -> Vec<u8> {
        [&array_head(2), &self.0.bytes[..], &canonical::encode(&certificate)].concat()
    }

    fn tx_bytes(&self, index: usize) -> &[u8] {
        &self.0.bytes[self.0.tx_ranges[index].clone()]
    }

    fn tx_leaves(&self) -> &[Digest] {
        let leaf = |index| merkle::leaf(self.tx_bytes(index));
        self.0.tx_leaves.get_or_init(|| (0..self.txs.len()).map(leaf).collect())
    }

    /// Copies of the transactions, which do not keep the block in memory.
    pub fn hashed_txs(&self) -> impl Iterator<Item = HashedTx> {
        (0..self.txs.len()).map(|index| self.hashed_tx(index))
    }

    /// One of [`Self::hashed_txs`].
    ///
    /// # Panics
    /// If the block has no transaction at this index.
    pub fn hashed_tx(&self, index: usize) -> HashedTx {
        HashedTx {
            tx: self.txs[index].clone(),
            bytes: Bytes::copy_from_slice(self.tx_bytes(index)),
            digest: self.0.tx_digests[index],
            leaf: self.tx_leaves()[index],
        }
    }

    /// The digests of the transactions, in order.
    pub fn tx_digests(&self) -> &[Digest] {
        &self.0.tx_digests
    }

    /// The earlier name of [`Self::tx_digests`].
    #[deprecated(note = "use `tx_digests`")]
    pub fn names(&self) -> &[Digest] {
        self.tx_digests()
    }

    /// The block alone.
    pub fn into_block(self) -> Block {
        Arc::try_unwrap(self.0).map_or_else(|shared| shared.block.clone(), |inner| inner.block)
    }
}

impl Deref for HashedBlock {
    type Target = Block;
    fn deref(&self) -> &Block {
        &self.0.block
    }
}

impl ChainReply {
    /// The canonical bytes of [`Self::Blocks`].
    pub fn encode_blocks(head: Height, blocks: &[(HashedBlock, Option<Certificate>)]) -> Vec<u8> {
        let mut bytes = canonical::encode(&Self::Blocks { head, blocks: Vec::new() });
        // The last byte is the empty list.
        bytes.pop();
        bytes.extend(array_head(blocks.len()));
        for (block, certificate) in blocks {
            bytes.extend(block.encode_with(certificate.as_ref()));
        }
        bytes
    }
}

/// The head of a CBOR array is that of its length, with major type 4.
fn array_head(length: usize) -> Vec<u8> {
    let mut head = canonical::encode(&length);
    head[0] |= 4 << 5;
    head
}
