//! Reads the content of a file in order, block by block.

use super::{MAX_DEPTH, Node};
use crate::{Cid, Codec, Error, LinkCid};
use bytes::{Bytes, BytesMut};
use std::ops::Range;

/// Reads a file from its root: it names the block that it needs next, and returns the content in
/// order. For every level of the tree it keeps at most the links of one node. Every part must have
/// the size that its parent states, so the size of the file limits the work. For a range of a file
/// it reads only the blocks that contain some of it.
#[derive(Clone, Debug)]
pub struct FileWalker {
    root: Cid,
    limit_bytes: u64,
    size_bytes: Option<u64>,
    /// The wanted range of bytes.
    range: Range<u64>,
    /// Parts still to read, the next one last.
    pending: Vec<Pending>,
}

#[derive(Clone, Debug)]
struct Pending {
    cid: LinkCid,
    /// Offset in the file.
    start: u64,
    /// The size that the parent states; none for the root.
    size_bytes: Option<u64>,
    depth: usize,
}

impl FileWalker {
    /// A walker over the file `root`, which may have up to `limit_bytes` of content.
    pub fn new(root: Cid, limit_bytes: u64) -> Self {
        Self::range(root, limit_bytes, 0..u64::MAX)
    }

    /// A walker over the bytes in `range` of the file `root`. The whole file may have up to
    /// `limit_bytes`. Bytes past its end are left out.
    pub fn range(root: Cid, limit_bytes: u64, range: Range<u64>) -> Self {
        // An empty range can be inside a part, which would be read for nothing.
        let range = if range.is_empty() { 0..0 } else { range };
        let first = Pending { cid: root.into(), start: 0, size_bytes: None, depth: 1 };
        Self { root, limit_bytes, size_bytes: None, range, pending: vec![first] }
    }

    /// The block that is wanted next; `None` when the file is read.
    pub fn wanted(&self) -> Option<Cid> {
        self.pending.last().and_then(|next| next.cid.cid().ok())
    }

    /// As [`Self::wanted`], but as the link spells it.
    pub fn wanted_link(&self) -> Option<&LinkCid> {
        self.pending.last().map(|next| &next.cid)
    }

    /// The blocks that will be wanted, as far as they are known now, in order. The first is
    /// [`Self::wanted`]. One block can come several times.
    pub fn upcoming(&self) -> impl Iterator<Item = Cid> + '_ {
        let stored = self.pending.iter().rev().filter(|next| !next.cid.is_inline());
        stored.filter_map(|next| next.cid.cid().ok())
    }

    /// Bytes of content of the whole file; known after the first block.
    pub fn size_bytes(&self) -> Option<u64> {
        self.size_bytes
    }

    /// Reads the wanted block and returns its content, which is empty for a node that has only
    /// links. Parts that are in their own CIDs come with the block before them.
    ///
    /// # Errors
    /// [`Error::NotWanted`] and [`Error::Mismatch`] leave the walker as it was. After
    /// [`Error::Malformed`], [`Error::Unsupported`], [`Error::FileTooLarge`] or
    /// [`Error::ForeignCid`] the file cannot be read.
    pub fn give(&mut self, cid: Cid, bytes: Bytes) -> Result<Bytes, Error> {
        if self.wanted() != Some(cid) {
            return Err(Error::NotWanted(cid));
        }
        cid.check(&bytes)?;
        self.give_unchecked(cid, bytes)
    }

    /// As [`Self::give`], for a block that the caller has checked against its CID.
    ///
    /// # Errors
    /// As [`Self::give`].
    pub fn give_unchecked(&mut self, cid: Cid, bytes: Bytes) -> Result<Bytes, Error> {
        if self.wanted() != Some(cid) {
            return Err(Error::NotWanted(cid));
        }
        let first = self.read(cid, bytes)?;
        if self.pending.last().is_none_or(|next| !next.cid.is_inline()) {
            return Ok(first);
        }
        let mut content = BytesMut::from(first);
        while let Some(part) = self.pending.last().and_then(|next| next.cid.inline()) {
            content.extend_from_slice(&self.read(part.cid, part.bytes)?);
        }
        Ok(content.freeze())
    }

    /// Passes the raw leaves that are wanted next, and returns them with the sizes that their parents
    /// state. The caller must check these sizes.
    ///
    /// # Errors
    /// As [`Self::give`], for parts that are in their own CIDs.
    pub fn skip_leaves(&mut self) -> Result<Vec<(Cid, u64)>, Error> {
        let mut leaves = Vec::new();
        while let Some(next) = self.pending.last() {
            if let Some(part) = next.cid.inline() {
                self.read(part.cid, part.bytes)?;
                continue;
            }
            let raw = self.wanted().filter(|cid| cid.codec() == Codec::Raw);
            let Some(leaf) = raw.zip(next.size_bytes) else { break };
            leaves.push(leaf);
            self.pending.pop();
        }
        Ok(leaves)
    }

    /// Reads the last pending block, and returns the content in it.
    fn read(&mut self, cid: Cid, bytes: Bytes) -> Result<Bytes, Error> {
        let wanted = self.pending.pop().ok_or(Error::NotWanted(cid))?;
        let (data, links) = match Node::read_links(cid, bytes)?.0 {
            Node::Raw(data) => (data, Vec::new()),
            Node::File(node) => (node.data, node.links),
            other if wanted.size_bytes.is_none() => {
                return Err(Error::Unsupported { cid, what: other.what() });
            }
            _ => return Err(Error::malformed(cid, "something else in the middle of a file")),
        };
        // [`Node`] has checked that the size in the node is this sum.
        let size_bytes = data.len() as u64 + links.iter().map(|link| link.size_bytes).sum::<u64>();
        self.check_size(cid, wanted.size_bytes, size_bytes)?;
        if wanted.depth == MAX_DEPTH && !links.is_empty() {
            return Err(Error::malformed(self.root, "the file has too many levels"));
        }
        let mut start = wanted.start + data.len() as u64;
        let first = self.pending.len();
        for link in links {
            let part = start..start + link.size_bytes;
            start = part.end;
            if part.start < self.range.end && part.end > self.range.start {
                link.cid.cid()?;
                let (start, size_bytes) = (part.start, Some(link.size_bytes));
                let depth = wanted.depth + 1;
                self.pending.push(Pending { cid: link.cid, start, size_bytes, depth });
            }
        }
        self.pending[first..].reverse();
        Ok(self.within(wanted.start, &data))
    }

    /// The part of `data`, which begins at the offset `start`, that is in the wanted range.
    fn within(&self, start: u64, data: &Bytes) -> Bytes {
        let length = data.len() as u64;
        let from = self.range.start.saturating_sub(start).min(length);
        let to = self.range.end.saturating_sub(start).clamp(from, length);
        data.slice(from as usize..to as usize)
    }

    /// Compares the size of a part with the one that its parent states; the root has none.
    fn check_size(&mut self, part: Cid, stated: Option<u64>, size_bytes: u64) -> Result<(), Error> {
        match stated {
            Some(stated) if stated == size_bytes => Ok(()),
            Some(stated) => {
                let reason = format!("it has {size_bytes} bytes where its parent says {stated}");
                Err(Error::malformed(part, reason))
            }
            None if size_bytes > self.limit_bytes => Err(Error::FileTooLarge {
                cid: self.root,
                size_bytes,
                limit_bytes: self.limit_bytes,
            }),
            None => {
                self.size_bytes = Some(size_bytes);
                Ok(())
            }
        }
    }
}

#[cfg(test)]
#[path = "tests/walker.rs"]
mod tests;
