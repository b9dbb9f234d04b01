//! Blobs that were checked against their CIDs and can be written. Checking takes longer than
//! writing, so several threads check before the single writing thread gets the blobs.

use super::{pack::OVERHEAD_BYTES, record::CID_BYTES};
use crate::frame::{Framing, HEADER_BYTES, checksum};
use bytes::Bytes;
use objects::{Block, Checked, Cid};
use protocol::port::BlobError;

/// From this size on a blob is written without being copied first.
const LARGE_BYTES: usize = 16 << 10;

#[derive(Clone, Debug)]
pub(super) struct PreparedBlob {
    pub(super) cid: Cid,
    pub(super) bytes: Bytes,
    /// The checksum of the body of the record.
    checksum: crc32fast::Hasher,
}

impl PreparedBlob {
    pub(super) fn check(cid: Cid, bytes: Bytes) -> Result<Self, BlobError> {
        let checked = Checked::check(cid, bytes).map_err(|_| BlobError::Mismatch(cid))?;
        Ok(Self::of(checked))
    }

    pub(super) fn of(checked: Checked) -> Self {
        let Block { cid, bytes } = checked.into_block();
        let checksum = checksum(&[&cid.to_bytes(), &bytes]);
        Self { cid, bytes, checksum }
    }

    /// Size of the record, in bytes.
    pub(super) fn record_bytes(&self) -> u64 {
        OVERHEAD_BYTES + self.bytes.len() as u64
    }

    /// Size of the blob, in bytes.
    pub(super) fn length(&self) -> u32 {
        u32::try_from(self.bytes.len()).expect("the blob limit is below 4 GiB")
    }
}

/// Records that are written together. Large blobs are referenced and not copied.
#[derive(Debug, Default)]
pub(super) struct RecordBuffer {
    done: Vec<Bytes>,
    open: Vec<u8>,
    length: u64,
}

impl RecordBuffer {
    /// Size until now, in bytes.
    pub(super) fn length(&self) -> u64 {
        self.length
    }

    /// Adds the record of a blob.
    pub(super) fn blob(&mut self, framing: &Framing, blob: &PreparedBlob) {
        let body_bytes = CID_BYTES as u32 + blob.length();
        self.open.extend(framing.header(body_bytes, &blob.checksum));
        self.open.extend(blob.cid.to_bytes());
        if blob.bytes.len() < LARGE_BYTES {
            self.open.extend_from_slice(&blob.bytes);
        } else {
            self.done.push(std::mem::take(&mut self.open).into());
            self.done.push(blob.bytes.clone());
        }
        self.length += blob.record_bytes();
    }

    /// Adds a control record.
    pub(super) fn control(&mut self, framing: &Framing, body: &[u8]) {
        framing.put(&mut self.open, &[body]);
        self.length += HEADER_BYTES + body.len() as u64;
    }

    /// All records, in order.
    pub(super) fn slices(&self) -> Vec<&[u8]> {
        self.done.iter().map(|part| &part[..]).chain([&self.open[..]]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::record::{Control, Record};
    use objects::Codec;
    use std::io::Write;

    #[test]
    fn buffered_records_are_read_back() {
        let framing = Framing::new(5, 1 << 20);
        let mut parts = RecordBuffer::default();
        let mut expected = Vec::new();
        for size_bytes in [0, 1, LARGE_BYTES - 1, LARGE_BYTES, 3 * LARGE_BYTES] {
            let bytes = Bytes::from(vec![7; size_bytes]);
            let cid = Cid::of(Codec::Raw, &bytes);
            expected.push((parts.length(), Record::Blob(cid, bytes.clone())));
            parts.blob(&framing, &PreparedBlob::check(cid, bytes).expect("right"));
            expected.push((parts.length(), Record::Control(Control::Time(9))));
            parts.control(&framing, &Control::Time(9).encode());
        }
        let mut file = tempfile::tempfile().expect("a file");
        file.write_all(&parts.slices().concat()).expect("written");
        assert_eq!(file.metadata().expect("a file").len(), parts.length());
        for (at, record) in expected {
            let body = framing.read(&file, at).expect("readable").expect("a frame");
            assert_eq!(Record::parse(body), Some(record));
        }
    }
}
