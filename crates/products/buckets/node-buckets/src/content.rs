//! Stores, joins and reads the content of objects.

use crate::Buckets;
use api::{ApiError, buckets::BucketError};
use bytes::Bytes;
use futures::future::try_join_all;
use node_core::{
    errors::{blob_error, incomplete, internal, missing, store_error},
    fetch::ObjectFetcher,
    home::other_voters,
};
use objects::{
    Block, CHUNK_BYTES, Checked, Cid, Codec, FileBuilder, FileLink, FileNode, FileRoot, Node,
};
use protocol::port::{BlobError, Blobs};
use std::{mem, ops::Range};
use storage::exchange::FetchError;

/// Larger content is hashed on a thread for blocking work.
const INLINE_HASH_BYTES: usize = 256 << 10;
/// Inner blocks of the files of one request. S3's largest object, of 5 TiB, has about 5,000.
const MAX_FILE_NODES: usize = 16_384;
/// The chunks that are written together, of a joined file or after a recall.
const CHUNKS_PER_WRITE: usize = 8;
/// A failed copy to other machines recalls at most this many blocks.
const BLOCKS_PER_COPY: usize = 64;

pub(crate) async fn block(objects: &ObjectFetcher, cid: Cid) -> Result<Bytes, ApiError> {
    objects.block(cid).await.map_err(unreadable)
}

pub(crate) fn unreadable(error: FetchError) -> ApiError {
    incomplete("a block of the bucket is missing", error.into())
}

fn not_a_file(cid: Cid) -> ApiError {
    BucketError::InvalidArgument.because(format!("{cid} is not a file as 'polity put' stores it"))
}

impl Buckets {
    /// Stores a file on a majority of the cluster.
    pub(crate) async fn store_file(&self, data: Bytes) -> Result<FileRoot, ApiError> {
        let (root, blocks) = match data.len() {
            ..=INLINE_HASH_BYTES => Checked::file(&data),
            _ => {
                tokio::task::spawn_blocking(move || Checked::file(&data)).await.map_err(internal)?
            }
        };
        let cids: Vec<_> = blocks.iter().map(|it| it.block().cid).collect();
        self.home().store.put_checked(blocks).await.map_err(blob_error)?;
        self.copy_to_majority(&cids).await?;
        Ok(root)
    }

    pub(crate) async fn store_blocks(&self, blocks: Vec<Block>) -> Result<(), ApiError> {
        let blocks = blocks.into_iter().map(|block| (block.cid, block.bytes)).collect();
        self.home().store.put(blocks).await.map_err(blob_error)
    }

    /// Checks that stored files are whole, and copies them to a majority of the cluster.
    pub(crate) async fn keep_files(&self, roots: &[Cid]) -> Result<Vec<FileRoot>, ApiError> {
        let (mut files, mut nodes) = (Vec::new(), 0);
        for (&cid, size_bytes) in roots.iter().zip(self.keep_blocks(roots).await?) {
            let mut file = FileRoot { cid, size_bytes, dag_size_bytes: size_bytes };
            let mut pending = vec![(cid, None)];
            while let Some((next, stated_bytes)) = pending.pop() {
                if next.codec() == Codec::Raw {
                    continue;
                }
                let node = self.file_node(next).await?;
                let inner: Vec<_> =
                    node.links.iter().filter(|it| it.cid.codec() != Codec::Raw).collect();
                nodes += inner.len();
                let cids: Vec<_> = node.links.iter().map(|link| link.cid).collect();
                let sizes = self.keep_blocks(&cids).await?;
                let is_wrong = |(link, size): (&FileLink, &u64)| {
                    link.cid.codec() == Codec::Raw && link.size_bytes != *size
                };
                if nodes > MAX_FILE_NODES
                    || stated_bytes.is_some_and(|bytes: u64| bytes != node.size_bytes)
                    || node.links.iter().zip(&sizes).any(is_wrong)
                {
                    return Err(not_a_file(cid));
                }
                if next == cid {
                    file.size_bytes = node.size_bytes;
                }
                file.dag_size_bytes += sizes.iter().sum::<u64>();
                pending.extend(inner.iter().map(|link| (link.cid, Some(link.size_bytes))));
            }
            files.push(file);
        }
        Ok(files)
    }

    /// Renews the grace time of blocks, copies them to a majority, and returns their sizes.
    async fn keep_blocks(&self, cids: &[Cid]) -> Result<Vec<u64>, ApiError> {
        if cids.is_empty() {
            return Ok(Vec::new());
        }
        let store = &self.home().store;
        let lacks = |cid| missing(cid, "a block of the object");
        if store.touch(cids.to_vec()).await.map_err(store_error)?.contains(&false) {
            self.fetch_from_cluster(cids).await.map_err(|error| match error {
                FetchError::NotFound { cid, .. } => lacks(cid),
                other => unreadable(other),
            })?;
        }
        self.copy_to_majority(cids).await?;
        let sizes = store.sizes(cids.to_vec()).await.map_err(store_error)?;
        cids.iter().zip(sizes).map(|(cid, size)| size.ok_or_else(|| lacks(*cid))).collect()
    }

