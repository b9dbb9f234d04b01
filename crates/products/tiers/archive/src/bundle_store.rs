//! Writes encrypted bundles and records to an archive, and reads blocks from them.

use crate::{
    Entry, TierKey,
    format::{HEADER_BYTES, ObjectCodec},
    offload,
};
use bytes::Bytes;
use data_encoding::HEXLOWER;
use futures::{StreamExt, TryStreamExt, stream};
use objects::{Block, Checked, Cid, Codec};
use protocol::port::{Archive, ArchiveError};
use std::{fmt, ops::Range, sync::Arc};

/// The number of blocks at which a bundle is full.
pub const BUNDLE_BLOCKS: usize = 1 << 16;

const BUNDLE_PREFIX: &str = "bundle-";
const RECORD_PREFIX: &str = "record-";
/// An empty record that ties a location to its key. It also tells a tier from an empty mount point.
pub(crate) const MARKER: &str = "polity-tier";
/// The first read of an index, which is enough for 1,400 blocks.
const INDEX_GUESS_BYTES: u64 = 64 << 10;
/// Reading this many unwanted bytes is quicker than another request.
const MAX_GAP_BYTES: u64 = 256 << 10;
/// AWS recommends ranges of 8 to 16 MB.
const MAX_RANGE_BYTES: usize = 8 << 20;
const PARALLEL_READS: usize = 4;

/// The name of a bundle, which reveals nothing about its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BundleId(pub [u8; 16]);

impl BundleId {
    pub fn random() -> Self {
        Self(crate::random())
    }

    fn object_name(self) -> String {
        format!("{BUNDLE_PREFIX}{self}")
    }
}

impl fmt::Display for BundleId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&HEXLOWER.encode(&self.0))
    }
}

/// A bundle that is in its tier.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bundle {
    pub id: BundleId,
    pub size_bytes: u64,
    pub entries: Vec<Entry>,
    /// The Filecoin piece CID, if the bundle was just written through a program.
    pub piece: Option<String>,
}

/// An archive with its key. Cheap to clone.
#[derive(Clone)]
pub struct BundleStore {
    archive: Arc<dyn Archive>,
    key: TierKey,
}

/// One request, and its entries with their positions in the answer.
struct Span {
    range: Range<u64>,
    entries: Vec<(usize, Entry)>,
}

impl BundleStore {
    pub fn new(archive: Arc<dyn Archive>, key: &TierKey) -> Self {
        Self { archive, key: key.clone() }
    }

    /// Ties the location to the key, and returns whether it was in use before. A location in use
    /// is only read, so read-only credentials can restore from it.
    ///
    /// # Errors
    /// [`ArchiveError::WrongKey`] if it belongs to another key.
    pub async fn claim(&self) -> Result<bool, ArchiveError> {
        let codec = self.codec(MARKER.into());
        match self.archive.get(MARKER).await {
            Ok(marker) if codec.is_foreign(&marker) => return Err(ArchiveError::WrongKey),
            Ok(marker) if codec.decode_head(&marker).is_ok() => return Ok(true),
            Ok(_) | Err(ArchiveError::Missing(_) | ArchiveError::Damaged(_)) => {}
            Err(error) => return Err(error),
        }
        let bundles = self.bundle_ids().await?;
        if let Some(name) = bundles.first().map(|id| id.object_name())
            && codec.is_foreign(&self.archive.read(&name, 0..HEADER_BYTES as u64).await?)
        {
            return Err(ArchiveError::WrongKey);
        }
        self.put_verified(MARKER, codec.encode_record(&[])?).await?;
        Ok(!bundles.is_empty())
    }

    /// Undoes the claim of a location that was not in use before.
    pub async fn release(&self) -> Result<(), ArchiveError> {
        self.archive.delete(MARKER).await
    }

    /// The CID that the marker would have in a store.
    pub async fn marker_cid(&self) -> Result<Cid, ArchiveError> {
        Ok(Cid::of(Codec::Raw, &self.confirm_loss(self.archive.get(MARKER).await).await?))
    }

