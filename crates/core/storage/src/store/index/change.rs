//! Updates of the index.

use super::{
    super::{
        pack::{Location, Tail},
        record::{IndexUpdate, Position},
    },
    Index, IndexError,
    tables::{BLOBS, DAMAGED, Key, NUMBERS, PACKS, PINS, TAIL, TIMES, TOUCHED, end_name, key},
};
use identity::canonical;
use objects::Cid;
use redb::{Database, Durability, ReadableTable, Table, WriteTransaction};
use std::collections::BTreeMap;

/// The number and size of blobs that were removed from the index.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(in crate::store) struct Reclaimed {
    pub(in crate::store) blobs: u64,
    pub(in crate::store) bytes: u64,
}

/// For each pack, the change of the number of its blobs and of their bytes.
type UsageChanges = BTreeMap<u32, (i64, i64)>;

impl Index {
    /// Adds the changes of some records. All records up to `tail` must be synced in the packs. With
    /// `durable` the whole index survives a crash from now on.
    pub(in crate::store) fn add(
        &self,
        rows: &[IndexUpdate],
        tail: Tail,
        durable: bool,
    ) -> Result<(), IndexError> {
        self.with(|database| {
            let change = begin(database, durable)?;
            add_rows(&change, rows)?;
            set_tail(&change, tail)?;
            Ok(change.commit()?)
        })
    }

    /// Removes a blob whose record is damaged, durably, and adds it to the list of damaged blobs.
    /// Does nothing if the blob has another record by now. Returns whether it was removed.
    pub(in crate::store) fn mark_damaged(
        &self,
        cid: &Cid,
        at: Location,
    ) -> Result<bool, IndexError> {
        self.with(|database| {
            let change = begin(database, true)?;
            let mut pack_usage = UsageChanges::new();
            let is_out = remove_at(&mut change.open_table(BLOBS)?, &key(cid), at, &mut pack_usage)?;
            if is_out {
                let location = (at.pack, at.offset, at.length);
                change.open_table(DAMAGED)?.insert(&key(cid), location)?;
            }
            add_usage(&change, pack_usage)?;
            change.commit()?;
            Ok(is_out)
        })
    }

    /// Removes blobs, unless they have another record by now. A crash can undo this.
    pub(in crate::store) fn forget(
        &self,
        blobs: &[(Cid, Location)],
    ) -> Result<Reclaimed, IndexError> {
        self.with(|database| {
            let change = begin(database, false)?;
            let (mut pack_usage, mut reclaimed) = (UsageChanges::new(), Reclaimed::default());
            {
                let mut table = change.open_table(BLOBS)?;
                for (cid, at) in blobs {
                    if remove_at(&mut table, &key(cid), *at, &mut pack_usage)? {
                        reclaimed.blobs += 1;
                        reclaimed.bytes += u64::from(at.length);
                    }
                }
            }
            add_usage(&change, pack_usage)?;
            change.commit()?;
            Ok(reclaimed)
        })
    }

    /// Removes blobs from the list of damaged blobs.
    pub(in crate::store) fn forget_damaged(&self, cids: &[Cid]) -> Result<(), IndexError> {
        self.with(|database| {
            let change = begin(database, false)?;
            {
                let mut table = change.open_table(DAMAGED)?;
                for cid in cids {
                    table.remove(&key(cid))?;
                }
            }
            Ok(change.commit()?)
        })
    }

    /// Removes an empty pack from the index, and makes the whole index durable.
    pub(in crate::store) fn retire(&self, pack: u32, tail: Tail) -> Result<(), IndexError> {
        self.with(|database| {
            let change = begin(database, true)?;
            set_tail(&change, tail)?;
            change.open_table(PACKS)?.remove(pack)?;
            change.open_table(NUMBERS)?.remove(end_name(pack).as_str())?;
            Ok(change.commit()?)
        })
    }

    /// Removes the times of puts and touches before `before_ms`.
    pub(in crate::store) fn forget_times(&self, before_ms: u64) -> Result<(), IndexError> {
        self.with(|database| {
            let change = begin(database, false)?;
            change.open_table(TOUCHED)?.retain(|_, at_ms| at_ms >= before_ms)?;
            change.open_table(TIMES)?.retain(|_, at_ms| at_ms >= before_ms)?;
            Ok(change.commit()?)
        })
    }

    /// Accepts the size of a pack that has lost records, and makes the whole index durable.
    pub(in crate::store) fn set_pack_end(&self, at: Tail) -> Result<(), IndexError> {
        self.set_numbers(&[(&end_name(at.pack), at.end)], true)
    }

    /// Stores numbers by name. They are lost with the index.
    pub(in crate::store) fn set_numbers(
        &self,
        numbers: &[(&str, u64)],
        durable: bool,
    ) -> Result<(), IndexError> {
        self.with(|database| {
            let change = begin(database, durable)?;
            {
                let mut table = change.open_table(NUMBERS)?;
                for (name, number) in numbers {
                    table.insert(*name, *number)?;
                }
            }
            Ok(change.commit()?)
        })
    }
}

