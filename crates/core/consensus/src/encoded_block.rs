//! A block in the form that the engine carries: the protocol's canonical bytes, identified by the
//! digest of the header.

use crate::convert;
use bytes::{BufMut, Bytes};
use commonware_codec::{Buf, EncodeSize, Error, RangeCfg, Read, Write};
use commonware_consensus::{Block as EngineBlock, BoundedBlock, Heightable, types::Height};
use commonware_cryptography::{Digested, Digestible, sha256};
use protocol::{Block, HashedBlock, limits};
use std::sync::Arc;

/// A block with its encoding, which is computed once.
#[derive(Clone, Debug)]
pub(crate) struct EncodedBlock {
    block: Arc<HashedBlock>,
    digest: sha256::Digest,
}

impl EncodedBlock {
    /// Encodes a block. Fails if it is larger than a block may be.
    pub(crate) fn new(block: Block) -> Result<Digested<Self>, protocol::Error> {
        Self::of_hashed(HashedBlock::new(block))
    }

    pub(crate) fn of_hashed(block: HashedBlock) -> Result<Digested<Self>, protocol::Error> {
        let block = Arc::new(block);
        let bytes = block.bytes();
        if bytes.len() > limits::BLOCK_BYTES {
            return Err(protocol::Error::Invalid {
                noun: "block",
                reason: format!("{} bytes, at most {}", bytes.len(), limits::BLOCK_BYTES),
            });
        }
        let digest = convert::digest(block.header.digest());
        Ok(Digested::precomputed(Self { block, digest }, digest))
    }

    pub(crate) fn block(&self) -> &Arc<HashedBlock> {
        &self.block
    }
}

impl Digestible for EncodedBlock {
    type Digest = sha256::Digest;

    fn digest(&self) -> sha256::Digest {
        self.digest
    }
}

impl Heightable for EncodedBlock {
    fn height(&self) -> Height {
        Height::new(self.block.header.height.0)
    }
}

impl EngineBlock for EncodedBlock {
    fn parent(&self) -> sha256::Digest {
        convert::digest(self.block.header.parent)
    }
}

impl BoundedBlock for EncodedBlock {
    fn max_encode_size((): &()) -> usize {
        // The length prefix is a varint of at most five bytes.
        limits::BLOCK_BYTES + 5
    }
}

impl Write for EncodedBlock {
    fn write(&self, buffer: &mut impl BufMut) {
        self.block.bytes().write(buffer);
    }
}

impl EncodeSize for EncodedBlock {
    fn encode_size(&self) -> usize {
        self.block.bytes().encode_size()
    }
}

impl Read for EncodedBlock {
    type Cfg = ();

    fn read_cfg(buffer: &mut impl Buf, (): &()) -> Result<Self, Error> {
        let bytes = Bytes::read_cfg(buffer, &RangeCfg::from(0..=limits::BLOCK_BYTES))?;
        let block =
            HashedBlock::decode(&bytes).map_err(|e| Error::Wrapped("block", Box::new(e)))?;
        let digest = convert::digest(block.header.digest());
        Ok(Self { block: Arc::new(block), digest })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{child, genesis_block, tx};
    use commonware_codec::{DecodeExt, Encode};

    #[test]
    fn a_block_keeps_its_digest_across_the_engines_encoding() {
        let block = child(&genesis_block(), vec![tx(1), tx(2)]);
        let encoded = EncodedBlock::new(block.clone()).unwrap();
        let bytes = encoded.encode();
        assert!(bytes.len() <= EncodedBlock::max_encode_size(&()));
        let back = EncodedBlock::decode(bytes.clone()).expect("a block");
        assert_eq!(***back.block(), block);
        assert_eq!(back.digest().0, block.header.digest().0);
        assert_eq!(back.encode(), bytes);
        assert_eq!(back.parent().0, block.header.parent.0);
    }

    #[test]
    fn bytes_that_are_not_a_block_are_refused() {
        let block = child(&genesis_block(), vec![tx(1)]);
        let bytes = EncodedBlock::new(block).unwrap().encode().to_vec();
        for cut in 0..bytes.len() {
            assert!(
                EncodedBlock::decode(Bytes::copy_from_slice(&bytes[..cut])).is_err(),
                "cut {cut}"
            );
        }
        let mut other = bytes.clone();
        let last = other.len() - 1;
        other[last] ^= 1;
        let other = EncodedBlock::decode(Bytes::from(other));
        let same = EncodedBlock::decode(Bytes::from(bytes)).unwrap();
        assert!(other.is_err() || other.is_ok_and(|o| o.digest() != same.digest()));
    }
}
