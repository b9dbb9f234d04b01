//! Creates the parity and the manifest of an object that is in the store.

use super::{
    Error,
    code::Code,
    dag_reader::DagReader,
    shard_manager::{Inner, ShardManager},
    shard_registry::{self, Record},
};
use crate::exchange::DagLimits;
use concurrency::try_blocking;
use futures::{TryStreamExt, stream};
use identity::{Signed, canonical};
use objects::{Block, Checked, Cid, Codec, Hash};
use protocol::{
    Durability, Groups, Manifest,
    durability::{CODE, Group, Shard, UNIT_BYTES},
};
use std::sync::Arc;

/// The result of [`ShardManager::protect`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Protected {
    /// The CID of the signed manifest.
    pub manifest: Cid,
    /// Distinct blocks of the object.
    pub blocks: u64,
    pub bytes: u64,
    /// Bytes that all shards take on all holders together.
    pub kept_bytes: u64,
}

/// Builds a manifest: the finished pages, and the groups of the next one.
struct ManifestBuilder<'a> {
    inner: &'a Inner,
    root: Cid,
    durability: Durability,
    pages: Vec<Cid>,
    first: u64,
    groups: Vec<Group>,
    kept_bytes: u64,
}

impl ShardManager {
    /// Creates the parity, the pages and the signed manifest of an object whose blocks are all in
    /// this store. They stay pinned until the object is distributed. `limits` bound the size of the
    /// object. Takes the memory of a few groups. If this node protected the object in the same way
    /// before, it keeps that manifest.
    ///
    /// # Errors
    /// [`Error::Missing`] if a block is not in the store, [`Error::TooLarge`], [`Error::Content`],
    /// [`Error::Store`].
    pub async fn protect(
        &self,
        root: Cid,
        durability: Durability,
        limits: DagLimits,
    ) -> Result<Protected, Error> {
        let inner = &*self.inner;
        if let Some(known) = inner.protected(root, durability).await? {
            return Ok(known);
        }
        let mut builder = ManifestBuilder {
            inner,
            root,
            durability,
            pages: Vec::new(),
            first: 0,
            groups: Vec::new(),
            kept_bytes: 0,
        };
        let reader = DagReader::new(inner.parts.blobs.clone(), root, limits);
        let own = self.inner.clone();
        let batches = stream::try_unfold((own, reader), move |(own, mut reader)| async move {
            let batch = own.next_batch(&mut reader, durability.data()).await?;
            let seen = (reader.blocks(), reader.bytes());
            Ok::<_, Error>((!batch.is_empty()).then_some(((batch, seen), (own, reader))))
        });
        // Storing the parity is part of this future, so that the next batch is encoded in the
        // meantime.
        let own = self.inner.clone();
        let coded = batches.map_ok(move |(batch, seen)| {
            let own = own.clone();
            async move { Ok((own.make_groups(batch, durability.parity()).await?, seen)) }
        });
        let mut coded =
            std::pin::pin!(coded.try_buffered(inner.parts.config.batches_at_once.max(1)));
        let (mut blocks, mut bytes) = (0, 0);
        while let Some((groups, seen)) = coded.try_next().await? {
            (blocks, bytes) = seen;
            for group in groups {
                builder.add_group(group).await?;
            }
        }
        builder.finish(blocks, bytes).await
    }
}

