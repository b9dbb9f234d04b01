//! CIDs as links and requests spell them: of both versions, with any codec and hash.

use crate::{Block, Cid, Codec, Error, protobuf::Fields};
use bytes::Bytes;
use cid::{CidGeneric, multibase::Base, serde::CID_SERDE_PRIVATE_IDENTIFIER};
use serde::{Serialize, Serializer};
use std::{fmt, str::FromStr};

/// The longest digest that is read, in bytes. Other implementations have the same limit. It also
/// bounds how deep blocks in CIDs can be nested.
const MAX_DIGEST_BYTES: usize = 128;
/// The code of the identity hash, whose digest is the block itself (multicodec table).
const IDENTITY: u64 = 0;
/// The bytes of an oversized CID that an error shows.
const SHOWN_BYTES: usize = 36;

type External = CidGeneric<MAX_DIGEST_BYTES>;

/// A CID as a link or a request spells it. [`Cid`] is the one form in which blocks are stored and
/// requested here; a link can also use version 0, contain its block (identity hash), or have a
/// codec or hash that is not supported.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkCid(Spelling);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Spelling {
    V1(Cid),
    V0(Cid),
    /// The codec and the bytes of a block that is in its own CID.
    Inline(Codec, Bytes),
    Foreign(Box<External>),
    /// All bytes of a CID that contains a block of more than [`MAX_DIGEST_BYTES`]. It counts as
    /// foreign.
    Oversized(Bytes),
}

impl LinkCid {
    /// Reads the CID at the start of foreign bytes, and returns the bytes after it, too.
    ///
    /// # Errors
    /// [`Error::Cid`] for bytes that are not a CID.
    pub fn read(bytes: &[u8]) -> Result<(Self, &[u8]), Error> {
        if let Ok((cid, rest)) = Cid::read_foreign(bytes) {
            let is_old = bytes[0] != 1;
            return Ok((Self(if is_old { Spelling::V0(cid) } else { Spelling::V1(cid) }), rest));
        }
        if let Some((cid, rest)) = split_oversized(bytes) {
            return Ok((Self(Spelling::Oversized(Bytes::copy_from_slice(cid))), rest));
        }
        let mut rest = bytes;
        let external = External::read_bytes(&mut rest);
        let external = external.map_err(|error| Error::Cid(error.to_string()))?;
        Ok((Self::from_external(external), rest))
    }

    fn from_external(external: External) -> Self {
        let hash = external.hash();
        Self(match Codec::from_code(external.codec()) {
            Some(codec) if hash.code() == IDENTITY => {
                Spelling::Inline(codec, Bytes::copy_from_slice(hash.digest()))
            }
            _ => Spelling::Foreign(Box::new(external)),
        })
    }

    /// The CID by which the block is stored and requested here. For a block that is in its own CID
    /// this is the CID of the same bytes over sha2-256, by which nobody may have it: see
    /// [`Self::inline`].
    ///
    /// # Errors
    /// [`Error::ForeignCid`] for a codec or hash that is not supported.
    pub fn cid(&self) -> Result<Cid, Error> {
        match &self.0 {
            Spelling::V1(cid) | Spelling::V0(cid) => Ok(*cid),
            Spelling::Inline(codec, bytes) => Ok(Cid::of(*codec, bytes)),
            Spelling::Foreign(_) => Err(Error::ForeignCid(self.to_string())),
            Spelling::Oversized(bytes) => {
                Err(Error::ForeignCid(format!("{}…", base32(&bytes[..SHOWN_BYTES]))))
            }
        }
    }

    /// The block, if it is in the CID itself.
    pub fn inline(&self) -> Option<Block> {
        match &self.0 {
            Spelling::Inline(codec, bytes) => Some(Block::of(*codec, bytes.clone())),
            _ => None,
        }
    }

    pub(crate) fn is_inline(&self) -> bool {
        matches!(self.0, Spelling::Inline(..))
    }

    /// The bytes as they are in a link.
    pub fn to_bytes(&self) -> Vec<u8> {
        match &self.0 {
            Spelling::V1(cid) => cid.to_bytes(),
            Spelling::Oversized(bytes) => bytes.to_vec(),
            _ => self.external().to_bytes(),
        }
    }

    fn external(&self) -> External {
        let wrap = |code: u64, digest: &[u8]| {
            multihash::Multihash::wrap(code, digest).expect("the digest was read from a CID")
        };
        match &self.0 {
            Spelling::V1(cid) => External::new_v1(
                cid.codec().code().into(),
                wrap(cid.hash().code().into(), cid.digest().as_bytes()),
            ),
            Spelling::V0(cid) => {
                External::new_v0(wrap(cid.hash().code().into(), cid.digest().as_bytes()))
                    .expect("only sha2-256 has a version 0")
            }
            Spelling::Inline(codec, bytes) => {
                External::new_v1(codec.code().into(), wrap(IDENTITY, bytes))
            }
            Spelling::Foreign(external) => **external,
            Spelling::Oversized(_) => unreachable!("callers use the bytes of an oversized CID"),
        }
    }
}

