//! Stores the final blocks that the engine keeps for validators that were away, in addition to the
//! ledger.
//!
//! The archive of the engine's library deletes sections of a fixed number of blocks. A section here
//! ends after a number of blocks or a number of bytes, whichever comes first. So the disk holds
//! little more than the limit, whatever the size of the blocks, and few files are open.

mod old_archive;

pub(crate) use old_archive::{ImportLimits, import_old_archive};

use crate::encoded_block::EncodedBlock;
use bytes::BufMut;
use commonware_codec::{Buf, FixedSize, Read, ReadExt, Write};
use commonware_consensus::{Heightable, marshal::store::Blocks, types::Height};
use commonware_cryptography::sha256::Digest;
use commonware_runtime::{Handle, ReadOptions, buffer::paged::CacheRef};
use commonware_storage::{
    Context,
    archive::Identifier,
    journal::{
        Error,
        segmented::oversized::{self, Oversized},
    },
    rmap::RMap,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroUsize,
    sync::Arc,
};

/// When a section ends. The values may change between two starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SectionSize {
    blocks: u64,
    /// The last block of a section may exceed this.
    bytes: u64,
}

impl SectionSize {
    /// Each section has two open files. These sizes give at most about 270 sections, however many
    /// blocks are kept.
    pub(crate) fn of(retain_blocks: u64, retain_bytes: u64) -> Self {
        let bytes = (retain_bytes / 64).clamp(1 << 20, 16 << 20);
        Self { blocks: (retain_blocks / 16).max(16), bytes: bytes.max(retain_bytes / 256) }
    }
}

/// The settings of a store.
pub(crate) struct Config {
    pub(crate) section: SectionSize,
    /// Prefix of the partition names.
    pub(crate) prefix: String,
    pub(crate) cache: CacheRef,
    pub(crate) write_buffer: NonZeroUsize,
    pub(crate) replay_buffer: NonZeroUsize,
}

/// Final blocks by height and by digest.
pub(crate) struct BlockStore<E: Context> {
    log: Oversized<E, Record, Arc<EncodedBlock>>,
    section: SectionSize,
    index: Index,
    /// Sections with writes that no completed sync is known to cover.
    unsynced: BTreeSet<u64>,
}

/// The positions of all blocks.
#[derive(Default)]
struct Index {
    records: BTreeMap<u64, Record>,
    heights: BTreeMap<Digest, u64>,
    present: RMap,
    sections: BTreeMap<u64, Section>,
    /// The section that new blocks go to.
    current: u64,
}

/// Blocks that are deleted together.
#[derive(Default)]
struct Section {
    heights: Vec<u64>,
    highest: u64,
    size_bytes: u64,
}

impl Section {
    fn is_full(&self, size: SectionSize) -> bool {
        self.heights.len() as u64 >= size.blocks || self.size_bytes >= size.bytes
    }
}

/// The journal entry of a block.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Record {
    height: u64,
    digest: Digest,
    section: u64,
    offset: u64,
    size_bytes: u32,
}

impl Write for Record {
    fn write(&self, buffer: &mut impl BufMut) {
        self.height.write(buffer);
        self.digest.write(buffer);
        self.section.write(buffer);
        self.offset.write(buffer);
        self.size_bytes.write(buffer);
    }
}

impl Read for Record {
    type Cfg = ();

    fn read_cfg(buffer: &mut impl Buf, (): &()) -> Result<Self, commonware_codec::Error> {
        Ok(Self {
            height: u64::read(buffer)?,
            digest: Digest::read(buffer)?,
            section: u64::read(buffer)?,
            offset: u64::read(buffer)?,
            size_bytes: u32::read(buffer)?,
        })
    }
}

impl FixedSize for Record {
    const SIZE: usize = 3 * u64::SIZE + Digest::SIZE + u32::SIZE;
}

impl oversized::Record for Record {
    fn value_location(&self) -> (u64, u32) {
        (self.offset, self.size_bytes)
    }

    fn with_location(self, offset: u64, size_bytes: u32) -> Self {
        Self { offset, size_bytes, ..self }
    }
}

impl Index {
    fn insert(&mut self, record: Record) {
        let section = self.sections.entry(record.section).or_default();
        section.heights.push(record.height);
        section.highest = section.highest.max(record.height);
        section.size_bytes += u64::from(record.size_bytes);
        self.current = self.current.max(record.section);
        self.present.insert(record.height);
        self.heights.insert(record.digest, record.height);
        self.records.insert(record.height, record);
    }

    /// Removes the oldest sections that have no block from `min` on. Returns the first remaining
    /// section. The current section always stays.
    fn prune(&mut self, min: u64) -> u64 {
        while let Some(oldest) = self.sections.first_entry() {
            if oldest.get().highest >= min || *oldest.key() == self.current {
                return *oldest.key();
            }
            for height in oldest.remove().heights {
                let record = self.records.remove(&height).expect("every block is in a section");
                self.heights.remove(&record.digest);
                self.present.remove(height, height);
            }
        }
        self.current
    }
}

