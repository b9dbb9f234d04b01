//! Lists the blocks below some roots with their states, without reading a leaf or a tier.

use super::{
    super::{Store, gc::links, reader, shared::StoreState},
    BlockState,
};
use objects::{Cid, Codec};
use protocol::{port::BlobError, transient::is_transient};
use std::collections::HashSet;

const PAGE_BLOCKS: usize = 1024;
/// Beyond this many blocks, a leaf may be listed more than once.
const MAX_SEEN: usize = 1 << 20;

/// Visits blocks in the order in which a reader needs them.
pub struct Walk {
    store: Store,
    cursor: Cursor,
}

#[derive(Default)]
struct Cursor {
    /// The next one last.
    pending: Vec<Cid>,
    /// The codec and half of the digest.
    seen: HashSet<(Codec, [u8; 16])>,
}

impl Store {
    pub fn walk(&self, mut roots: Vec<Cid>) -> Walk {
        roots.reverse();
        Walk { store: self.clone(), cursor: Cursor { pending: roots, ..Cursor::default() } }
    }
}

impl Walk {
    /// The next blocks, including missing ones; `None` at the end.
    ///
    /// # Errors
    /// If an index or the disk fails.
    pub async fn next_page(&mut self) -> Result<Option<Vec<BlockState>>, BlobError> {
        if self.cursor.pending.is_empty() {
            return Ok(None);
        }
        let mut cursor = std::mem::take(&mut self.cursor);
        let advance = move |shared: &StoreState| Ok((cursor.advance(shared)?, cursor));
        let (page, cursor) = self.store.on_reader(advance).await?;
        self.cursor = cursor;
        Ok(Some(page))
    }
}

impl Cursor {
    fn advance(&mut self, shared: &StoreState) -> Result<Vec<BlockState>, BlobError> {
        let mut page = Vec::new();
        while page.len() < PAGE_BLOCKS
            && let Some(cid) = self.pending.pop()
        {
            let is_leaf = cid.codec() == Codec::Raw;
            let id = (cid.codec(), *cid.digest().0.first_chunk().expect("a digest has 32 bytes"));
            if self.seen.contains(&id) {
                continue;
            }
            if !is_leaf || self.seen.len() < MAX_SEEN {
                self.seen.insert(id);
            }
            page.push(cid);
            if is_leaf {
                continue;
            }
            let bytes = match reader::get(shared, cid) {
                Ok(Some(bytes)) => bytes,
                Ok(None) | Err(BlobError::Corrupt(_)) => continue,
                Err(error) => return Err(error),
            };
            self.pending.extend(links(&cid, &bytes).0.into_iter().rev());
            if is_transient(&bytes) {
                // The root of a snapshot is also stored as a block without links.
                self.pending.push(Cid::from_digest(Codec::Raw, cid.digest()));
            }
        }
        shared.states(&page)
    }
}