    /// A large upload can reach a tier before it ends, and the other machines wait only seconds for
    /// this one's tier. If they give up, this machine recalls the blocks and asks again.
    async fn copy_to_majority(&self, cids: &[Cid]) -> Result<(), ApiError> {
        let home = self.home();
        for cids in cids.chunks(BLOCKS_PER_COPY) {
            let Err(error) = home.copy_blocks_to_majority(cids).await else { continue };
            let blocks = home.store.states(cids.to_vec()).await.map_err(blob_error)?;
            if blocks.iter().all(|block| block.copies.is_empty()) {
                return Err(error);
            }
            for cids in cids.chunks(CHUNKS_PER_WRITE) {
                let recalls = cids.iter().map(|cid| home.store.get(*cid));
                try_join_all(recalls).await.map_err(blob_error)?;
                home.copy_blocks_to_majority(cids).await?;
            }
        }
        Ok(())
    }

    /// Fetches the blocks that the store lacks. Former voters may have the only other copies.
    pub(crate) async fn fetch_from_cluster(&self, cids: &[Cid]) -> Result<(), FetchError> {
        let (cluster, me) = (&self.home().cluster, self.context.me());
        let (mut members, _) = other_voters(cluster, me);
        let others = cluster.status().members.into_iter().filter(|it| !it.votes && it.node != me);
        members.extend(others.map(|member| member.node));
        self.context.objects.exchange.fetch_all(cids, &members).await
    }

    /// Reads an inner block of a file.
    pub(crate) async fn file_node(&self, cid: Cid) -> Result<FileNode, ApiError> {
        // These bounds keep the work for a file in proportion to its size.
        let is_usual = |node: &FileNode| {
            node.data.is_empty()
                && node.links.len() <= objects::NODE_LINKS
                && node.links.iter().rev().skip(1).all(|it| it.size_bytes >= CHUNK_BYTES as u64)
        };
        match Node::parse(cid, block(&self.context.objects, cid).await?) {
            Ok(Node::File(node)) if is_usual(&node) => Ok(node),
            _ => Err(not_a_file(cid)),
        }
    }

    /// The chunks of a file that overlap a range, each with its offset.
    async fn chunks(
        &self,
        file: FileLink,
        range: &Range<u64>,
    ) -> Result<Vec<(u64, FileLink)>, ApiError> {
        let (mut found, mut offset, mut pending) = (Vec::new(), 0, vec![file]);
        while let Some(link) = pending.pop().filter(|_| offset < range.end) {
            let end = offset + link.size_bytes;
            if end > range.start && link.cid.codec() != Codec::Raw {
                pending.extend(self.file_node(link.cid).await?.links.into_iter().rev());
                continue;
            }
            found.extend((end > range.start).then_some((offset, link)));
            offset = end;
        }
        Ok(found)
    }

    /// Reads a range that fits into memory.
    pub(crate) async fn read(&self, file: FileLink, range: Range<u64>) -> Result<Bytes, ApiError> {
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        let (chunks, range) = (self.chunks(file, &range).await?, &range);
        let cids: Vec<_> = chunks.iter().map(|(_, link)| link.cid).collect();
        // The store checked each block against its CID when it came, so its checksum is enough.
        let mut stored = match self.home().store.get_some_to_send(cids, usize::MAX).await {
            Err(BlobError::Corrupt(_) | BlobError::Tier(_)) => Vec::new(),
            stored => stored.map_err(blob_error)?,
        };
        stored.resize(chunks.len(), None);
        let mut reads = Vec::new();
        for ((offset, FileLink { cid, size_bytes }), stored) in chunks.into_iter().zip(stored) {
            reads.push(async move {
                let bytes = match stored {
                    Some(bytes) => bytes,
                    None => block(&self.context.objects, cid).await?,
                };
                if bytes.len() as u64 != size_bytes {
                    return Err(not_a_file(cid));
                }
                self.home().count_read(cid, size_bytes);
                let within = |at: u64| at.saturating_sub(offset).min(size_bytes) as usize;
                Ok(bytes.slice(within(range.start)..within(range.end)))
            });
        }
        let mut pieces = try_join_all(reads).await?;
        Ok(if pieces.len() == 1 { pieces.remove(0) } else { pieces.concat().into() })
    }

    /// Joins files into the one that `polity put` makes of their content. Chunks that are in the
    /// right place are not read.
    pub(crate) async fn join(&self, parts: Vec<FileLink>) -> Result<FileRoot, ApiError> {
        let (mut builder, mut blocks) = (FileBuilder::new(), Vec::new());
        for part in parts {
            for (_, FileLink { cid, size_bytes }) in self.chunks(part, &(0..u64::MAX)).await? {
                if size_bytes != CHUNK_BYTES as u64 || !builder.push_chunk(cid, &mut blocks) {
                    builder.push(&block(&self.context.objects, cid).await?, &mut blocks);
                }
                if blocks.len() >= CHUNKS_PER_WRITE {
                    self.store_blocks(mem::take(&mut blocks)).await?;
                }
            }
        }
        let root = builder.finish(&mut blocks);
        self.store_blocks(blocks).await?;
        self.keep_files(&[root.cid]).await?;
        Ok(root)
    }
}
