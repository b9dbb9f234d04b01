//! Packs new pieces into chunks, chunks into segments, and finally creates the root.

use super::{
    cutter::{Cutter, INDEX_PIECES},
    parent::Parent,
};
use crate::{
    codec::{ChunkCodec, Sealer},
    format::{
        FORMAT, FileContent, Header, Item, Root, SEGMENT_BYTES, SEGMENT_PIECES, Segment, Table,
    },
};
use api::StateCost;
use bytes::Bytes;
use client::{Failure, content::blocks::Take};
use concurrency::lock;
use identity::{Digest, Sha256, canonical};
use objects::{Block, Cid, Hash, NODE_BYTES};
use protocol::transient::{TRAILER_BYTES, trailer};
use serde::Serialize;
use std::{collections::HashSet, sync::Mutex};

/// Small pieces gather in a chunk until it has this many bytes or pieces.
pub(super) const BUNDLE_BYTES: usize = 1 << 20;
pub(super) const BUNDLE_PIECES: usize = 1_024;

/// Shared by all threads of a run.
pub(super) struct Packer<'a> {
    pub(super) codec: &'a ChunkCodec,
    series: Digest,
    parent: &'a Parent,
    take: &'a Take<'a>,
    new_pieces: Mutex<HashSet<Digest>>,
    /// Pieces of the parent that are stored again.
    moved_pieces: Mutex<HashSet<Digest>>,
    segments: Mutex<Segments>,
    /// Present if the blocks are transient.
    salt: Option<Digest>,
}

#[derive(Default)]
struct Segments {
    finished: Vec<Cid>,
    open: OpenSegment,
    /// Of all new pieces.
    plain_bytes: u64,
    /// Of all blocks of the finished segments.
    stored_bytes: u64,
}

#[derive(Default)]
struct OpenSegment {
    chunks: Vec<Cid>,
    table: Table,
    hasher: Sha256,
    size_bytes: u64,
    pieces: usize,
}

impl<'a> Packer<'a> {
    pub(super) fn new(
        codec: &'a ChunkCodec,
        series: Digest,
        parent: &'a Parent,
        take: &'a Take<'a>,
    ) -> Self {
        Self {
            codec,
            series,
            parent,
            take,
            new_pieces: Mutex::default(),
            moved_pieces: Mutex::default(),
            segments: Mutex::default(),
            salt: None,
        }
    }

    pub(super) fn transient(self, salt: Digest) -> Self {
        Self { salt: Some(salt), ..self }
    }

    /// The bytes of the pieces that were stored so far.
    pub(super) fn plain_bytes(&self) -> u64 {
        lock(&self.segments).plain_bytes
    }

    /// Makes a piece of the parent count as new when it is added.
    pub(super) fn stop_reusing(&self, id: Digest) {
        lock(&self.moved_pieces).insert(id);
    }

    /// As [`Self::add`], in as many chunks as the pieces need.
    pub(super) fn add_all(&self, mut pieces: &[Bytes]) -> Result<Vec<Digest>, Failure> {
        let mut sealer = self.codec.sealer()?;
        let mut ids = Vec::with_capacity(pieces.len());
        while !pieces.is_empty() {
            let sums = pieces
                .iter()
                .scan(0, |sum, piece| Some(std::mem::replace(sum, *sum + piece.len())));
            let count =
                sums.take(BUNDLE_PIECES).take_while(|before| *before < BUNDLE_BYTES).count();
            ids.extend(self.add(&mut sealer, &pieces[..count])?);
            pieces = &pieces[count..];
        }
        Ok(ids)
    }

    /// Stores those of some pieces that are new, as one chunk. Returns the ids of all.
    pub(super) fn add(
        &self,
        sealer: &mut Sealer<'_>,
        pieces: &[impl AsRef<[u8]>],
    ) -> Result<Vec<Digest>, Failure> {
        let ids: Vec<_> = pieces.iter().map(|piece| self.codec.id(piece.as_ref())).collect();
        let mut known = lock(&self.new_pieces);
        let is_reused = |id: &Digest| {
            self.parent.segment_of(id).is_some() && !lock(&self.moved_pieces).contains(id)
        };
        let is_new = |(id, _): &(&Digest, &[u8])| !is_reused(id) && known.insert(**id);
        let (new_ids, new): (Vec<&Digest>, Vec<&[u8]>) =
            ids.iter().zip(pieces.iter().map(AsRef::as_ref)).filter(is_new).unzip();
        drop(known);
        let sealed = match new[..] {
            [] => return Ok(ids),
            [only] => self.seal(sealer, only)?,
            _ => self.seal(sealer, &new.concat())?,
        };
        let row =
            new_ids.into_iter().zip(new).map(|(id, piece)| (*id, piece.len() as u32)).collect();
        let block = raw_block(sealed);
        self.list(sealer, &block, row)?;
        (self.take)(block).map(|()| ids)
    }

    fn seal(&self, sealer: &mut Sealer<'_>, plain: &[u8]) -> Result<Bytes, Failure> {
        match &self.salt {
            Some(salt) => sealer.seal_transient(plain, salt),
            None => sealer.seal(plain),
        }
    }

    /// Room for the trailer in a root or a segment, which [`Self::linking_block`] fills.
    fn blank_trailer(&self) -> Option<Bytes> {
        self.salt.map(|_| Bytes::from_static(&[0; TRAILER_BYTES]))
    }

