//! The index of cold blocks: their copies, the bundles, and when each block was last used.
//!
//! The packs cannot rebuild it, so it is a file of its own, and every change is durable.

use super::{
    super::index::{Backend, IndexError, Key, catch_panic, cids_after, key},
    BlockState, BundleKey, BundleRecord, ColdCopy, PAGE_ROWS,
};
use crate::Error;
use concurrency::{lock, read_lock, write_lock};
use disk::{Disk, DiskFile, OpenMode};
use objects::Cid;
use protocol::port::BlobError;
use redb::{
    Database, ReadableDatabase, ReadableTable, ReadableTableMetadata, Table, TableDefinition,
};
use std::{
    collections::HashMap,
    io,
    ops::Range,
    path::PathBuf,
    sync::{
        Arc, Mutex, RwLock,
        atomic::{AtomicBool, Ordering},
    },
};

/// Tier, bundle, offset, stored size and size.
type CopyRow = (u8, u128, u32, u32, u32);
/// The fields of a [`BundleRecord`].
type BundleRow = (u64, u64, u64, u64, bool, bool, Option<String>);
/// The time of the last use, and whether the owner put the block.
type Use = (u64, bool);

const COPIES: TableDefinition<'_, &Key, Vec<CopyRow>> = TableDefinition::new("copies-1");
const BUNDLES: TableDefinition<'_, BundleKey, BundleRow> = TableDefinition::new("bundles-1");
const USES: TableDefinition<'_, &Key, Use> = TableDefinition::new("uses-1");

const CACHE_BYTES: usize = 32 << 20;
/// Uses that wait in memory before they are saved.
const MAX_UNSAVED: usize = 1 << 16;

pub(in crate::store) struct ColdIndex {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    is_enabled: AtomicBool,
    /// `None` after a failure. The next call opens it again.
    database: RwLock<Option<Database>>,
    unsaved: Mutex<HashMap<Cid, Use>>,
    /// Held from the check that a block has another copy until one of them is removed.
    pub(in crate::store) removal: Mutex<()>,
}

struct Tables<'a> {
    copies: Table<'a, &'static Key, Vec<CopyRow>>,
    bundles: Table<'a, BundleKey, BundleRow>,
    uses: Table<'a, &'static Key, Use>,
}

