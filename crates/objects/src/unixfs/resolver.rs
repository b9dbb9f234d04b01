//! Resolves a path below a CID, block by block.

use super::{Node, names, shard::TriePosition};
use crate::{
    Cid, Codec, Error, LinkCid,
    cbor::{Cursor, Found},
    error::shortened,
    unixfs::murmur::murmur,
};
use bytes::Bytes;

/// The maximum number of segments that a path may have.
pub const MAX_SEGMENTS: usize = 256;

/// The result of resolving a path.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Resolved {
    /// The CID at the end of the path.
    pub cid: Cid,
    /// Its block.
    pub bytes: Bytes,
    /// The block as [`Node::parse_lenient`] reads it; none for a DAG-CBOR value.
    pub node: Option<Node>,
    /// The CIDs along the path, one for the root and each segment that led to a block. The last one
    /// is `cid`. Shards of a directory are not among them.
    pub roots: Vec<Cid>,
}

/// Follows a path through directories, sharded or not, and through links of DAG-CBOR values. It
/// names the block that it needs next; of a sharded directory it needs only the shards on the way.
/// It never follows a symbolic link, which can only be at the end of a path. Entries with invalid
/// names cannot be reached, but do not prevent access to the others. [`MAX_SEGMENTS`] and the
/// number of bits in a hash limit the work.
#[derive(Clone, Debug)]
pub struct Resolver {
    segments: Vec<String>,
    /// The number of segments that are resolved.
    done: usize,
    wanted: Option<LinkCid>,
    /// Inside a sharded directory: the position, and the number of bits of a hash that choose a
    /// slot.
    shard: Option<(TriePosition, u32)>,
    /// The CIDs along the path, as [`Resolved::roots`], but as they are spelled.
    links: Vec<LinkCid>,
    resolved: Option<Resolved>,
}

impl Resolver {
    /// Starts at `root`. The segments are plain names; no escapes are decoded.
    ///
    /// # Errors
    /// [`Error::Name`] for a segment that is not a valid name, [`Error::TooMuch`] for more than
    /// [`MAX_SEGMENTS`].
    pub fn new(root: Cid, segments: Vec<String>) -> Result<Self, Error> {
        Self::of_link(root.into(), segments)
    }

    /// As [`Self::new`], with the root as the caller spells it. If the root's block is in its own
    /// CID, nothing may be wanted at all.
    ///
    /// # Errors
    /// As [`Self::new`], [`Error::ForeignCid`] for a root of a codec or hash that is not supported
    /// here, and the errors of [`Self::give`] for a block that is in the CID.
    pub fn of_link(link: LinkCid, segments: Vec<String>) -> Result<Self, Error> {
        let root = link.cid()?;
        if segments.len() > MAX_SEGMENTS {
            let limit = MAX_SEGMENTS as u64;
            return Err(Error::TooMuch { root, what: "parts in its path", limit });
        }
        segments.iter().try_for_each(|segment| names::check(segment))?;
        let (wanted, links) = (Some(link.clone()), vec![link]);
        let mut resolver = Self { segments, done: 0, wanted, shard: None, links, resolved: None };
        resolver.read_inline()?;
        Ok(resolver)
    }

    /// The block that is wanted next; `None` at the end of the path.
    pub fn wanted(&self) -> Option<Cid> {
        self.wanted.as_ref().and_then(|link| link.cid().ok())
    }

    /// As [`Self::wanted`], but as the link spells it.
    pub fn wanted_link(&self) -> Option<&LinkCid> {
        self.wanted.as_ref()
    }

    /// The CIDs along the path, as in [`Resolved::roots`], but as their links spell them.
    pub fn links(&self) -> &[LinkCid] {
        &self.links
    }

    /// The result; `None` before the end of the path.
    pub fn resolved(&self) -> Option<&Resolved> {
        self.resolved.as_ref()
    }

    /// The result by value.
    pub fn into_resolved(self) -> Option<Resolved> {
        self.resolved
    }

    /// Reads the wanted block, and goes one step further.
    ///
    /// # Errors
    /// [`Error::NotWanted`] and [`Error::Mismatch`] leave the resolver as it was. After
    /// [`Error::NoSuchName`], [`Error::NotADirectory`], [`Error::InsideValue`],
    /// [`Error::Malformed`], [`Error::Unsupported`] or [`Error::ForeignCid`] the path cannot be
    /// followed.
    pub fn give(&mut self, cid: Cid, bytes: Bytes) -> Result<(), Error> {
        if self.wanted() != Some(cid) {
            return Err(Error::NotWanted(cid));
        }
        cid.check(&bytes)?;
        self.read(cid, bytes)?;
        self.read_inline()
    }