    fn linking_block(&self, value: &impl Serialize) -> Block {
        let mut bytes = canonical::encode(value);
        if let Some(blank) = self.blank_trailer() {
            assert!(bytes.ends_with(&blank), "the trailer is the last field");
            let length = bytes.len();
            bytes[length - TRAILER_BYTES..].copy_from_slice(&trailer(length));
        }
        Block::of(objects::Codec::DagCbor, bytes)
    }

    fn list(
        &self,
        sealer: &mut Sealer<'_>,
        chunk: &Block,
        row: Vec<(Digest, u32)>,
    ) -> Result<(), Failure> {
        let mut segments = lock(&self.segments);
        let size_bytes = chunk.bytes.len() as u64;
        if segments.open.size_bytes + size_bytes > SEGMENT_BYTES
            || segments.open.pieces >= SEGMENT_PIECES
        {
            self.close(sealer, &mut segments)?;
        }
        segments.plain_bytes += row.iter().map(|(_, length)| u64::from(*length)).sum::<u64>();
        let open = &mut segments.open;
        open.hasher.update(&chunk.bytes);
        (open.size_bytes, open.pieces) = (open.size_bytes + size_bytes, open.pieces + row.len());
        open.chunks.push(chunk.cid);
        open.table.push(row);
        Ok(())
    }

    fn close(&self, sealer: &mut Sealer<'_>, segments: &mut Segments) -> Result<(), Failure> {
        let OpenSegment { chunks, table, hasher, size_bytes, .. } =
            std::mem::take(&mut segments.open);
        if chunks.is_empty() {
            return Ok(());
        }
        let table = raw_block(self.seal(sealer, &canonical::encode(&table))?);
        let segment = Segment {
            series: self.series,
            chunks,
            sha256: Digest(hasher.finish()),
            size_bytes,
            table: table.cid,
            transient_trailer: self.blank_trailer(),
        };
        let segment = self.linking_block(&segment);
        segments.stored_bytes += size_bytes + (table.bytes.len() + segment.bytes.len()) as u64;
        segments.finished.push(segment.cid);
        [table, segment].into_iter().try_for_each(self.take)
    }

    /// Stores the index and the root.
    pub(super) fn finish(
        self,
        items: &[Item],
        index: &[u8],
        key: Option<Bytes>,
    ) -> Result<(Cid, Root), Failure> {
        self.add_root(items, self.add_index(index)?, key, None)
    }

    pub(super) fn add_index(&self, index: &[u8]) -> Result<Vec<Digest>, Failure> {
        let mut sealer = self.codec.sealer()?;
        let mut cutter = Cutter::new(index, INDEX_PIECES, self.codec.cut_seed());
        let mut ids = Vec::new();
        let (mut bundle, mut bytes) = (Vec::new(), 0);
        while let Some(piece) = cutter.next_piece().map_err(Failure::internal)? {
            bytes += piece.len();
            bundle.push(piece);
            if bytes >= BUNDLE_BYTES {
                ids.extend(self.add(&mut sealer, &std::mem::take(&mut bundle))?);
                bytes = 0;
            }
        }
        ids.extend(self.add(&mut sealer, &bundle)?);
        Ok(ids)
    }

    /// `ids` are the pieces of the index. With `pause_ms` the root states what the snapshot has cost.
    pub(super) fn add_root(
        &self,
        items: &[Item],
        ids: Vec<Digest>,
        key: Option<Bytes>,
        pause_ms: Option<u64>,
    ) -> Result<(Cid, Root), Failure> {
        let mut sealer = self.codec.sealer()?;
        let mut segments = lock(&self.segments);
        self.close(&mut sealer, &mut segments)?;
        let used = || items.iter().filter_map(Item::file).flat_map(FileContent::pieces).chain(&ids);
        let new_pieces = lock(&self.new_pieces);
        if !used().all(|id| new_pieces.contains(id) || self.parent.segment_of(id).is_some()) {
            return Err(Failure::internal("a piece of a file was not stored"));
        }
        let old = used().filter(|id| !new_pieces.contains(*id));
        let reused: HashSet<_> = old.filter_map(|id| self.parent.segment_of(id)).collect();
        let reused = self.parent.segments.iter().filter(|cid| reused.contains(*cid));
        let cost =
            pause_ms.map(|pause_ms| StateCost { pause_ms, added_bytes: segments.stored_bytes });
        let segments = reused.chain(&segments.finished).copied().collect();
        let header = sealer.seal(&canonical::encode(&Header { index: ids }))?;
        let root = Root {
            format: FORMAT,
            series: self.series,
            segments,
            key,
            header,
            cost,
            transient_trailer: self.blank_trailer(),
        };
        let block = self.linking_block(&root);
        if block.bytes.len() > NODE_BYTES {
            return Err(Failure::usage("the snapshot is too large").next("split it into several"));
        }
        let cid = block.cid;
        (self.take)(Block { cid: Root::unlinked(cid), bytes: block.bytes.clone() })?;
        (self.take)(block).map(|()| (cid, root))
    }
}

/// Client and node both hash every chunk, and BLAKE3 does that in less than half the time.
fn raw_block(bytes: Bytes) -> Block {
    Block { cid: Cid::with(Hash::Blake3, objects::Codec::Raw, &bytes), bytes }
}
