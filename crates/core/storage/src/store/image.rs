//! A pack in memory that is read in the same way as during recovery. For tools that inspect a pack
//! without its store, and for tests that try to break the reader.

use super::{
    pack::{self, Pack},
    pack_reader::{PackPart, PackReader},
    record::Record,
};
use crate::frame::FILE_HEADER_BYTES;
use bytes::Bytes;
use disk::DiskFile;
use objects::Cid;
use std::{io, sync::Arc};

/// Any bytes, taken as a pack.
#[derive(Debug)]
pub struct PackImage {
    pack: Arc<Pack>,
}

/// A record with a valid checksum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PackRecord {
    /// Offset of the record, in bytes.
    pub offset: u64,
    /// Offset of its end.
    pub end: u64,
    /// The blob in the record; `None` for control records. Its content was not compared with the
    /// CID yet, which a store does before it returns a blob.
    pub blob: Option<(Cid, Bytes)>,
}

impl PackImage {
    /// Takes any bytes as a pack. Records of more than `max_record_bytes` count as damaged.
    ///
    /// # Errors
    /// Never because of the bytes.
    pub fn new(bytes: Vec<u8>, max_record_bytes: u64) -> io::Result<Self> {
        let pack = Pack::new(Arc::new(MemoryFile(bytes)), max_record_bytes)?;
        Ok(Self { pack: Arc::new(pack) })
    }

    /// The bytes of a pack whose records have these bodies and valid checksums. Each body must be
    /// shorter than 4 GiB.
    pub fn write(bodies: &[&[u8]], salt: u32) -> Vec<u8> {
        pack::encode(bodies, u64::from(salt))
    }

    /// The records that recovery would find, in order.
    ///
    /// # Errors
    /// Never because of the bytes.
    pub fn records(&self) -> io::Result<Vec<PackRecord>> {
        let mut pack_reader = PackReader::over(self.pack.clone(), FILE_HEADER_BYTES)?;
        let mut found = Vec::new();
        loop {
            match pack_reader.step()? {
                PackPart::Record(record, offset) => {
                    let blob = match record {
                        Record::Blob(cid, bytes) => Some((cid, bytes)),
                        Record::Control(_) => None,
                    };
                    found.push(PackRecord { offset, end: pack_reader.at(), blob });
                }
                PackPart::Damaged { .. } => {}
                PackPart::End(_) => return Ok(found),
            }
        }
    }
}

/// A read-only file in memory.
#[derive(Debug)]
struct MemoryFile(Vec<u8>);

impl DiskFile for MemoryFile {
    fn read_at(&self, out: &mut [u8], at: u64) -> io::Result<()> {
        let from = usize::try_from(at).ok().and_then(|at| self.0.get(at..));
        let bytes = from.and_then(|bytes| bytes.get(..out.len()));
        out.copy_from_slice(bytes.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn write_at(&self, _bytes: &[u8], _at: u64) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.0.len() as u64)
    }

    fn set_length(&self, _bytes: u64) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frame::HEADER_BYTES;
    use concurrency::lock;
    use std::sync::Mutex;

    /// Records the largest number of bytes that was read at a time, which is the memory that the
    /// reader used.
    #[derive(Debug)]
    struct RecordingFile(MemoryFile, Mutex<usize>);

    impl DiskFile for RecordingFile {
        fn read_at(&self, out: &mut [u8], at: u64) -> io::Result<()> {
            let mut most = lock(&self.1);
            *most = (*most).max(out.len());
            self.0.read_at(out, at)
        }

        fn write_at(&self, bytes: &[u8], at: u64) -> io::Result<()> {
            self.0.write_at(bytes, at)
        }

        fn length(&self) -> io::Result<u64> {
            self.0.length()
        }

        fn set_length(&self, bytes: u64) -> io::Result<()> {
            self.0.set_length(bytes)
        }

        fn sync(&self) -> io::Result<()> {
            self.0.sync()
        }
    }

    #[test]
    fn a_false_record_length_does_not_make_the_reader_use_more_memory() {
        let (limit, window) = (2u64 << 20, 1usize << 20);
        let most = usize::try_from(limit + HEADER_BYTES).expect("small");
        for claimed in [0, 1, limit - 1, limit, limit + 1, 8 << 20, 1 << 30, u64::from(u32::MAX)] {
            let mut bytes = PackImage::write(&[b"a", b"b"], 7);
            let first = FILE_HEADER_BYTES as usize;
            let claimed = u32::try_from(claimed).expect("a length");
            bytes[first + 4..first + 8].copy_from_slice(&claimed.to_le_bytes());
            bytes.resize(6 << 20, 0);
            let file = Arc::new(RecordingFile(MemoryFile(bytes), Mutex::default()));
            let pack = Arc::new(Pack::new(file.clone(), limit).expect("memory"));
            // Neither body is a valid record, but the second frame must be found anyway.
            assert_eq!(PackImage { pack }.records().expect("memory"), []);
            let read = *lock(&file.1);
            assert!(read <= most.max(window), "{read} bytes at once for {claimed}");
        }
    }
}
