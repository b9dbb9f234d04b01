//! The tables of the index.

use super::{super::record::CID_BYTES, IndexError};
use objects::Cid;
use redb::{Database, ReadTransaction, TableDefinition};

pub(in crate::store) type Key = [u8; CID_BYTES];

/// The value of a pin: pack and offset of its record, the first pack that can have one, and the
/// encoded pin.
pub(super) type PinValue<'a> = (u32, u64, u32, &'a [u8]);

/// CID → pack, offset, length.
pub(super) const BLOBS: TableDefinition<'_, &Key, (u32, u64, u32)> = TableDefinition::new("blobs");
/// Damaged blobs: CID → location of the damaged record.
pub(super) const DAMAGED: TableDefinition<'_, &Key, (u32, u64, u32)> =
    TableDefinition::new("damaged");
/// Label and root → pack and offset of the record, the first pack that can have one, and the
/// encoded pin.
pub(super) const PINS: TableDefinition<'_, (&str, &Key), PinValue<'_>> =
    TableDefinition::new("pins");
/// Blobs that were put again: CID → time in milliseconds since 1970.
pub(super) const TOUCHED: TableDefinition<'_, &Key, u64> = TableDefinition::new("touched");
/// Pack and offset of a time record → its time in milliseconds since 1970.
pub(super) const TIMES: TableDefinition<'_, (u32, u64), u64> = TableDefinition::new("times");
/// Pack → number of its live blobs, and their bytes.
pub(super) const PACKS: TableDefinition<'_, u32, (u64, u64)> = TableDefinition::new("packs");
/// The end of the records that are in the index.
pub(super) const TAIL: TableDefinition<'_, (), (u32, u64)> = TableDefinition::new("tail");
pub(super) const NUMBERS: TableDefinition<'_, &str, u64> = TableDefinition::new("numbers");

/// The name of the number that has the format version.
const FORMAT: &str = "format";
/// The format version of the index.
const VERSION: u64 = 2;

pub(in crate::store) fn key(cid: &Cid) -> Key {
    cid.to_bytes().try_into().expect("our CIDs have 36 bytes")
}

/// The CID of a key; `None` if the key is damaged.
pub(in crate::store) fn cid(key: &Key) -> Option<Cid> {
    Cid::try_from(&key[..]).ok()
}

/// Whether the tables have the present format.
pub(super) fn is_current_format(read: &ReadTransaction) -> bool {
    let table = read.open_table(NUMBERS).ok();
    let row = table.and_then(|table| table.get(FORMAT).ok().flatten());
    row.is_some_and(|row| row.value() == VERSION)
}

pub(super) fn create_tables(database: &Database) -> Result<(), IndexError> {
    let change = database.begin_write()?;
    change.open_table(BLOBS)?;
    change.open_table(DAMAGED)?;
    change.open_table(PINS)?;
    change.open_table(TOUCHED)?;
    change.open_table(TIMES)?;
    change.open_table(PACKS)?;
    change.open_table(TAIL)?;
    change.open_table(NUMBERS)?.insert(FORMAT, VERSION)?;
    Ok(change.commit()?)
}

/// The name of the number with the size that a pack had when the next one began.
pub(super) fn end_name(pack: u32) -> String {
    format!("end-of-pack-{pack}")
}
