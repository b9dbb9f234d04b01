//! Reads a CAR stream while its bytes arrive.

use super::headers::{self, Header, V2_BYTES};
use crate::{Block, Cid, Error, LeftOut, LinkCid, NODE_BYTES};
use bytes::{Buf, Bytes, BytesMut};
use std::collections::HashSet;

/// Bytes of the longest header that is read: some 20,000 roots.
const HEADER_BYTES: usize = 1 << 20;

/// Bytes of the longest CID before a block, rounded up: four numbers and a digest.
const CID_BYTES: usize = 256;

/// A part of a stream.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Part {
    /// The roots; always the first part. Some writers put a CID of no bytes with the identity hash
    /// where there is no root; it is left out. If another root is in its own CID, its block follows
    /// as a part, named by sha2-256.
    Roots(Vec<Cid>),
    /// A block, checked against its CID unless the reader is an [`Reader::unchecked`] one.
    Block(Block),
}

/// Reads a stream while its bytes arrive. It keeps the roots, and the bytes that were pushed but
/// not read yet. Blocks of a codec or hash that is not supported here are left out.
#[derive(Default, Debug)]
pub struct Reader {
    buffer: BytesMut,
    state: State,
    /// Remaining bytes of the stream inside version 2. None for version 1, whose length is not
    /// known.
    left: Option<u64>,
    roots: Vec<Cid>,
    missing: HashSet<Cid>,
    unchecked: bool,
    /// Blocks that are in the CIDs of the roots.
    inline: Vec<Block>,
    left_out: LeftOut,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
enum State {
    /// Before the first header.
    #[default]
    Start,
    /// Before the rest of the header of version 2.
    V2Header,
    /// This many bytes before the stream inside version 2.
    Gap(u64),
    /// Before the header of the stream inside version 2.
    InnerHeader,
    /// Among the blocks.
    Sections,
    /// After the stream inside version 2, where an index may follow.
    Index,
}

impl Reader {
    /// A reader at the start of a stream.
    pub fn new() -> Self {
        Self::default()
    }

    /// A reader that does not check blocks against their CIDs, for callers that check them later on
    /// several threads.
    pub fn unchecked() -> Self {
        Self { unchecked: true, ..Self::default() }
    }

    /// Adds bytes that arrived. Read all parts before pushing more.
    pub fn push(&mut self, bytes: &[u8]) {
        if self.state != State::Index {
            self.buffer.extend_from_slice(bytes);
        }
    }

    /// The roots in the header whose blocks have not arrived yet, in the order of the header. After
    /// the last part, these are the roots that the stream does not contain.
    pub fn missing_roots(&self) -> impl Iterator<Item = Cid> + '_ {
        self.roots.iter().copied().filter(|root| self.missing.contains(root))
    }

    /// The blocks and roots that were left out until now.
    pub fn left_out(&self) -> &LeftOut {
        &self.left_out
    }

    /// The next part, or `None` if more bytes are needed for it.
    ///
    /// # Errors
    /// [`Error::Car`] or [`Error::Mismatch`]; the stream cannot be read further.
    pub fn next_part(&mut self) -> Result<Option<Part>, Error> {
        loop {
            match self.state {
                State::Start | State::InnerHeader => {
                    let Some(bytes) = self.frame(HEADER_BYTES)? else { return Ok(None) };
                    if let Some(roots) = self.begin(&bytes)? {
                        return Ok(Some(Part::Roots(roots)));
                    }
                }
                State::V2Header => {
                    let Some((bytes, _)) = self.buffer.split_first_chunk::<V2_BYTES>() else {
                        return Ok(None);
                    };
                    let data_range = headers::data_range(bytes)?;
                    self.buffer.advance(V2_BYTES);
                    self.left = Some(data_range.data_bytes);
                    self.state = State::Gap(data_range.gap_bytes);
                }
                State::Gap(0) => self.state = State::InnerHeader,
                State::Gap(gap) => {
                    let now = gap.min(self.buffer.len() as u64);
                    if now == 0 {
                        return Ok(None);
                    }
                    self.buffer.advance(now as usize);
                    self.state = State::Gap(gap - now);
                }
                State::Sections if !self.inline.is_empty() => {
                    return Ok(self.inline.pop().map(Part::Block));
                }
                State::Sections if self.left == Some(0) => self.state = State::Index,
                State::Sections => {
                    let Some(bytes) = self.frame(CID_BYTES + NODE_BYTES)? else { return Ok(None) };
                    if let Some(block) = self.block(bytes)? {
                        return Ok(Some(Part::Block(block)));
                    }
                }
                State::Index => {
                    self.buffer.clear();
                    return Ok(None);
                }
            }
        }
    }

