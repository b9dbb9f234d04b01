//! Reads numpy's `.npz` files, which are ZIP archives of `.npy` files.

use miniz_oxide::inflate::decompress_to_vec_with_limit;
use model_format::MAX_NPZ_BYTES;
use model_task::Result;

const DAMAGED: &str = "the .npz file is damaged; write it again with numpy.savez";
const STORED: usize = 0;
const DEFLATED: usize = 8;

pub(crate) struct Entry<'a> {
    /// Without `.npy`.
    pub(crate) name: &'a str,
    method: usize,
    checksum: usize,
    size_bytes: usize,
    packed: &'a [u8],
}

pub(crate) fn entries(archive: &[u8]) -> Result<Vec<Entry<'_>>> {
    let entries = read_directory(archive).ok_or(DAMAGED)?;
    if entries.iter().map(|entry| entry.size_bytes as u64).sum::<u64>() > MAX_NPZ_BYTES {
        return Err(format!("the arrays have more than {} MiB; split them", MAX_NPZ_BYTES >> 20));
    }
    Ok(entries)
}

impl Entry<'_> {
    pub(crate) fn unpack(&self) -> Result<Vec<u8>> {
        let bytes = match self.method {
            STORED => Some(self.packed.into()),
            DEFLATED => decompress_to_vec_with_limit(self.packed, self.size_bytes).ok(),
            _ => None,
        };
        Ok(bytes.filter(|bytes| crc32fast::hash(bytes) as usize == self.checksum).ok_or(DAMAGED)?)
    }
}

/// The offsets are those of section 4.3 of the ZIP specification.
fn read_directory(archive: &[u8]) -> Option<Vec<Entry<'_>>> {
    let end = &archive[archive.windows(4).rposition(|bytes| bytes == b"PK\x05\x06")?..];
    let mut record = archive.get(number(end, 16, 4)?..)?;
    let mut entries = Vec::new();
    for _ in 0..number(end, 10, 2)? {
        let (name, rest) = record.get(46..)?.split_at_checked(number(record, 28, 2)?)?;
        let local = archive.get(number(record, 42, 4)?..)?;
        let data = local.get(30 + number(local, 26, 2)? + number(local, 28, 2)?..)?;
        entries.push(Entry {
            name: str::from_utf8(name.strip_suffix(b".npy").unwrap_or(name)).ok()?,
            method: number(record, 10, 2)?,
            checksum: number(record, 16, 4)?,
            size_bytes: number(record, 24, 4)?,
            packed: data.get(..number(record, 20, 4)?)?,
        });
        record = rest.get(number(record, 30, 2)? + number(record, 32, 2)?..)?;
    }
    Some(entries)
}

fn number(record: &[u8], offset: usize, size_bytes: usize) -> Option<usize> {
    let bytes = record.get(offset..offset + size_bytes)?;
    Some(bytes.iter().rfold(0, |number, byte| number << 8 | usize::from(*byte)))
}
