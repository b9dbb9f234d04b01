//! Reads the entries of a directory, block by block.

use super::{
    Entry, Node, Shard,
    shard::{TriePosition, foreign_slot},
};
use crate::{Cid, Error, LinkCid};
use bytes::Bytes;

/// Reads a directory, sharded or not, from its root: it names the block that it needs next, and
/// returns the entries of each block. A directory of one block has them sorted by name, a sharded
/// one in the order of their hashes. Every name must be in the slot of its hash, and every shard
/// must contain at least one entry. So no name can come twice, and the number of entries limits the
/// work. The content of the entries is not read.
#[derive(Clone, Debug)]
pub struct DirectoryWalker {
    root: Cid,
    limit_entries: u64,
    entries: u64,
    /// Bits of a hash that choose a slot; known after the first block of a sharded directory.
    bits: Option<u32>,
    /// Shards still to read, the next one last.
    pending: Vec<(LinkCid, TriePosition)>,
    /// Whether entries with invalid names are left out instead of refused.
    lenient: bool,
    refused: Vec<Error>,
}

impl DirectoryWalker {
    /// A walker over the directory `root`, which may have up to `limit_entries`.
    pub fn new(root: Cid, limit_entries: u64) -> Self {
        let pending = vec![(root.into(), TriePosition::default())];
        let (lenient, refused) = (false, Vec::new());
        Self { root, limit_entries, entries: 0, bits: None, pending, lenient, refused }
    }

    /// As [`Self::new`], but leaves out entries with invalid names, as [`Node::parse_lenient`]
    /// does: see [`Self::refused`].
    pub fn lenient(root: Cid, limit_entries: u64) -> Self {
        Self { lenient: true, ..Self::new(root, limit_entries) }
    }

    /// An error for each entry that was left out so far: [`Error::Name`], and
    /// [`Error::ForeignEntry`] for a codec or hash that is not supported here.
    pub fn refused(&self) -> &[Error] {
        &self.refused
    }

    /// The block that is wanted next; `None` when the directory is read.
    pub fn wanted(&self) -> Option<Cid> {
        self.pending.last().and_then(|(link, _)| link.cid().ok())
    }

    /// As [`Self::wanted`], but as the link spells it.
    pub fn wanted_link(&self) -> Option<&LinkCid> {
        self.pending.last().map(|(link, _)| link)
    }

    /// The blocks that will be wanted, as far as they are known now, in order. The first is
    /// [`Self::wanted`].
    pub fn upcoming(&self) -> impl Iterator<Item = Cid> + '_ {
        let stored = self.pending.iter().rev().filter(|(link, _)| !link.is_inline());
        stored.filter_map(|(link, _)| link.cid().ok())
    }

    /// Reads the wanted block and returns the entries in it. Entries of codecs and hashes that are
    /// not supported here are left out: see [`Self::refused`].
    ///
    /// # Errors
    /// [`Error::NotWanted`] and [`Error::Mismatch`] leave the walker as it was. After
    /// [`Error::Malformed`], [`Error::Unsupported`] for a block that is not a directory, or
    /// [`Error::TooMuch`], the directory cannot be read.
    pub fn give(&mut self, cid: Cid, bytes: Bytes) -> Result<Vec<Entry>, Error> {
        let all = self.give_links(cid, bytes)?;
        let mut entries = Vec::with_capacity(all.len());
        for entry in all {
            match entry.stored() {
                Ok(entry) => entries.push(entry),
                Err(error) => self.refused.push(error),
            }
        }
        Ok(entries)
    }

    /// As [`Self::give`], but returns all entries, with their CIDs as the directory spells them.
    ///
    /// # Errors
    /// As [`Self::give`].
    pub fn give_links(&mut self, cid: Cid, bytes: Bytes) -> Result<Vec<Entry<LinkCid>>, Error> {
        if self.wanted() != Some(cid) {
            return Err(Error::NotWanted(cid));
        }
        cid.check(&bytes)?;
        let mut entries = self.read(cid, bytes)?;
        while let Some(shard) = self.pending.last().and_then(|(link, _)| link.inline()) {
            entries.extend(self.read(shard.cid, shard.bytes)?);
        }
        Ok(entries)
    }

    /// Reads the last pending block.
    fn read(&mut self, cid: Cid, bytes: Bytes) -> Result<Vec<Entry<LinkCid>>, Error> {
        let (_, position) = self.pending.pop().ok_or(Error::NotWanted(cid))?;
        let is_root = position == TriePosition::default();
        let (node, refused) = Node::read_links(cid, bytes)?;
        if let (false, Some(error)) = (self.lenient, refused.first()) {
            return Err(Error::malformed(cid, error.to_string()));
        }
        let entries = match node {
            Node::Shard(shard) => {
                if *self.bits.get_or_insert(shard.bits) != shard.bits {
                    return Err(Error::malformed(
                        cid,
                        "a shard whose width differs from its root's",
                    ));
                }
                if shard.slots.is_empty() && refused.is_empty() && !is_root {
                    return Err(Error::malformed(cid, "an empty shard below another"));
                }
                self.open(cid, position, shard)?
            }
            Node::Directory(entries) if is_root => entries,
            other if is_root => {
                return Err(Error::Unsupported { cid, what: other.what() });
            }
            _ => return Err(Error::malformed(cid, "something else inside a sharded directory")),
        };
        self.entries += (entries.len() + refused.len()) as u64;
        self.refused.extend(refused);
        if self.entries > self.limit_entries {
            let limit = self.limit_entries;
            return Err(Error::TooMuch { root: self.root, what: "entries", limit });
        }
        Ok(entries)
    }

    fn open(
        &mut self,
        cid: Cid,
        position: TriePosition,
        shard: Shard<LinkCid>,
    ) -> Result<Vec<Entry<LinkCid>>, Error> {
        let mut entries = Vec::new();
        let mut below = Vec::new();
        for slot in shard.slots {
            let position = position.below(shard.bits, slot.index);
            let position =
                position.ok_or_else(|| Error::malformed(cid, "too many shards in a row"))?;
            match slot.name {
                Some(name) if position.contains_name(&name) => {
                    entries.push(Entry { name, cid: slot.cid, size_bytes: slot.size_bytes });
                }
                Some(_) => {
                    return Err(Error::malformed(cid, "a name in a slot of another hash"));
                }
                None if slot.cid.cid().is_err() => {
                    self.refused.push(foreign_slot(None, &slot.cid));
                }
                None => below.push((slot.cid, position)),
            }
        }
        self.pending.extend(below.into_iter().rev());
        Ok(entries)
    }
}

#[cfg(test)]
#[path = "tests/directory_walker.rs"]
pub(crate) mod tests;
