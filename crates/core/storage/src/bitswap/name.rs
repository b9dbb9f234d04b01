//! CIDs as peers write them: of both versions, and with codecs and hashes that this node does not
//! know. An answer repeats the CID in the bytes that the peer used.

use super::protobuf::read_varint;
use bytes::Bytes;
use objects::{Checked, Cid};

/// The longest CID that is accepted, in bytes: as in other implementations, four numbers and a
/// digest of 128 bytes.
const MAX_BYTES: usize = 168;
/// The first bytes of a CIDv0: sha2-256 and the length of the digest.
const V0: [u8; 2] = [0x12, 0x20];
const V0_BYTES: usize = 34;
/// The codec of a CIDv0, as a varint.
const DAG_PB: u8 = 0x70;

/// A CID in the bytes of a peer.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(super) struct Name(Bytes);

impl Name {
    /// The CID in the form that this node writes.
    pub(super) fn of(cid: &Cid) -> Self {
        Self(cid.to_bytes().into())
    }

    /// Whether the bytes are too long for any CID that a peer can want here.
    pub(super) fn is_too_long(bytes: &[u8]) -> bool {
        bytes.len() > MAX_BYTES
    }

    /// Reads a CID of any kind; `None` if the bytes are not a CID. Copies the bytes, which would
    /// otherwise keep the whole message in memory.
    pub(super) fn parse(bytes: &[u8]) -> Option<Self> {
        digest_bytes(bytes).map(|_| Self(Bytes::copy_from_slice(bytes)))
    }

    /// The CID in the form of this node; `None` if this node does not know its codec or hash.
    pub(super) fn cid(&self) -> Option<Cid> {
        let (cid, rest) = Cid::read_foreign(&self.0).ok()?;
        rest.is_empty().then_some(cid)
    }

    /// The prefix that bitswap sends with a block: version, codec, hash and digest length.
    pub(super) fn prefix(&self) -> Vec<u8> {
        let digest_bytes = digest_bytes(&self.0).unwrap_or_default();
        let head = &self.0[..self.0.len() - digest_bytes];
        if head == V0 {
            return [[0, DAG_PB], V0].concat();
        }
        head.to_vec()
    }

    /// Cheap, because the bytes are shared.
    pub(super) fn to_bytes(&self) -> Bytes {
        self.0.clone()
    }
}

/// The length of the digest at the end of a CID; `None` if the bytes are not a CID.
fn digest_bytes(bytes: &[u8]) -> Option<usize> {
    if bytes.starts_with(&V0) {
        return (bytes.len() == V0_BYTES).then_some(V0_BYTES - V0.len());
    }
    let (version, rest) = read_varint(bytes)?;
    let (_, rest) = read_varint(rest)?;
    let (_, rest) = read_varint(rest)?;
    let (length, digest) = read_varint(rest)?;
    (version == 1 && length == digest.len() as u64).then_some(digest.len())
}

/// Hashes the block that came with this prefix; `None` if this node does not know the codec or
/// hash.
pub(super) fn block_of(prefix: &[u8], data: Bytes) -> Option<Checked> {
    let (version, rest) = read_varint(prefix)?;
    if version > 1 {
        return None;
    }
    // A CID with the same prefix and another digest.
    let alike = [&[1][..], rest, &[0; 32]].concat();
    let alike = Cid::try_from(&alike[..]).ok()?;
    Some(Checked::with(alike.hash(), alike.codec(), data))
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Codec, Hash};

    #[test]
    fn both_versions_of_a_cid_name_the_same_block() {
        let cid = Cid::of(Codec::DagPb, b"node");
        let new = Name::of(&cid);
        let old = [&V0[..], cid.digest().as_bytes()].concat();
        let old = Name::parse(&old).expect("version 0");
        assert_ne!(old, new);
        assert_eq!((old.cid(), new.cid()), (Some(cid), Some(cid)));
        assert_eq!(old.prefix(), [0, 0x70, 0x12, 0x20]);
        assert_eq!(new.prefix(), [1, 0x70, 0x12, 0x20]);
        for prefix in [old.prefix(), new.prefix()] {
            assert_eq!(named(&prefix, b"node"), Some(cid));
        }
    }

    fn named(prefix: &[u8], data: &'static [u8]) -> Option<Cid> {
        block_of(prefix, Bytes::from_static(data)).map(|block| block.block().cid)
    }

    #[test]
    fn every_supported_hash_is_recognised() {
        for hash in [Hash::Sha2_256, Hash::Sha3_256, Hash::Blake3] {
            let cid = Cid::with(hash, Codec::Raw, b"bytes");
            let name = Name::of(&cid);
            assert_eq!(name.cid(), Some(cid));
            assert_eq!(named(&name.prefix(), b"bytes"), Some(cid));
        }
    }

    #[test]
    fn a_cid_with_an_unknown_codec_or_hash_has_no_block() {
        let sha512 = [&[1, 0x55, 0x13, 64][..], &[7; 64]].concat();
        let git = [&[1, 0x78, 0x12, 32][..], &[7; 32]].concat();
        let inline = [1, 0x55, 0, 3, 1, 2, 3];
        for other in [&sha512[..], &git, &inline] {
            let name = Name::parse(other).expect("a CID of another kind");
            assert_eq!((name.cid(), &name.to_bytes()[..]), (None, other));
            assert_eq!(named(&name.prefix(), b"data"), None);
        }
    }

    #[test]
    fn malformed_cids_are_refused() {
        let good = Cid::of(Codec::Raw, b"x").to_bytes();
        let long = [&good[..], &[0]].concat();
        for wrong in [&good[..35], &[], &[0x12, 0x20, 1], &[2, 0x55, 0x12, 0], &long] {
            assert_eq!(Name::parse(wrong), None);
        }
    }
}
