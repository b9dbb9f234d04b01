//! A stored snapshot that is open for reading: its items, and where each piece lies.

use crate::{
    Node, Unlock,
    blocks::{BlockReader, read_root},
    codec::ChunkCodec,
    format::{
        self, Header, INDEX_BYTES, Item, ItemKind, PLAIN_BYTES, Root, Segment, Table, malformed,
    },
};
use bytes::Bytes;
use client::{Exit, Failure};
use concurrency::try_blocking;
use identity::Digest;
use objects::Cid;
use std::{collections::HashMap, ffi::OsStr, os::unix::ffi::OsStrExt, path::PathBuf, sync::Arc};

/// Segments whose tables are in memory at the same time.
const SEGMENTS_AT_ONCE: usize = 16;
/// Pieces of a file or an index that are requested together.
const PIECES_AT_ONCE: usize = 16;

pub struct Snapshot {
    pub(crate) cid: Cid,
    pub(crate) blocks: BlockReader,
    pub(crate) codec: Arc<ChunkCodec>,
    /// The segments that could be read.
    pub(crate) segments: Vec<(Cid, Segment)>,
    /// For each of them, the bytes of all its pieces.
    pub(crate) piece_bytes: Vec<u64>,
    /// The other segments, each with the reason.
    pub(crate) lost_segments: Vec<(Cid, String)>,
    pub(crate) pieces: HashMap<Digest, Location>,
    pub(crate) index: Vec<Digest>,
    pub(crate) items: Vec<Item>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Location {
    /// Positions in [`Snapshot::segments`], and in that segment.
    pub(crate) segment: u32,
    pub(crate) chunk: u32,
    pub(crate) offset: u32,
    pub(crate) length: u32,
}

impl Snapshot {
    /// # Errors
    /// If the key does not fit, or the index is lost. Other losses show when files are read.
    pub async fn open(node: &Node, cid: Cid, unlock: &Unlock) -> Result<Self, Failure> {
        let root = read_root(&**node, cid).await?;
        let blocks = BlockReader::new(node);
        let unlock = unlock.clone();
        try_blocking(move || {
            let key = root.key.as_ref().map(|wrapped| unlock.unwrap_key(wrapped)).transpose()?;
            Self::read(blocks, cid, root, Arc::new(ChunkCodec::new(key.as_ref())))
        })
        .await
        .map_err(Failure::internal)?
    }

    pub(crate) fn read(
        blocks: BlockReader,
        cid: Cid,
        root: Root,
        codec: Arc<ChunkCodec>,
    ) -> Result<Self, Failure> {
        let Header { index } = format::decode(&codec.open(root.header)?)?;
        let (segments, piece_bytes, lost_segments, pieces, items) = Default::default();
        let mut snapshot =
            Self { cid, blocks, codec, segments, piece_bytes, lost_segments, pieces, index, items };
        root.segments.chunks(SEGMENTS_AT_ONCE).try_for_each(|some| snapshot.add_segments(some))?;
        let lengths =
            snapshot.index.iter().filter_map(|id| snapshot.pieces.get(id)).map(|it| it.length);
        if lengths.map(u64::from).sum::<u64>() > INDEX_BYTES {
            return Err(malformed("its index is too large"));
        }
        let mut index = Vec::new();
        snapshot.read_pieces(&snapshot.index, |piece| {
            index.extend_from_slice(piece);
            Ok(())
        })?;
        snapshot.items = format::decode_index(&index)?;
        Ok(snapshot)
    }

    /// The bytes that a restore writes, without holes.
    pub fn data_bytes(&self) -> u64 {
        let pieces = self.items.iter().filter_map(Item::file).flat_map(format::FileContent::pieces);
        pieces.filter_map(|id| self.pieces.get(id)).map(|it| u64::from(it.length)).sum()
    }

    /// The name of the file, if the snapshot is of a stream or of one file.
    pub fn lone_file(&self) -> Option<String> {
        let [item] = &self.items[..] else { return None };
        item.file().map(|_| crate::shown(&item.path))
    }

    /// The path of every item, with the size of files. That of a directory ends in a slash.
    pub fn paths(&self) -> impl Iterator<Item = (String, Option<u64>)> {
        self.items.iter().filter(|item| !item.path.is_empty()).map(|item| {
            let slash = if item.kind == ItemKind::Directory { "/" } else { "" };
            (crate::shown(&item.path) + slash, item.file().map(|content| content.size))
        })
    }

    /// The path of every item below the top, with its user and its group.
    pub fn owners(&self) -> Vec<(PathBuf, u32, u32)> {
        let items = self.items.iter().filter(|item| !item.path.is_empty());
        items.map(|it| (OsStr::from_bytes(&it.path).into(), it.meta.uid, it.meta.gid)).collect()
    }

