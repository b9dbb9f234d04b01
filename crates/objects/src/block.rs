//! Blocks: bytes together with their CID.

use crate::{Cid, Codec, Error, FileBuilder, FileRoot, Hash};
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

impl FileBuilder {
    /// As [`Self::push`], for blocks that a store need not hash again.
    pub fn push_checked(&mut self, bytes: &[u8], blocks: &mut Vec<Checked>) {
        let mut new = Vec::new();
        self.push(bytes, &mut new);
        blocks.extend(new.into_iter().map(Checked));
    }

    /// As [`Self::finish`], for blocks that a store need not hash again.
    pub fn finish_checked(self, blocks: &mut Vec<Checked>) -> FileRoot {
        let mut new = Vec::new();
        let root = self.finish(&mut new);
        blocks.extend(new.into_iter().map(Checked));
        root
    }
}