impl<E: Context> BlockStore<E> {
    /// Opens the store, or creates it.
    ///
    /// # Errors
    /// If its files cannot be read or are damaged.
    pub(crate) async fn open(context: E, config: Config) -> Result<Self, Error> {
        let prefix = config.prefix;
        let journal = oversized::Config {
            index_partition: format!("{prefix}final-keys"),
            value_partition: format!("{prefix}final-values"),
            index_page_cache: config.cache,
            index_write_buffer: config.write_buffer,
            value_write_buffer: config.write_buffer,
            replay_buffer: config.replay_buffer,
            compression: None,
            codec_config: (),
        };
        let metadata = format!("{prefix}final-metadata");
        let options = ReadOptions::default();
        let mut replay = Oversized::init_with_metadata(context, journal, metadata, options).await?;
        let mut index = Index::default();
        while let Some(entry) = replay.next().await {
            let (_, _, record) = entry?;
            index.insert(record);
        }
        let log = replay.finish_tracked().await?;
        Ok(Self { log, section: config.section, index, unsynced: BTreeSet::new() })
    }

    /// Heights and sizes of all blocks, in the order of heights.
    pub(crate) fn sizes(&self) -> impl Iterator<Item = (u64, u64)> + '_ {
        self.index.records.values().map(|record| (record.height, record.size_bytes.into()))
    }

    /// Returns the section for the next block. A full section is synced before the next one begins,
    /// so that at most one has unsynced writes.
    async fn next_section(mut self) -> Result<(Self, u64), Error> {
        let current = self.index.current;
        if !self.index.sections.get(&current).is_some_and(|section| section.is_full(self.section)) {
            return Ok((self, current));
        }
        self = self.sync().await?;
        // A sync without sections records how far the earlier ones are complete, so that the next
        // start does not have to read their blocks.
        (self.log, _) = self.log.start_sync(Vec::new()).await?;
        self.index.current += 1;
        let next = self.index.current;
        Ok((self, next))
    }
}

impl<E: Context> Blocks for BlockStore<E> {
    type Block = Arc<EncodedBlock>;
    type Error = Error;

    async fn put(mut self, digest: Digest, block: &Arc<EncodedBlock>) -> Result<Self, Error> {
        let height = block.height().get();
        if self.index.records.contains_key(&height) {
            return Ok(self);
        }
        let section;
        (self, section) = self.next_section().await?;
        let record = Record { height, digest, section, offset: 0, size_bytes: 0 };
        let (offset, size_bytes);
        (self.log, _, offset, size_bytes) = self.log.append(section, record.clone(), block).await?;
        self.index.insert(Record { offset, size_bytes, ..record });
        self.unsynced.insert(section);
        Ok(self)
    }

    async fn sync(mut self) -> Result<Self, Error> {
        self.log = self.log.sync(&self.unsynced).await?;
        self.unsynced.clear();
        Ok(self)
    }

    async fn start_sync(mut self) -> Result<(Self, Handle<()>), Error> {
        let handle;
        // The sections stay in the set, because the next sync must also cover the writes of this
        // one.
        (self.log, handle) = self.log.start_sync(&self.unsynced).await?;
        Ok((self, handle))
    }

    async fn get(&self, id: Identifier<'_, Digest>) -> Result<Option<Arc<EncodedBlock>>, Error> {
        let height = match id {
            Identifier::Index(height) => Some(height),
            Identifier::Key(digest) => self.index.heights.get(digest).copied(),
        };
        let Some(record) = height.and_then(|height| self.index.records.get(&height)) else {
            return Ok(None);
        };
        self.log.get_value(record.section, record.offset, record.size_bytes).await.map(Some)
    }

    async fn prune(mut self, min: Height) -> Result<Self, Error> {
        let first = self.index.prune(min.get());
        if self.log.oldest_section().is_some_and(|oldest| oldest < first) {
            self.unsynced = self.unsynced.split_off(&first);
            (self.log, _) = self.log.prune(first).await?;
        }
        Ok(self)
    }

    fn missing_items(&self, start: Height, max: usize) -> Vec<Height> {
        let missing = self.index.present.missing_items(start.get(), max);
        missing.into_iter().map(Height::new).collect()
    }

    fn next_gap(&self, value: Height) -> (Option<Height>, Option<Height>) {
        let (end, next) = self.index.present.next_gap(value.get());
        (end.map(Height::new), next.map(Height::new))
    }

    fn last_index(&self) -> Option<Height> {
        self.index.present.last_index().map(Height::new)
    }
}

#[cfg(test)]
mod tests;
