//! Queries of the index.

use super::{
    super::{
        pack::{Location, Tail},
        pin::{Pin, PinKey},
        record::{CID_BYTES, Position},
    },
    Index, IndexError,
    tables::{BLOBS, DAMAGED, Key, NUMBERS, PACKS, PINS, TAIL, TIMES, TOUCHED, cid, end_name, key},
};
use identity::canonical;
use objects::Cid;
use redb::{Database, ReadableDatabase, ReadableTable, ReadableTableMetadata, TableDefinition};
use std::ops::Bound;

/// The live blobs of one pack.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(in crate::store) struct PackUsage {
    pub(in crate::store) pack: u32,
    pub(in crate::store) blobs: u64,
    pub(in crate::store) bytes: u64,
}

/// A pin and the position of its record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(in crate::store) struct PinRow {
    pub(in crate::store) pin: Pin,
    pub(in crate::store) position: Position,
    /// The first pack that can have a record of the pin.
    pub(in crate::store) first_pack: u32,
}

/// Size of the longest encoded pin.
const PIN_BYTES: usize = 4096;

impl Index {
    /// The end of the records that are in the index; `None` if the index is new.
    pub(in crate::store) fn tail(&self) -> Result<Option<Tail>, IndexError> {
        self.with(|database| {
            let table = database.begin_read()?.open_table(TAIL)?;
            let found = table.get(())?.map(|row| row.value());
            Ok(found.map(|(pack, end)| Tail { pack, end }))
        })
    }

    /// The least size of a pack before the tail; 0 if it is unknown.
    pub(in crate::store) fn pack_end(&self, pack: u32) -> Result<u64, IndexError> {
        Ok(self.number(&end_name(pack))?.unwrap_or_default())
    }

    /// The locations of blobs, in the order of `cids`.
    pub(in crate::store) fn find(&self, cids: &[Cid]) -> Result<Vec<Option<Location>>, IndexError> {
        self.with(|database| {
            let table = database.begin_read()?.open_table(BLOBS)?;
            let mut found = Vec::with_capacity(cids.len());
            for cid in cids {
                let row = table.get(&key(cid))?.map(|row| row.value());
                found.push(row.map(location));
            }
            Ok(found)
        })
    }

    /// Blobs after `after`, ordered by the bytes of their CIDs.
    pub(in crate::store) fn list(
        &self,
        after: Option<Cid>,
        limit: usize,
    ) -> Result<Vec<(Cid, Location)>, IndexError> {
        self.with(|database| {
            let table = database.begin_read()?.open_table(BLOBS)?;
            let after = after.as_ref().map(key);
            let from = after.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
            let mut found = Vec::new();
            for row in table.range::<&Key>((from, Bound::Unbounded))?.take(limit) {
                let (name, row) = row?;
                let at = location(row.value());
                found.extend(cid(name.value()).map(|cid| (cid, at)));
            }
            Ok(found)
        })
    }

    pub(in crate::store) fn pin(
        &self,
        (label, root): &PinKey,
    ) -> Result<Option<PinRow>, IndexError> {
        self.with(|database| {
            let table = database.begin_read()?.open_table(PINS)?;
            let row = table.get((label.as_str(), &key(root)))?;
            Ok(row.and_then(|row| pin_row(row.value())))
        })
    }

    /// Pins after `after` whose label begins with `prefix`, ordered by label and root.
    pub(in crate::store) fn pins(
        &self,
        prefix: &str,
        after: Option<&PinKey>,
        limit: usize,
    ) -> Result<Vec<PinRow>, IndexError> {
        const LEAST: Key = [0; CID_BYTES];
        self.with(|database| {
            let table = database.begin_read()?.open_table(PINS)?;
            let after = after.map(|(label, root)| (label.as_str(), key(root)));
            let from = match &after {
                Some((label, root)) if *label >= prefix => Bound::Excluded((*label, root)),
                _ => Bound::Included((prefix, &LEAST)),
            };
            let mut found = Vec::new();
            for row in table.range::<(&str, &Key)>((from, Bound::Unbounded))? {
                let (name, row) = row?;
                if found.len() == limit || !name.value().0.starts_with(prefix) {
                    break;
                }
                found.extend(pin_row(row.value()));
            }
            Ok(found)
        })
    }