/// Splits `bytes` after their first CID, if that contains a block of more than
/// [`MAX_DIGEST_BYTES`].
fn split_oversized(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut fields = Fields(bytes);
    let mut number = || fields.varint().ok();
    let (version, _codec, hash, length) = (number()?, number()?, number()?, number()?);
    let digest = fields.take(length).ok()?;
    let is_oversized = version == 1 && hash == IDENTITY && digest.len() > MAX_DIGEST_BYTES;
    is_oversized.then(|| bytes.split_at(bytes.len() - fields.0.len()))
}

fn base32(bytes: &[u8]) -> String {
    cid::multibase::encode(Base::Base32Lower, bytes)
}

impl From<Cid> for LinkCid {
    fn from(cid: Cid) -> Self {
        Self(Spelling::V1(cid))
    }
}

impl fmt::Display for LinkCid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Spelling::Oversized(bytes) => base32(bytes).fmt(f),
            _ => self.external().fmt(f),
        }
    }
}

impl fmt::Debug for LinkCid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "LinkCid({self})")
    }
}

/// Blocks that were left out because their codec or hash is not supported here.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct LeftOut {
    /// How many links or blocks.
    pub count: u64,
    pub first: Option<LinkCid>,
}

impl LeftOut {
    pub(crate) fn add(&mut self, link: LinkCid) {
        self.count += 1;
        self.first.get_or_insert(link);
    }
}

/// Accepts CIDs of both versions in any multibase.
impl FromStr for LinkCid {
    type Err = Error;
    fn from_str(text: &str) -> Result<Self, Error> {
        match text.parse::<Cid>() {
            Ok(cid) if text.starts_with("Qm") => Ok(Self(Spelling::V0(cid))),
            Ok(cid) => Ok(Self(Spelling::V1(cid))),
            // The library would look for `/ipfs/` in the text and read what follows it.
            Err(error) if text.len() > 400 || text.contains('/') => Err(error),
            Err(error) => External::from_str(text).map(Self::from_external).map_err(|_| error),
        }
    }
}

/// A link in DAG-CBOR (tag 42), text elsewhere, both as they were read.
impl Serialize for LinkCid {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        if s.is_human_readable() {
            return s.collect_str(self);
        }
        let bytes = self.to_bytes();
        s.serialize_newtype_struct(CID_SERDE_PRIVATE_IDENTIFIER, serde_bytes::Bytes::new(&bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_is_kept() {
        for (text, is_supported) in [
            ("bafkreibm6jg3ux5qumhcn2b3flc3tyu6dmlb4xa7u5bf44yegnrjhc4yeq", true),
            ("QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWnPbdG", true),
            ("bafkqaaa", true),
            ("bafkqaaly", true),
            ("baf4bcfg4ep767tjp5lxyanx5urpjjgx5q2volvy", false),
        ] {
            let link: LinkCid = text.parse().unwrap();
            assert_eq!((link.to_string().as_str(), link.cid().is_ok()), (text, is_supported));
            let bytes = [link.to_bytes(), b"tail".to_vec()].concat();
            assert_eq!(LinkCid::read(&bytes), Ok((link.clone(), &b"tail"[..])));
        }
        let upper = "BAFKQAALY".parse::<LinkCid>().unwrap();
        assert_eq!(upper.to_string(), "bafkqaaly");
    }

    #[test]
    fn the_identity_hash_contains_its_block() {
        let link: LinkCid = "bafkqaaly".parse().unwrap();
        let block = Block::of(Codec::Raw, &b"x"[..]);
        assert_eq!((link.cid(), link.inline()), (Ok(block.cid), Some(block)));
        let most = [&[1, 0x55, 0, 0x80, 1][..], &[7; 128]].concat();
        let (link, _) = LinkCid::read(&most).unwrap();
        assert_eq!(link.inline().unwrap().bytes.len(), 128);
        assert_eq!(link.to_string().parse(), Ok(link));
    }

    #[test]
    fn a_cid_with_too_large_a_block_is_foreign() {
        let cid = [&[1, 0x55, 0, 0x81, 1][..], &[7; 129]].concat();
        let bytes = [&cid[..], b"tail"].concat();
        let (link, rest) = LinkCid::read(&bytes).unwrap();
        assert_eq!((link.to_bytes(), link.inline(), rest), (cid.clone(), None, &b"tail"[..]));
        assert!(matches!(link.cid(), Err(Error::ForeignCid(_))));
        assert!(link.to_string().starts_with("bafkq"));
        assert!(matches!(LinkCid::read(&cid[..133]), Err(Error::Cid(_))));
    }

    #[test]
    fn invalid_cids_are_refused() {
        for text in ["", "bafy", "/ipfs/bafkqaaly", "a.csv", &"b".repeat(1000)] {
            assert!(matches!(text.parse::<LinkCid>(), Err(Error::Cid(_))), "{text}");
        }
        for bytes in [&[][..], &[1], &[1, 0x55], &[0x12, 32, 1], &[3, 0x55, 0, 0]] {
            assert!(matches!(LinkCid::read(bytes), Err(Error::Cid(_))), "{bytes:?}");
        }
    }
}