impl ManifestBuilder<'_> {
    async fn add_group(&mut self, group: Group) -> Result<(), Error> {
        self.kept_bytes += group.shards().map(|shard| u64::from(shard.bytes)).sum::<u64>();
        self.groups.push(group);
        if self.groups.len() == Groups::per_page(self.durability.total()) {
            self.finish_page().await?;
        }
        Ok(())
    }

    async fn finish_page(&mut self) -> Result<(), Error> {
        let groups = std::mem::take(&mut self.groups);
        let next = self.first + groups.len() as u64;
        let parity = groups.iter().flat_map(|group| &group.parity).map(|shard| shard.cid);
        let mut kept: Vec<Cid> = parity.collect();
        let page = Groups::new(self.first, groups);
        let block = Block::of(Codec::DagCbor, canonical::encode(&page));
        kept.push(block.cid);
        kept.sort_unstable();
        kept.dedup();
        let label = shard_registry::parity_label(
            &self.root,
            &self.durability.to_string(),
            self.pages.len(),
        );
        self.inner.parts.blobs.put(vec![(block.cid, block.bytes)]).await?;
        self.inner.parts.keep.keep(label, kept).await?;
        self.pages.push(block.cid);
        self.first = next;
        Ok(())
    }

    async fn finish(mut self, blocks: u64, bytes: u64) -> Result<Protected, Error> {
        if !self.groups.is_empty() {
            self.finish_page().await?;
        }
        let parts = &self.inner.parts;
        let manifest = Manifest {
            network: parts.network,
            root: self.root,
            durability: self.durability,
            code: CODE.into(),
            unit_bytes: UNIT_BYTES,
            blocks,
            bytes,
            groups: self.first,
            pages: self.pages,
            created: parts.clock.now(),
        };
        let signed = Signed::new(manifest, parts.network, &parts.key);
        let block = Block::of(Codec::DagCbor, canonical::encode(&signed));
        // A larger manifest could not be decoded again.
        Manifest::decode(&block.bytes, parts.network)?;
        parts.blobs.put(vec![(block.cid, block.bytes)]).await?;
        let record = Record { manifest: Arc::new(signed), placement: None, held_bytes: 0 };
        self.inner.write(block.cid, record).await?;
        let kept_bytes = self.kept_bytes;
        Ok(Protected { manifest: block.cid, blocks, bytes, kept_bytes })
    }
}

impl Inner {
    /// The manifest that this node made of the object before, if any.
    async fn protected(
        &self,
        root: Cid,
        durability: Durability,
    ) -> Result<Option<Protected>, Error> {
        let same = |(_, record): &(Cid, Record)| {
            let manifest = &record.manifest.payload;
            record.manifest.by == self.me()
                && manifest.root == root
                && manifest.durability == durability
        };
        let Some((manifest, record)) = self.registry.all().into_iter().find(same) else {
            return Ok(None);
        };
        let Manifest { blocks, bytes, .. } = record.manifest.payload;
        let slots = super::pages::slot_bytes(&*self.parts.blobs, &record.manifest.payload).await?;
        let kept_bytes = slots.iter().sum();
        Ok(Some(Protected { manifest, blocks, bytes, kept_bytes }))
    }

    /// The blocks of the next groups: as many as fill a batch, at least one group.
    async fn next_batch(
        &self,
        reader: &mut DagReader,
        data: usize,
    ) -> Result<Vec<Vec<Block>>, Error> {
        let (mut batch, before) = (Vec::new(), reader.bytes());
        loop {
            let blocks = reader.next(data).await?;
            let is_last = blocks.len() < data;
            if !blocks.is_empty() {
                batch.push(blocks);
            }
            if is_last || reader.bytes() - before >= self.parts.config.batch_bytes {
                return Ok(batch);
            }
        }
    }

    /// Encodes groups of blocks, and stores the parity.
    async fn make_groups(
        &self,
        batch: Vec<Vec<Block>>,
        parity: usize,
    ) -> Result<Vec<Group>, Error> {
        let mut codes = Vec::with_capacity(batch.len());
        for blocks in &batch {
            codes.push(self.code(blocks.len(), blocks.len() + parity)?);
        }
        let made = try_blocking(move || {
            let groups = codes.iter().zip(&batch).map(|(code, blocks)| group_of(code, blocks));
            let (groups, parity): (Vec<Group>, Vec<Vec<Checked>>) = groups.unzip();
            (groups, parity.concat())
        });
        let (groups, parity) = made.await?;
        if !parity.is_empty() {
            self.parts.blobs.put_checked(parity).await?;
        }
        Ok(groups)
    }
}

fn group_of(code: &Code, blocks: &[Block]) -> (Group, Vec<Checked>) {
    let data: Vec<Shard> = blocks.iter().map(Shard::of).collect();
    if let [one] = &data[..] {
        let parity = vec![*one; code.total() - 1];
        return (Group { data, parity }, Vec::new());
    }
    let slices: Vec<&[u8]> = blocks.iter().map(|block| &block.bytes[..]).collect();
    let named = |bytes: Vec<u8>| Checked::with(Hash::Sha2_256, Codec::Raw, bytes.into());
    let made: Vec<Checked> = code.encode(&slices).into_iter().map(named).collect();
    let parity = made.iter().map(|checked| Shard::of(checked.block())).collect();
    (Group { data, parity }, made)
}
