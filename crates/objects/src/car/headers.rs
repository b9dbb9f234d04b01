//! Decodes the headers of both CAR versions.

use crate::{
    Error, LinkCid,
    cbor::{Cursor, ScanError},
};

/// Bytes of the header of version 2 after its pragma.
pub(super) const V2_BYTES: usize = 40;
/// Bytes of the pragma: a length, and `{"version": 2}`.
const PRAGMA_BYTES: u64 = 11;

/// The first header of a stream.
#[derive(Debug)]
pub(super) enum Header {
    /// The header of version 1 with the roots.
    V1(Vec<LinkCid>),
    /// The pragma of version 2.
    V2,
}

/// Decodes the first header of a stream.
pub(super) fn read(bytes: &[u8]) -> Result<Header, Error> {
    let fields = fields(bytes).map_err(|reason| Error::Car(format!("its header: {reason}")));
    let (roots, version) = fields?;
    match (version, roots) {
        (Some(1), Some(roots)) => Ok(Header::V1(roots)),
        (Some(2), None) => Ok(Header::V2),
        (Some(1 | 2), _) => Err(Error::Car("its header has missing or extra fields".into())),
        (Some(other), _) => Err(Error::Car(format!("version {other}, only 1 and 2 are read here"))),
        (None, _) => Err(Error::Car("its header has no version".into())),
    }
}

type Fields = (Option<Vec<LinkCid>>, Option<u64>);

fn fields(bytes: &[u8]) -> Result<Fields, ScanError> {
    let mut cursor = Cursor::new(bytes);
    let (mut roots, mut version) = (None, None);
    for _ in 0..cursor.map()? {
        match cursor.key()? {
            "roots" if roots.is_none() => roots = Some(cursor.list_of_links()?),
            "version" if version.is_none() => version = Some(cursor.number()?),
            _ => return Err("an unknown or repeated field"),
        }
    }
    cursor.finish()?;
    Ok((roots, version))
}

/// Position of the version 1 stream inside a file of version 2.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct DataRange {
    /// Bytes between the header and the stream.
    pub(super) gap_bytes: u64,
    /// Bytes of the stream.
    pub(super) data_bytes: u64,
}

/// Decodes the header of version 2: 16 bytes about the content of the index, and three numbers.
pub(super) fn data_range(bytes: &[u8; V2_BYTES]) -> Result<DataRange, Error> {
    let number = |at: usize| u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"));
    let (data_offset, data_bytes, index_offset) = (number(16), number(24), number(32));
    let wrong = |reason: &str| Error::Car(format!("its header: {reason}"));
    let gap_bytes = data_offset.checked_sub(PRAGMA_BYTES + V2_BYTES as u64);
    let gap_bytes = gap_bytes.ok_or_else(|| wrong("the data begins inside the header"))?;
    let end = data_offset.checked_add(data_bytes).filter(|_| data_bytes > 0);
    let end = end.ok_or_else(|| wrong("the size of the data is invalid"))?;
    if index_offset != 0 && index_offset < end {
        return Err(wrong("the index begins inside the data"));
    }
    Ok(DataRange { gap_bytes, data_bytes })
}
