//! What a new snapshot can take over from the last one.

use crate::{
    Snapshot,
    blocks::BlockReader,
    codec::ChunkCodec,
    format::{FileContent, Item, Root, names},
};
use client::Failure;
use identity::Digest;
use objects::Cid;
use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

#[derive(Default)]
pub(super) struct Parent {
    items: Vec<Item>,
    pub(super) segments: Vec<Cid>,
    /// Whether all its segments are passed on.
    pub(super) is_whole: bool,
    /// The segment of each piece that need not be stored again.
    pieces: HashMap<Digest, u32>,
}

impl Parent {
    /// Reads a snapshot. It passes on only the segments that this node has whole, and of which it uses
    /// at least half. So what later snapshots keep of deleted files stays below their own size.
    pub(super) fn read(
        blocks: BlockReader,
        cid: Cid,
        root: Root,
        codec: Arc<ChunkCodec>,
        checks_chunks: bool,
    ) -> Result<Self, Failure> {
        let mut snapshot = Snapshot::read(blocks, cid, root, codec)?;
        let Snapshot { blocks, segments, pieces, index, items, .. } = &snapshot;
        let used: HashSet<_> = items
            .iter()
            .filter_map(Item::file)
            .flat_map(FileContent::pieces)
            .chain(index)
            .collect();
        let mut surplus = vec![0_i64; segments.len()];
        for (id, location) in pieces {
            surplus[location.segment as usize] +=
                i64::from(location.length) * if used.contains(id) { 1 } else { -1 };
        }
        let mut is_reusable = Vec::with_capacity(segments.len());
        for ((_, segment), surplus) in segments.iter().zip(surplus) {
            let is_whole =
                if checks_chunks { BlockReader::can_read_all } else { BlockReader::has_all };
            is_reusable.push(surplus >= 0 && is_whole(blocks, &segment.chunks)?);
        }
        Ok(Self::new(&mut snapshot, &is_reusable))
    }

    /// Takes the items out of a state's snapshot, and passes on all segments that this node has whole.
    pub(super) fn of_state(snapshot: &mut Snapshot) -> Result<Self, Failure> {
        let is_whole = snapshot.segments.iter().map(|(_, it)| snapshot.blocks.has_all(&it.chunks));
        let is_whole = is_whole.collect::<Result<Vec<_>, _>>()?;
        Ok(Self::new(snapshot, &is_whole))
    }

    fn new(snapshot: &mut Snapshot, is_reusable: &[bool]) -> Self {
        let pieces = snapshot.pieces.iter().map(|(id, location)| (*id, location.segment));
        Self {
            pieces: pieces.filter(|(_, segment)| is_reusable[*segment as usize]).collect(),
            segments: snapshot.segments.iter().map(|(cid, _)| *cid).collect(),
            is_whole: snapshot.lost_segments.is_empty() && !is_reusable.contains(&false),
            items: std::mem::take(&mut snapshot.items),
        }
    }

    pub(super) fn item(&self, path: &[u8]) -> Option<&Item> {
        let at = self.items.binary_search_by(|old| names(&old.path).cmp(names(path))).ok()?;
        Some(&self.items[at])
    }

    pub(super) fn items(&self) -> &[Item] {
        &self.items
    }

    pub(super) fn segment_of(&self, piece: &Digest) -> Option<Cid> {
        self.pieces.get(piece).map(|segment| self.segments[*segment as usize])
    }

    /// The stored content of a file, if the file looks as it did then.
    pub(super) fn unchanged(&self, item: &Item) -> Option<&FileContent> {
        let before = self.item(&item.path)?;
        let old = before.file()?;
        let now = item.file()?;
        let is_same = old.stamp.is_some()
            && (old.stamp, old.size, before.meta.modified)
                == (now.stamp, now.size, item.meta.modified);
        (is_same && old.pieces().all(|id| self.pieces.contains_key(id))).then_some(old)
    }
}
