//! SHA-256 digests with a tag, and the id of a network.

use crate::{Error, sha256::Sha256};
use data_encoding::BASE32_NOPAD;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::{borrow::Cow, cmp::Ordering, fmt, str::FromStr};

/// 32 bytes of SHA-256.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Digest(
    #[cfg_attr(
        feature = "schema",
        schemars(with = "String", regex(pattern = r"^[a-z2-7]{51}[aq]$"))
    )]
    pub [u8; 32],
);

impl Digest {
    /// The digest of `parts` under `tag`. Every part is preceded by its length (u64, big endian),
    /// so that no two lists of parts share their bytes.
    pub fn of(tag: &str, parts: &[&[u8]]) -> Self {
        let mut hasher = Hasher::new(tag);
        for part in parts {
            hasher.part(part);
        }
        hasher.finish()
    }

    /// Plain SHA-256 of `bytes`, without a tag (for structures that other standards define).
    pub fn plain(bytes: &[u8]) -> Self {
        let mut hasher = Sha256::new();
        hasher.update(bytes);
        Self(hasher.finish())
    }

    /// The 32 bytes.
    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl Ord for Digest {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        compare(&self.0, &other.0)
    }
}

impl PartialOrd for Digest {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The order of the bytes. Maps compare digests and keys all the time, and the first byte nearly
/// always spares them a call of `memcmp`.
#[inline]
pub(crate) fn compare(one: &[u8; 32], other: &[u8; 32]) -> Ordering {
    if one[0] == other[0] { one.cmp(other) } else { one[0].cmp(&other[0]) }
}

/// The incremental form of [`Digest::of`]. A clone continues from the parts that were added so far.
#[derive(Clone)]
pub struct Hasher(Sha256);

impl Hasher {
    /// Starts a digest under `tag`.
    pub fn new(tag: &str) -> Self {
        let mut hasher = Self(Sha256::new());
        hasher.part(tag.as_bytes());
        hasher
    }

    /// Adds one part, preceded by its length.
    pub fn part(&mut self, part: &[u8]) {
        self.begin_part(part.len() as u64);
        self.extend_part(part);
    }

    /// Begins a part whose bytes follow in pieces.
    pub fn begin_part(&mut self, size_bytes: u64) {
        self.0.update(&size_bytes.to_be_bytes());
    }

    /// Adds a piece. The pieces must add up to the size in [`Self::begin_part`].
    pub fn extend_part(&mut self, piece: &[u8]) {
        self.0.update(piece);
    }

    /// The digest of everything added.
    pub fn finish(self) -> Digest {
        Digest(self.0.finish())
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&BASE32_NOPAD.encode(&self.0).to_ascii_lowercase())
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Digest({self})")
    }
}

impl FromStr for Digest {
    type Err = Error;
    fn from_str(text: &str) -> Result<Self, Error> {
        let bytes = BASE32_NOPAD
            .decode(text.to_ascii_uppercase().as_bytes())
            .map_err(|_| Error::Digest(text.chars().take(80).collect()))?;
        Self::try_from(bytes.as_slice())
    }
}

impl TryFrom<&[u8]> for Digest {
    type Error = Error;
    fn try_from(bytes: &[u8]) -> Result<Self, Error> {
        let array =
            bytes.try_into().map_err(|_| Error::Digest(format!("{} bytes", bytes.len())))?;
        Ok(Self(array))
    }
}

impl Serialize for Digest {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        if s.is_human_readable() { s.collect_str(self) } else { s.serialize_bytes(&self.0) }
    }
}

impl<'de> Deserialize<'de> for Digest {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        use serde::de::Error as _;
        if d.is_human_readable() {
            String::deserialize(d)?.parse().map_err(D::Error::custom)
        } else {
            let bytes: Cow<'_, [u8]> = serde_bytes::deserialize(d)?;
            Self::try_from(&bytes[..]).map_err(D::Error::custom)
        }
    }
}

/// The id of a network: the digest of its genesis document.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct NetworkId(pub Digest);

impl NetworkId {
    /// The id with which founders sign before their network has one: all zero.
    pub const FOUNDING: Self = Self(Digest([0; 32]));
}

impl fmt::Display for NetworkId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for NetworkId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "NetworkId({})", self.0)
    }
}

impl FromStr for NetworkId {
    type Err = Error;
    fn from_str(text: &str) -> Result<Self, Error> {
        text.parse().map(Self)
    }
}
