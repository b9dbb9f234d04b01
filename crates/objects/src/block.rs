//! Blocks: bytes together with their CID.

use crate::{Cid, Codec, Error, FileRoot, Hash};
use bytes::Bytes;

/// Bytes and the CID that names them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Block {
    pub cid: Cid,
    pub bytes: Bytes,
}

impl Block {
    /// The block of `bytes` read as `codec`.
    pub fn of(codec: Codec, bytes: impl Into<Bytes>) -> Self {
        let bytes = bytes.into();
        Self { cid: Cid::of(codec, &bytes), bytes }
    }
}

/// A block whose bytes are known to match its CID, because the CID was computed from them or
/// checked. There is no other way to make one, so no caller has to check it again.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Checked(Block);

impl Checked {
    /// The block of `bytes` read as `codec`, with a CID over `hash`.
    pub fn with(hash: Hash, codec: Codec, bytes: Bytes) -> Self {
        Self(Block { cid: Cid::with(hash, codec, &bytes), bytes })
    }

    /// As [`crate::file`].
    pub fn file(bytes: &Bytes) -> (FileRoot, Vec<Self>) {
        let (root, blocks) = crate::file(bytes);
        (root, blocks.into_iter().map(Self).collect())
    }

    /// Checks a block.
    ///
    /// # Errors
    /// [`Error::Mismatch`] if the bytes do not match the CID.
    pub fn check(cid: Cid, bytes: Bytes) -> Result<Self, Error> {
        cid.check(&bytes)?;
        Ok(Self(Block { cid, bytes }))
    }

    pub fn block(&self) -> &Block {
        &self.0
    }

    /// The block, without the guarantee that it stays unchanged.
    pub fn into_block(self) -> Block {
        self.0
    }
}