    fn add_segments(&mut self, cids: &[Cid]) -> Result<(), Failure> {
        let mut segments = Vec::new();
        for (cid, bytes) in cids.iter().zip(self.blocks.get(cids)?) {
            match bytes {
                Ok(bytes) => segments.push((*cid, format::decode::<Segment>(&bytes)?)),
                Err(error) => self.lost_segments.push((*cid, error.message)),
            }
        }
        let tables: Vec<_> = segments.iter().map(|(_, segment)| segment.table).collect();
        for ((cid, segment), mut table) in segments.into_iter().zip(self.blocks.get(&tables)?) {
            if table.is_err() {
                self.blocks.prefetch(cid);
                table = self.blocks.get(&[segment.table])?.remove(0);
            }
            match table {
                Ok(table) => {
                    self.add_segment(cid, segment, format::decode(&self.codec.open(table)?)?)?
                }
                Err(error) => self.lost_segments.push((cid, error.message)),
            }
        }
        Ok(())
    }

    fn add_segment(&mut self, cid: Cid, segment: Segment, table: Table) -> Result<(), Failure> {
        let fits = |pieces: &Vec<(Digest, u32)>| {
            pieces.iter().map(|(_, length)| u64::from(*length)).sum::<u64>() <= PLAIN_BYTES as u64
        };
        if table.len() != segment.chunks.len() || !table.iter().all(fits) {
            return Err(malformed(format!("the table of segment {cid} does not fit its chunks")));
        }
        self.piece_bytes.push(table.iter().flatten().map(|(_, length)| u64::from(*length)).sum());
        for (chunk, pieces) in (0..).zip(table) {
            let segment = self.segments.len() as u32;
            let mut offset = 0;
            for (id, length) in pieces {
                self.pieces.insert(id, Location { segment, chunk, offset, length });
                offset += length;
            }
        }
        self.segments.push((cid, segment));
        Ok(())
    }

    pub(crate) fn locate(&self, id: &Digest) -> Result<Location, Failure> {
        self.pieces.get(id).copied().ok_or_else(|| match self.lost_segments.first() {
            Some((cid, reason)) => lost(format!("segment {cid}: {reason}")),
            None => malformed("it lacks one of its pieces"),
        })
    }

    pub(crate) fn chunk_of(&self, location: Location) -> Cid {
        self.segments[location.segment as usize].1.chunks[location.chunk as usize]
    }

    /// Makes the node fetch these segments, unless it has them.
    pub(crate) fn prefetch(&self, segments: impl IntoIterator<Item = u32>) -> Result<(), Failure> {
        for (cid, segment) in segments.into_iter().map(|at| &self.segments[at as usize]) {
            if !self.blocks.has_all(&segment.chunks)? {
                self.blocks.prefetch(*cid);
            }
        }
        Ok(())
    }

    /// A piece in its open chunk, checked against its id.
    pub(crate) fn piece_in<'c>(&self, chunk: &'c [u8], id: &Digest) -> Result<&'c [u8], Failure> {
        let Location { offset, length, .. } = self.locate(id)?;
        let piece = chunk.get(offset as usize..(offset + length) as usize);
        piece
            .filter(|piece| self.codec.id(piece) == *id)
            .ok_or_else(|| malformed("a piece is not what its id says"))
    }

    /// Reads pieces in their order.
    pub(crate) fn read_pieces(
        &self,
        ids: &[Digest],
        mut take: impl FnMut(&[u8]) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        for ids in ids.chunks(PIECES_AT_ONCE) {
            let locations = ids.iter().map(|id| self.locate(id)).collect::<Result<Vec<_>, _>>()?;
            let mut cids: Vec<_> = locations.iter().map(|it| self.chunk_of(*it)).collect();
            cids.sort();
            cids.dedup();
            if !self.blocks.has_all(&cids)? {
                self.prefetch(
                    locations
                        .iter()
                        .map(|it| it.segment)
                        .collect::<std::collections::BTreeSet<_>>(),
                )?;
            }
            let open = |sealed: crate::blocks::Fetched| self.codec.open(sealed.map_err(lost)?);
            let chunks =
                self.blocks.get(&cids)?.into_iter().map(open).collect::<Result<Vec<Bytes>, _>>()?;
            for (id, location) in ids.iter().zip(locations) {
                let at =
                    cids.binary_search(&self.chunk_of(location)).expect("its chunk was requested");
                take(self.piece_in(&chunks[at], id)?)?;
            }
        }
        Ok(())
    }
}

pub(crate) fn lost(reason: impl std::fmt::Display) -> Failure {
    Failure::new(
        Exit::Unverified,
        format!("a part of the snapshot is damaged or out of reach: {reason}"),
    )
    .next("try again when more nodes are connected: polity node list")
}

/// The segments of a snapshot, which need no key.
///
/// # Errors
/// If one is out of reach.
pub async fn segments(node: &Node, root: Cid) -> Result<Vec<(Cid, Segment)>, Failure> {
    let root = read_root(&**node, root).await?;
    let blocks = BlockReader::new(node);
    try_blocking(move || {
        let blocks = root.segments.iter().zip(blocks.get(&root.segments)?);
        blocks.map(|(cid, bytes)| Ok((*cid, format::decode(&bytes.map_err(lost)?)?))).collect()
    })
    .await
    .map_err(Failure::internal)?
}