    /// Writes and deletes a random object. Returns the CID that it would have left in a store.
    pub async fn probe(&self) -> Result<Cid, ArchiveError> {
        let name = record_name("probe");
        let bytes = Bytes::from(BundleId::random().to_string());
        self.archive.put(&name, bytes.clone()).await?;
        self.archive.delete(&name).await?;
        Ok(Cid::of(Codec::Raw, &bytes))
    }

    /// Stores the blocks, which must match their CIDs, and reads every byte back.
    pub async fn write(&self, id: BundleId, blocks: Vec<Block>) -> Result<Bundle, ArchiveError> {
        self.require_marker().await?;
        let codec = self.codec(id.object_name());
        let (bytes, entries) = offload(move || codec.encode_bundle(blocks)).await?;
        let size_bytes = bytes.len() as u64;
        let piece = self.put_verified(&id.object_name(), bytes).await?;
        Ok(Bundle { id, size_bytes, entries, piece })
    }

    /// The blocks in the order of `entries`. Damage to one does not affect the others.
    pub async fn read(
        &self,
        id: BundleId,
        entries: Vec<Entry>,
    ) -> Result<Vec<Result<Checked, ArchiveError>>, ArchiveError> {
        let reads = stream::iter(coalesce(entries)).map(|Span { range, entries }| async move {
            let (codec, offset) = (self.codec(id.object_name()), range.start);
            let bytes = self.confirm_loss(self.archive.read(&codec.name, range).await).await?;
            let decode = move |(at, entry)| (at, codec.decode_block(&entry, &bytes, offset));
            offload(move || Ok(entries.into_iter().map(decode).collect::<Vec<_>>())).await
        });
        let mut blocks = reads.buffer_unordered(PARALLEL_READS).try_concat().await?;
        blocks.sort_unstable_by_key(|(at, _)| *at);
        Ok(blocks.into_iter().map(|(_, block)| block).collect())
    }

    /// Reads the index that the bundle carries.
    pub async fn index(&self, id: BundleId) -> Result<Bundle, ArchiveError> {
        let codec = self.codec(id.object_name());
        let start = self.archive.read(&codec.name, 0..INDEX_GUESS_BYTES).await;
        let mut start = self.confirm_loss(start).await?;
        let end = codec.head_end(&start)?;
        if end > start.len() {
            start = self.archive.read(&codec.name, 0..end as u64).await?;
        }
        let (entries, size_bytes) = offload(move || codec.decode_index(&start)).await?;
        Ok(Bundle { id, size_bytes, entries, piece: None })
    }

    /// Downloads the bundle, and checks each block against its CID.
    pub async fn verify(&self, id: BundleId) -> Result<(), ArchiveError> {
        let codec = self.codec(id.object_name());
        let bytes = self.confirm_loss(self.archive.get(&codec.name).await).await?;
        offload(move || {
            let (entries, _) = codec.decode_index(&bytes)?;
            entries.iter().try_for_each(|entry| codec.decode_block(entry, &bytes, 0).map(drop))
        })
        .await
    }

    /// All bundles, in order.
    pub async fn list(&self) -> Result<Vec<BundleId>, ArchiveError> {
        self.require_marker().await?;
        self.bundle_ids().await
    }

    pub async fn delete(&self, id: BundleId) -> Result<(), ArchiveError> {
        self.require_marker().await?;
        self.archive.delete(&id.object_name()).await
    }

    /// Stores or replaces a record, and reads it back. Its name is not encrypted.
    pub async fn put_record(&self, name: &str, content: Vec<u8>) -> Result<(), ArchiveError> {
        self.require_marker().await?;
        let codec = self.codec(record_name(name));
        let bytes = offload(move || codec.encode_record(&content)).await?;
        self.put_verified(&record_name(name), bytes).await.map(drop)
    }

    pub async fn get_record(&self, name: &str) -> Result<Option<Bytes>, ArchiveError> {
        let codec = self.codec(record_name(name));
        match self.confirm_loss(self.archive.get(&codec.name).await).await {
            Err(ArchiveError::Missing(_)) => Ok(None),
            bytes => offload(move || codec.decode_head(&bytes?).map(Some)).await,
        }
    }