    /// Reads wanted blocks that are in their own CIDs.
    fn read_inline(&mut self) -> Result<(), Error> {
        while let Some(block) = self.wanted.as_ref().and_then(LinkCid::inline) {
            self.read(block.cid, block.bytes)?;
        }
        Ok(())
    }

    fn read(&mut self, cid: Cid, bytes: Bytes) -> Result<(), Error> {
        if self.shard.is_none() && self.done == self.segments.len() {
            let node = match cid.codec() {
                Codec::DagCbor => None,
                Codec::Raw | Codec::DagPb => Some(Node::parse_lenient(cid, bytes.clone())?.0),
            };
            self.wanted = None;
            let roots = self.links.iter().filter_map(|link| link.cid().ok()).collect();
            self.resolved = Some(Resolved { cid, bytes, node, roots });
            return Ok(());
        }
        if cid.codec() == Codec::DagCbor { self.value(cid, &bytes) } else { self.node(cid, bytes) }
    }

    fn name(&self) -> String {
        shortened(&self.segments[self.done])
    }

    fn missing(&self, directory: Cid) -> Error {
        Error::NoSuchName { directory, name: self.name() }
    }

    /// Continues at the block `to`, which the next `segments` segments name.
    fn advance(&mut self, to: LinkCid, segments: usize) -> Result<(), Error> {
        to.cid()?;
        self.done += segments;
        self.shard = None;
        self.links.push(to.clone());
        self.wanted = Some(to);
        Ok(())
    }

    fn value(&mut self, cid: Cid, bytes: &Bytes) -> Result<(), Error> {
        let path = &self.segments[self.done..];
        match Cursor::new(bytes).find(path).map_err(|reason| Error::malformed(cid, reason))? {
            // A value that is only a link uses no segment, so a chain of such values would have no
            // end.
            Found::Link(to, segments) if segments > 0 => self.advance(to, segments),
            Found::Link(..) => Err(self.missing(cid)),
            Found::Missing(number) => {
                self.done += number;
                Err(self.missing(cid))
            }
            Found::InsideValue => Err(Error::InsideValue(cid)),
        }
    }

    fn node(&mut self, cid: Cid, bytes: Bytes) -> Result<(), Error> {
        let name = self.segments[self.done].as_str();
        match Node::read_links(cid, bytes)?.0 {
            Node::Directory(entries) if self.shard.is_none() => {
                let found = entries.into_iter().find(|entry| entry.name == name);
                let to = found.ok_or_else(|| self.missing(cid))?.cid;
                self.advance(to, 1)
            }
            Node::Shard(shard) => self.descend(cid, &shard),
            _ if self.shard.is_some() => {
                Err(Error::malformed(cid, "something else inside a sharded directory"))
            }
            other => Err(Error::NotADirectory { cid, what: other.what(), name: self.name() }),
        }
    }

    fn descend(&mut self, cid: Cid, shard: &super::Shard<LinkCid>) -> Result<(), Error> {
        let (position, bits) = self.shard.unwrap_or((TriePosition::default(), shard.bits));
        if bits != shard.bits {
            return Err(Error::malformed(cid, "a shard whose width differs from its root's"));
        }
        let name = self.segments[self.done].as_str();
        let index = position.slot_of(murmur(name.as_bytes()), bits);
        let slot = shard.slots.iter().find(|slot| Some(slot.index) == index);
        let slot = slot.ok_or_else(|| self.missing(cid))?;
        match &slot.name {
            Some(here) if here == name => self.advance(slot.cid.clone(), 1),
            Some(_) => Err(self.missing(cid)),
            None => {
                let position = position.below(bits, slot.index);
                let position =
                    position.ok_or_else(|| Error::malformed(cid, "too many shards in a row"))?;
                self.shard = Some((position, bits));
                slot.cid.cid()?;
                self.wanted = Some(slot.cid.clone());
                Ok(())
            }
        }
    }
}

#[cfg(test)]
#[path = "tests/resolver.rs"]
mod tests;