    /// At most `limit` of the pins whose record is in a pack.
    pub(in crate::store) fn pins_in(
        &self,
        pack: u32,
        limit: usize,
    ) -> Result<Vec<PinRow>, IndexError> {
        self.with(|database| {
            let table = database.begin_read()?.open_table(PINS)?;
            let mut found = Vec::new();
            for row in table.iter()? {
                let row = row?.1;
                if found.len() == limit {
                    break;
                }
                if row.value().0 == pack {
                    found.extend(pin_row(row.value()));
                }
            }
            Ok(found)
        })
    }

    pub(in crate::store) fn count_pins(&self) -> Result<u64, IndexError> {
        self.with(|database| Ok(database.begin_read()?.open_table(PINS)?.len()?))
    }

    /// Damaged blobs after `after`.
    pub(in crate::store) fn damaged(
        &self,
        after: Option<Cid>,
        limit: usize,
    ) -> Result<Vec<Cid>, IndexError> {
        self.with(|database| cids_after(database, DAMAGED, after, limit))
    }

    /// Whether a blob is on the list of damaged blobs.
    pub(in crate::store) fn is_damaged(&self, cid: &Cid) -> Result<bool, IndexError> {
        Ok(self.damaged_at(cid)?.is_some())
    }

    /// Where a damaged blob was.
    pub(in crate::store) fn damaged_at(&self, cid: &Cid) -> Result<Option<Location>, IndexError> {
        self.with(|database| {
            let table = database.begin_read()?.open_table(DAMAGED)?;
            Ok(table.get(&key(cid))?.map(|row| location(row.value())))
        })
    }

    pub(in crate::store) fn count_damaged(&self) -> Result<u64, IndexError> {
        self.with(|database| Ok(database.begin_read()?.open_table(DAMAGED)?.len()?))
    }

    /// The live blobs of each pack.
    pub(in crate::store) fn pack_usage(&self) -> Result<Vec<PackUsage>, IndexError> {
        self.with(|database| {
            let table = database.begin_read()?.open_table(PACKS)?;
            let mut found = Vec::new();
            for row in table.iter()? {
                let (pack, usage) = row?;
                let (blobs, bytes) = usage.value();
                found.push(PackUsage { pack: pack.value(), blobs, bytes });
            }
            Ok(found)
        })
    }

    /// The positions of the time records, each with its time.
    pub(in crate::store) fn times(&self) -> Result<Vec<(Position, u64)>, IndexError> {
        self.with(|database| {
            let table = database.begin_read()?.open_table(TIMES)?;
            let mut found = Vec::new();
            for row in table.iter()? {
                let (position, at_ms) = row?;
                let (pack, offset) = position.value();
                found.push((Position { pack, offset }, at_ms.value()));
            }
            Ok(found)
        })
    }

    /// When blobs were last put again, in the order of `cids`; `None` if they were not.
    pub(in crate::store) fn touched(&self, cids: &[Cid]) -> Result<Vec<Option<u64>>, IndexError> {
        self.with(|database| {
            let table = database.begin_read()?.open_table(TOUCHED)?;
            let mut found = Vec::with_capacity(cids.len());
            for cid in cids {
                found.push(table.get(&key(cid))?.map(|row| row.value()));
            }
            Ok(found)
        })
    }

    /// A number that was stored by name.
    pub(in crate::store) fn number(&self, name: &str) -> Result<Option<u64>, IndexError> {
        self.with(|database| {
            let table = database.begin_read()?.open_table(NUMBERS)?;
            Ok(table.get(name)?.map(|row| row.value()))
        })
    }
}

/// Up to `limit` keys of a table that follow `after`.
pub(in crate::store) fn cids_after<V: redb::Value + 'static>(
    database: &Database,
    table: TableDefinition<'_, &'static Key, V>,
    after: Option<Cid>,
    limit: usize,
) -> Result<Vec<Cid>, IndexError> {
    let table = database.begin_read()?.open_table(table)?;
    let after = after.as_ref().map(key);
    let from = after.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
    let mut found = Vec::new();
    for row in table.range::<&Key>((from, Bound::Unbounded))?.take(limit) {
        found.extend(cid(row?.0.value()));
    }
    Ok(found)
}

fn location((pack, offset, length): (u32, u64, u32)) -> Location {
    Location { pack, offset, length }
}

fn pin_row((pack, offset, first_pack, bytes): (u32, u64, u32, &[u8])) -> Option<PinRow> {
    let pin = canonical::decode(bytes, PIN_BYTES).ok()?;
    Some(PinRow { pin, position: Position { pack, offset }, first_pack })
}