    /// Ends the stream. [`Self::missing_roots`] tells whether it contained its roots.
    ///
    /// # Errors
    /// [`Error::Car`] if it ends inside a part, or before its header.
    pub fn finish(self) -> Result<(), Error> {
        let whole = match self.state {
            State::Sections => self.buffer.is_empty() && self.left.is_none_or(|left| left == 0),
            State::Index => true,
            _ => false,
        };
        if whole { Ok(()) } else { Err(Error::Car("it ends too early".into())) }
    }

    /// The next item with a length prefix, without the prefix.
    fn frame(&mut self, limit: usize) -> Result<Option<Bytes>, Error> {
        let (length, start) = match unsigned_varint::decode::u64(&self.buffer) {
            Ok((length, rest)) => (length, self.buffer.len() - rest.len()),
            Err(unsigned_varint::decode::Error::Insufficient) => return Ok(None),
            Err(_) => return Err(Error::Car("a length that does not decode".into())),
        };
        let length = usize::try_from(length).ok().filter(|length| *length <= limit);
        let length = length.ok_or_else(|| Error::Car(format!("a part of over {limit} bytes")))?;
        let whole = (start + length) as u64;
        if self.left.is_some_and(|left| whole > left) {
            return Err(Error::Car("a part that goes on after the end of the data".into()));
        }
        if self.buffer.len() - start < length {
            return Ok(None);
        }
        self.left = self.left.map(|left| left - whole);
        self.buffer.advance(start);
        Ok(Some(self.buffer.split_to(length).freeze()))
    }

    /// Handles a header and returns its roots; the pragma of version 2 has none.
    fn begin(&mut self, bytes: &[u8]) -> Result<Option<Vec<Cid>>, Error> {
        match headers::read(bytes)? {
            Header::V1(roots) => {
                self.state = State::Sections;
                Ok(Some(self.take_roots(roots)))
            }
            Header::V2 if self.state == State::Start => {
                self.state = State::V2Header;
                Ok(None)
            }
            Header::V2 => Err(Error::Car("version 2 inside version 2".into())),
        }
    }

    fn take_roots(&mut self, links: Vec<LinkCid>) -> Vec<Cid> {
        for link in links {
            let Ok(cid) = link.cid() else {
                self.left_out.add(link);
                continue;
            };
            match link.inline() {
                Some(nothing) if nothing.bytes.is_empty() => continue,
                Some(block) => self.inline.push(block),
                None => drop(self.missing.insert(cid)),
            }
            self.roots.push(cid);
        }
        self.roots.clone()
    }

    /// Reads a section. `None` for a block that is not needed, because it is also in its own CID,
    /// and for one that is left out.
    fn block(&mut self, part: Bytes) -> Result<Option<Block>, Error> {
        let (link, rest) = LinkCid::read(&part).map_err(|error| match error {
            Error::Cid(reason) => Error::Car(format!("a section without a CID: {reason}")),
            other => other,
        })?;
        if link.is_inline() {
            return Ok(None);
        }
        let Ok(cid) = link.cid() else {
            self.left_out.add(link);
            return Ok(None);
        };
        let bytes = part.slice_ref(rest);
        if !self.unchecked {
            cid.check(&bytes)?;
        }
        self.missing.remove(&cid);
        Ok(Some(Block { cid, bytes }))
    }
}