    /// The names of the records that begin with `prefix`, in order.
    pub async fn list_records(&self, prefix: &str) -> Result<Vec<String>, ArchiveError> {
        self.require_marker().await?;
        let names = self.archive.list(&record_name(prefix)).await?;
        Ok(names.iter().map(|name| name[RECORD_PREFIX.len()..].into()).collect())
    }

    pub async fn delete_record(&self, name: &str) -> Result<(), ArchiveError> {
        self.archive.delete(&record_name(name)).await
    }

    fn codec(&self, name: String) -> ObjectCodec {
        ObjectCodec::new(&self.key, name)
    }

    /// As [`Self::list`], also for a location that is not claimed.
    pub async fn bundle_ids(&self) -> Result<Vec<BundleId>, ArchiveError> {
        let names = self.archive.list(BUNDLE_PREFIX).await?;
        let ids = names.iter().filter_map(|name| {
            HEXLOWER.decode(name.strip_prefix(BUNDLE_PREFIX)?.as_bytes()).ok()?.try_into().ok()
        });
        Ok(ids.map(BundleId).collect())
    }

    async fn put_verified(&self, name: &str, bytes: Bytes) -> Result<Option<String>, ArchiveError> {
        let piece = self.archive.put(name, bytes.clone()).await?;
        let bytes = &bytes;
        let reads =
            stream::iter((0..bytes.len()).step_by(MAX_RANGE_BYTES)).map(|start| async move {
                let end = bytes.len().min(start + MAX_RANGE_BYTES);
                match self.archive.read(name, start as u64..end as u64).await {
                    Ok(copy) if copy == bytes[start..end] => Ok(()),
                    Ok(_) | Err(ArchiveError::Missing(_)) => Err(not_kept(name)),
                    Err(error) => Err(error),
                }
            });
        reads.buffer_unordered(PARALLEL_READS).try_collect::<()>().await?;
        Ok(piece)
    }

    /// An object counts as lost only if the tier itself is there.
    async fn confirm_loss(&self, read: Result<Bytes, ArchiveError>) -> Result<Bytes, ArchiveError> {
        if let Err(ArchiveError::Missing(_)) = read {
            self.require_marker().await?;
        }
        read
    }

    pub async fn is_claimed(&self) -> Result<bool, ArchiveError> {
        Ok(!self.archive.list(MARKER).await?.is_empty())
    }

    async fn require_marker(&self) -> Result<(), ArchiveError> {
        if !self.is_claimed().await? {
            return Err(ArchiveError::Unavailable(format!(
                "The tier lacks its marker {MARKER:?}, so it is not mounted or was emptied. Mount \
                 it. Only if its content is gone for good, remove the tier with --force."
            )));
        }
        Ok(())
    }
}

pub(crate) fn not_kept(name: &str) -> ArchiveError {
    ArchiveError::Unavailable(format!(
        "The tier accepted {name}, but does not return the same bytes, so the node keeps its own \
         copy. Check the tier's storage."
    ))
}

fn record_name(name: &str) -> String {
    format!("{RECORD_PREFIX}{name}")
}

fn coalesce(entries: Vec<Entry>) -> Vec<Span> {
    let mut entries: Vec<_> = entries.into_iter().enumerate().collect();
    entries.sort_unstable_by_key(|(_, entry)| entry.offset);
    let mut spans: Vec<Span> = Vec::new();
    for (at, entry) in entries {
        let range = entry.range();
        match spans.last_mut() {
            Some(span)
                if range.start <= span.range.end + MAX_GAP_BYTES
                    && range.end - span.range.start <= MAX_RANGE_BYTES as u64 =>
            {
                span.range.end = span.range.end.max(range.end);
                span.entries.push((at, entry));
            }
            _ => spans.push(Span { range, entries: vec![(at, entry)] }),
        }
    }
    spans
}