fn begin(database: &Database, durable: bool) -> Result<WriteTransaction, IndexError> {
    let mut change = database.begin_write()?;
    change.set_durability(if durable { Durability::Immediate } else { Durability::None })?;
    change.set_quick_repair(durable);
    Ok(change)
}

/// Moves the tail, and remembers the size of a pack that it leaves.
fn set_tail(change: &WriteTransaction, tail: Tail) -> Result<(), IndexError> {
    let mut table = change.open_table(TAIL)?;
    let before = table.insert((), (tail.pack, tail.end))?.map(|row| row.value());
    if let Some((pack, end)) = before.filter(|(pack, _)| *pack < tail.pack) {
        change.open_table(NUMBERS)?.insert(end_name(pack).as_str(), end)?;
        // A pack with nothing but pins needs a row too.
        add_usage(change, UsageChanges::from([(pack, (0, 0))]))?;
    }
    Ok(())
}

fn add_rows(change: &WriteTransaction, rows: &[IndexUpdate]) -> Result<(), IndexError> {
    let mut pack_usage = UsageChanges::new();
    {
        let mut blobs = change.open_table(BLOBS)?;
        let mut damaged = change.open_table(DAMAGED)?;
        let mut sorted: Vec<_> = rows.iter().filter_map(blob_row).collect();
        // In sorted order the pages of the database are in the cache. The sort is stable, so of two
        // records of one blob the later one counts.
        sorted.sort_by_key(|(key, _)| *key);
        let is_healing = !redb::ReadableTableMetadata::is_empty(&damaged)?;
        for (key, at) in sorted {
            let before = blobs.insert(&key, (at.pack, at.offset, at.length))?;
            if let Some((pack, _, length)) = before.map(|row| row.value()) {
                count_blob(&mut pack_usage, pack, -1, length);
            }
            count_blob(&mut pack_usage, at.pack, 1, at.length);
            if is_healing {
                damaged.remove(&key)?;
            }
        }
    }
    add_usage(change, pack_usage)?;
    rows.iter().try_for_each(|row| add_control(change, row))
}

fn blob_row(row: &IndexUpdate) -> Option<(Key, Location)> {
    match row {
        IndexUpdate::Blob(cid, at) => Some((key(cid), *at)),
        _ => None,
    }
}

fn add_control(change: &WriteTransaction, row: &IndexUpdate) -> Result<(), IndexError> {
    match row {
        IndexUpdate::Blob(..) => {}
        IndexUpdate::Damaged(cid, at) => {
            if change.open_table(BLOBS)?.get(&key(cid))?.is_none() {
                let location = (at.pack, at.offset, at.length);
                change.open_table(DAMAGED)?.insert(&key(cid), location)?;
            }
        }
        IndexUpdate::Pin(pin, Position { pack, offset }) => {
            let mut table = change.open_table(PINS)?;
            let root = key(&pin.root);
            let name = (pin.label.as_str(), &root);
            let first = table.get(name)?.map_or(*pack, |row| row.value().2);
            let bytes = canonical::encode(pin);
            table.insert(name, (*pack, *offset, first, &bytes[..]))?;
        }
        IndexUpdate::Unpin(label, root) => {
            change.open_table(PINS)?.remove((label.as_str(), &key(root)))?;
        }
        IndexUpdate::Time(position, at_ms) => {
            change.open_table(TIMES)?.insert((position.pack, position.offset), at_ms)?;
        }
        IndexUpdate::Touch(cids, at_ms) => {
            let mut table = change.open_table(TOUCHED)?;
            for cid in cids {
                table.insert(&key(cid), at_ms)?;
            }
        }
    }
    Ok(())
}

/// Removes a blob if it is at this location.
fn remove_at(
    table: &mut Table<'_, &'static Key, (u32, u64, u32)>,
    key: &Key,
    at: Location,
    pack_usage: &mut UsageChanges,
) -> Result<bool, IndexError> {
    let location = (at.pack, at.offset, at.length);
    let is_same = table.get(key)?.is_some_and(|row| row.value() == location);
    if is_same {
        table.remove(key)?;
        count_blob(pack_usage, at.pack, -1, at.length);
    }
    Ok(is_same)
}

fn count_blob(pack_usage: &mut UsageChanges, pack: u32, blobs: i64, length: u32) {
    let (count, bytes) = pack_usage.entry(pack).or_default();
    *count += blobs;
    *bytes += blobs * i64::from(length);
}

fn add_usage(change: &WriteTransaction, pack_usage: UsageChanges) -> Result<(), IndexError> {
    let mut table = change.open_table(PACKS)?;
    for (pack, (blobs, bytes)) in pack_usage {
        let (old_blobs, old_bytes) = table.get(pack)?.map_or((0, 0), |row| row.value());
        let new = (old_blobs.saturating_add_signed(blobs), old_bytes.saturating_add_signed(bytes));
        table.insert(pack, new)?;
    }
    Ok(())
}