type Change<'a> = &'a mut dyn FnMut(&mut Tables<'_>) -> Result<(), IndexError>;
type PageVisitor<'a> = &'a mut dyn FnMut(&[Cid]) -> Result<(), BlobError>;

impl ColdIndex {
    /// Opens the file if it exists.
    pub(in crate::store) fn open(disk: Arc<dyn Disk>, path: PathBuf) -> Result<Self, Error> {
        let file = disk::if_present(disk.open(&path, OpenMode::Existing));
        let exists = file.map_err(Error::io(&path))?.is_some();
        let (is_enabled, database, unsaved, removal) = Default::default();
        let index = Self { disk, path, is_enabled, database, unsaved, removal };
        if exists {
            index.enable()?;
        }
        Ok(index)
    }

    pub(super) fn enable(&self) -> Result<(), BlobError> {
        self.reopen().map_err(|error| self.explain(&error))?;
        self.is_enabled.store(true, Ordering::SeqCst);
        Ok(())
    }

    pub(in crate::store) fn is_enabled(&self) -> bool {
        self.is_enabled.load(Ordering::SeqCst)
    }

    /// Returns whether [`Self::save_uses`] is due.
    pub(in crate::store) fn note_uses(&self, cids: &[Cid], now_ms: u64, is_own: bool) -> bool {
        if !self.is_enabled() {
            return false;
        }
        let mut unsaved = lock(&self.unsaved);
        // Only a disk that takes no writes lets it grow this far.
        if unsaved.len() < 4 * MAX_UNSAVED {
            for cid in cids {
                let known = unsaved.entry(*cid).or_default();
                *known = (now_ms, known.1 || is_own);
            }
        }
        unsaved.len() >= MAX_UNSAVED
    }

    pub(in crate::store) fn save_uses(&self) -> Result<(), BlobError> {
        if lock(&self.unsaved).is_empty() {
            return Ok(());
        }
        self.write(&mut |_| Ok(()))
    }

    /// Adds copies and uses. A block without a recorded use counts as used now.
    pub(super) fn complete(&self, blocks: &mut [BlockState]) -> Result<(), BlobError> {
        let is_due = self.with(|database| {
            let unsaved: Vec<_> = {
                let unsaved = lock(&self.unsaved);
                blocks.iter().map(|block| unsaved.get(&block.cid).copied()).collect()
            };
            let read = database.begin_read()?;
            let (copies, bundles) = (read.open_table(COPIES)?, read.open_table(BUNDLES)?);
            let (uses, mut is_due) = (read.open_table(USES)?, false);
            for (block, unsaved) in blocks.iter_mut().zip(unsaved) {
                let key = key(&block.cid);
                let rows = copies.get(&key)?.map(|row| row.value()).unwrap_or_default();
                for (tier, id, offset, stored_bytes, size_bytes) in rows {
                    let bundle = (tier, id);
                    let is_suspect =
                        bundles.get(bundle)?.is_none_or(|row| record(row.value()).is_damaged);
                    block.copies.push(ColdCopy {
                        bundle,
                        offset,
                        stored_bytes,
                        size_bytes,
                        is_suspect,
                    });
                    block.size_bytes = size_bytes.into();
                }
                let saved = uses.get(&key)?.map(|row| row.value());
                block.is_own = saved.iter().chain(&unsaved).any(|(_, is_own)| *is_own);
                match unsaved.or(saved) {
                    Some((used_ms, _)) => block.used_ms = used_ms,
                    None if block.is_hot() || block.is_cold() => {
                        is_due = self.note_uses(&[block.cid], block.used_ms, false);
                    }
                    None => {}
                }
            }
            Ok(is_due)
        })?;
        if is_due { self.save_uses() } else { Ok(()) }
    }

    pub(in crate::store) fn count(&self) -> Result<u64, BlobError> {
        self.with(|database| Ok(database.begin_read()?.open_table(COPIES)?.len()?))
    }

    pub(in crate::store) fn list(
        &self,
        after: Option<Cid>,
        limit: usize,
    ) -> Result<Vec<Cid>, BlobError> {
        self.with(|database| cids_after(database, COPIES, after, limit))
    }

    pub(super) fn each_page(&self, visit: PageVisitor<'_>) -> Result<(), BlobError> {
        let mut page = self.list(None, PAGE_ROWS)?;
        while let Some(last) = page.last().copied() {
            visit(&page)?;
            page = self.list(Some(last), PAGE_ROWS)?;
        }
        Ok(())
    }

    pub(super) fn bundles(&self) -> Result<Vec<(BundleKey, BundleRecord)>, BlobError> {
        self.with(|database| {
            let mut found = Vec::new();
            for row in database.begin_read()?.open_table(BUNDLES)?.iter()? {
                let (key, row) = row?;
                found.push((key.value(), record(row.value())));
            }
            Ok(found)
        })
    }

    pub(super) fn edit_bundles(
        &self,
        keys: &[BundleKey],
        edit: fn(&mut Option<BundleRecord>),
    ) -> Result<(), BlobError> {
        self.write(&mut |tables| {
            keys.iter().try_for_each(|key| {
                let mut record = tables.bundle(*key)?;
                edit(&mut record);
                tables.set_bundle(*key, record)
            })
        })
    }

    /// The copies replace others in the same tier. Those in a borrowed bundle replace only copies in
    /// bundles with a lower id.
    pub(super) fn fill_bundle(
        &self,
        bundle: BundleKey,
        stored_bytes: u64,
        piece: Option<String>,
        copies: &[(Cid, ColdCopy)],
    ) -> Result<(), BlobError> {
        let (mut exists, (tier, id)) = (false, bundle);
        self.write(&mut |tables| {
            let Some(mut record) = tables.bundle(bundle)? else { return Ok(()) };
            (exists, record.stored_bytes, record.piece) = (true, stored_bytes, piece.clone());
            record.written_bytes = copies.iter().map(|(_, copy)| u64::from(copy.size_bytes)).sum();
            // An interrupted removal of the tier leaves copies that no record counts.
            (record.live_blocks, record.live_bytes) = (0, 0);
            for (cid, copy) in copies {
                let stays = |row: &CopyRow| row.1 == id || (record.is_borrowed && row.1 > id);
                let mut rows = tables.remove_copies(cid, &|row| row.0 == tier && !stays(row))?;
                if rows.iter().all(|row| row.0 != tier) {
                    rows.push((tier, id, copy.offset, copy.stored_bytes, copy.size_bytes));
                    rows.sort_unstable();
                    tables.copies.insert(&key(cid), &rows)?;
                }
                if rows.iter().any(|row| (row.0, row.1) == bundle) {
                    record.live_blocks += 1;
                    record.live_bytes += u64::from(copy.size_bytes);
                }
            }
            tables.set_bundle(bundle, Some(record))
        })?;
        exists.then_some(()).ok_or_else(|| BlobError::Tier("the tier was removed".into()))
    }

    pub(in crate::store) fn remove_copies(
        &self,
        cids: &[Cid],
        tiers: Range<u8>,
    ) -> Result<(), BlobError> {
        let goes = |row: &CopyRow| tiers.contains(&row.0);
        self.write(&mut |tables| {
            cids.iter().try_for_each(|cid| tables.remove_copies(cid, &goes).map(drop))
        })
    }

    /// Forgets all about blocks that are garbage.
    pub(in crate::store) fn forget(&self, cids: &[Cid]) -> Result<(), BlobError> {
        self.write(&mut |tables| {
            for cid in cids {
                tables.remove_copies(cid, &|_| true)?;
                tables.uses.remove(&key(cid))?;
            }
            Ok(())
        })
    }

    /// Every write also saves the uses, so a block never leaves the packs without the time of its put.
    fn write(&self, change: Change<'_>) -> Result<(), BlobError> {
        self.with(|database| {
            let mut saved = HashMap::new();
            commit(database, &mut |tables| {
                saved = lock(&self.unsaved).clone();
                for (cid, (used_ms, is_own)) in &saved {
                    let was_own = tables.uses.get(&key(cid))?.is_some_and(|row| row.value().1);
                    tables.uses.insert(&key(cid), (*used_ms, *is_own || was_own))?;
                }
                change(tables)
            })?;
            lock(&self.unsaved).retain(|cid, latest| saved.get(cid) != Some(latest));
            Ok(())
        })
    }

    /// Gives the default if the store has no tiers.
    fn with<T: Default>(
        &self,
        run: impl FnOnce(&Database) -> Result<T, IndexError>,
    ) -> Result<T, BlobError> {
        if !self.is_enabled() {
            return Ok(T::default());
        }
        let result = catch_panic(|| {
            loop {
                if let Some(database) = &*read_lock(&self.database) {
                    return run(database);
                }
                self.reopen()?;
            }
        });
        result.map_err(|error| {
            // Closing a damaged database may panic, which does not matter.
            let _closed = catch_panic(|| Ok(write_lock(&self.database).take().map(drop)));
            self.explain(&error)
        })
    }

    fn reopen(&self) -> Result<(), IndexError> {
        let mut open = write_lock(&self.database);
        if open.is_some() {
            return Ok(());
        }
        catch_panic(|| {
            let (file, draft) = self.open_file().map_err(redb::StorageError::from)?;
            let database = redb::Builder::new()
                .set_cache_size(CACHE_BYTES)
                .create_with_backend(Backend(file))?;
            if database.begin_read()?.list_tables()?.next().is_none() {
                commit(&database, &mut |_| Ok(()))?;
            }
            if let Some(draft) = draft {
                self.disk.rename(&draft, &self.path).map_err(redb::StorageError::from)?;
            }
            self.disk.sync_name(&self.path).map_err(redb::StorageError::from)?;
            *open = Some(database);
            Ok(())
        })
    }

    /// The existing file, or a draft and its path. redb refuses a file whose creation was
    /// interrupted, and takes an empty one for a new database.
    fn open_file(&self) -> io::Result<(Arc<dyn DiskFile>, Option<PathBuf>)> {
        let Some(file) = disk::if_present(self.disk.open(&self.path, OpenMode::Existing))? else {
            let draft = self.path.with_extension("tmp");
            return Ok((self.disk.open(&draft, OpenMode::Empty)?, Some(draft)));
        };
        if file.length()? == 0 {
            return Err(io::Error::other("the file is empty"));
        }
        Ok((file, None))
    }

    fn explain(&self, error: &IndexError) -> BlobError {
        let next = match error.is_full {
            true => "free some space",
            false => {
                "if it is damaged, stop the node, move the file away, and rebuild it with: \
                      polity storage tier restore TIER"
            }
        };
        BlobError::Io(format!("{}: {}; {next}", self.path.display(), error.reason))
    }
}

impl Drop for ColdIndex {
    fn drop(&mut self) {
        if let Err(error) = self.save_uses() {
            tracing::warn!(%error, "the latest reads of blocks were not recorded");
        }
    }
}

fn commit(database: &Database, change: Change<'_>) -> Result<(), IndexError> {
    let mut write = database.begin_write()?;
    write.set_quick_repair(true);
    change(&mut Tables {
        copies: write.open_table(COPIES)?,
        bundles: write.open_table(BUNDLES)?,
        uses: write.open_table(USES)?,
    })?;
    Ok(write.commit()?)
}

impl Tables<'_> {
    fn bundle(&self, key: BundleKey) -> Result<Option<BundleRecord>, IndexError> {
        Ok(self.bundles.get(key)?.map(|row| record(row.value())))
    }

    fn set_bundle(
        &mut self,
        key: BundleKey,
        record: Option<BundleRecord>,
    ) -> Result<(), IndexError> {
        match record {
            Some(record) => self.bundles.insert(key, row(record))?,
            None => self.bundles.remove(key)?,
        };
        Ok(())
    }

    /// Returns the copies that remain.
    fn remove_copies(
        &mut self,
        cid: &Cid,
        goes: &dyn Fn(&CopyRow) -> bool,
    ) -> Result<Vec<CopyRow>, IndexError> {
        let rows = self.copies.get(&key(cid))?.map(|row| row.value()).unwrap_or_default();
        let (gone, kept): (Vec<_>, Vec<_>) = rows.into_iter().partition(goes);
        if kept.is_empty() {
            self.copies.remove(&key(cid))?;
        } else if !gone.is_empty() {
            self.copies.insert(&key(cid), &kept)?;
        }
        for (tier, id, _, _, size_bytes) in gone {
            if let Some(mut record) = self.bundle((tier, id))? {
                record.live_blocks = record.live_blocks.saturating_sub(1);
                record.live_bytes = record.live_bytes.saturating_sub(size_bytes.into());
                self.set_bundle((tier, id), Some(record))?;
            }
        }
        Ok(kept)
    }
}

fn record(row: BundleRow) -> BundleRecord {
    let (stored_bytes, written_bytes, live_blocks, live_bytes, is_damaged, is_borrowed, piece) =
        row;
    BundleRecord {
        stored_bytes,
        written_bytes,
        live_blocks,
        live_bytes,
        is_damaged,
        is_borrowed,
        piece,
    }
}

fn row(record: BundleRecord) -> BundleRow {
    let BundleRecord { stored_bytes, written_bytes, live_blocks, live_bytes, piece, .. } = record;
    let BundleRecord { is_damaged, is_borrowed, .. } = record;
    (stored_bytes, written_bytes, live_blocks, live_bytes, is_damaged, is_borrowed, piece)
}
