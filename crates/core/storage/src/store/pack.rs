//! Pack files: sequences of records, each with a checksum.
//!
//! Records contain bytes from other nodes, which must not be able to imitate a control record. So
//! each pack has its own random salt for its frames. The salt is in the header of the pack. If the
//! header is damaged, the salt follows from the magic number of the first frame, which is why it
//! has only 32 bits.

use super::{
    checked_digests::CheckedDigests,
    record::{CID_BYTES, Record},
};
use crate::{
    Error,
    frame::{FILE_HEADER_BYTES, FileHeader, Framing, HEADER_BYTES},
};
use bytes::Bytes;
use concurrency::lock;
use disk::{Disk, DiskFile, OpenMode};
use objects::Cid;
use protocol::transient::{TRAILER_BYTES, trailer};
use std::{
    collections::{VecDeque, hash_map::RandomState},
    hash::{BuildHasher, Hasher},
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
};

/// The file kind in the header.
const KIND: &[u8; 8] = b"plt-pack";
/// The version of the pack format. Version 1 had no control records.
pub(super) const VERSION: u32 = 2;
/// Maximum number of packs that stay open for reading.
const MAX_OPEN_PACKS: usize = 64;
/// Size of the record of a blob without the blob.
pub(super) const OVERHEAD_BYTES: u64 = HEADER_BYTES + CID_BYTES as u64;

/// Where the record of a blob is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Location {
    pub(super) pack: u32,
    /// Offset of the record, in bytes.
    pub(super) offset: u64,
    /// Size of the blob, in bytes.
    pub(super) length: u32,
}

/// The end of the last pack, where the next record is written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Tail {
    pub(super) pack: u32,
    pub(super) end: u64,
}

impl Tail {
    /// The position of the first record of a pack.
    pub(super) fn start_of(pack: u32) -> Self {
        Self { pack, end: FILE_HEADER_BYTES }
    }
}

/// The pack files of a store.
#[derive(Debug)]
pub(super) struct Packs {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    /// Largest body of a record, in bytes.
    limit_bytes: u64,
    /// Open packs, the most recently used last.
    open: Mutex<VecDeque<(u32, Arc<Pack>)>>,
    pub(super) checked: CheckedDigests,
}

#[derive(Debug)]
pub(super) struct Pack {
    pub(super) file: Arc<dyn DiskFile>,
    pub(super) framing: Framing,
}

impl Pack {
    /// `limit_bytes` is the largest body of a record.
    pub(super) fn new(file: Arc<dyn DiskFile>, limit_bytes: u64) -> io::Result<Self> {
        let framing = Framing::new(salt(&*file)?, limit_bytes);
        Ok(Self { file, framing })
    }
}

/// How to check that a blob was read without damage.
#[derive(Clone, Copy, Debug)]
pub(super) enum IntegrityCheck {
    /// Compare the content with the CID. For blobs that this node uses itself.
    Cid,
    /// Compare the checksum of the record, which takes a tenth of the time. For blobs that are sent
    /// to another node, which checks them against the CID.
    Checksum,
}

impl Packs {
    pub(super) fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        max_blob_bytes: usize,
    ) -> Result<Self, Error> {
        let io = Error::io(dir);
        disk.make_dir(dir).map_err(&io)?;
        // A killed process may have created the last pack without a sync of the directory. Records
        // that are written to the pack would be lost with its name.
        disk.sync_dir(dir).map_err(&io)?;
        // Older records may have been written with a larger limit.
        let limit_bytes = (max_blob_bytes as u64).max(1 << 30) + CID_BYTES as u64;
        let checked = CheckedDigests::for_this_processor();
        Ok(Self { disk, dir: dir.to_path_buf(), limit_bytes, open: Mutex::default(), checked })
    }

    /// The numbers of all packs, in order.
    pub(super) fn numbers(&self) -> io::Result<Vec<u32>> {
        let mut numbers: Vec<u32> = Vec::new();
        for name in self.disk.names(&self.dir)? {
            let digits = name.strip_suffix(".pack");
            numbers.extend(digits.and_then(|digits| digits.parse::<u32>().ok()));
        }
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// Creates an empty pack, durably.
    pub(super) fn create(&self, number: u32) -> io::Result<Tail> {
        let path = self.path(number);
        let file = self.disk.open(&path, OpenMode::New)?;
        if let Err(error) =
            write_header(&*file, number).and_then(|()| self.disk.sync_dir(&self.dir))
        {
            // A pack without a header would make the next try fail.
            self.disk.remove(&path)?;
            return Err(error);
        }
        Ok(Tail::start_of(number))
    }

    /// Deletes a pack, durably. Threads that read it at the moment can finish.
    pub(super) fn delete(&self, number: u32) -> io::Result<()> {
        self.forget(number);
        match self.disk.remove(&self.path(number)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        self.disk.sync_dir(&self.dir)
    }

    /// The version of a pack; `None` if its header is damaged, which is only logged, because no
    /// record needs the header. Refuses packs of a newer version. Writes a header that is missing
    /// because of a crash.
    pub(super) fn check_header(&self, number: u32) -> Result<Option<u32>, Error> {
        let path = self.path(number);
        let pack = self.pack(number).map_err(Error::io(&path))?;
        match FileHeader::read(&*pack.file, KIND).map_err(Error::io(&path))? {
            Some(header) if header.version > VERSION => {
                Err(Error::Newer { path, found: header.version, known: VERSION })
            }
            Some(header) => Ok(Some(header.version)),
            None if self.length(number).map_err(Error::io(&path))? <= FILE_HEADER_BYTES => {
                write_header(&*pack.file, number)
                    .and_then(|()| self.disk.sync_dir(&self.dir))
                    .map_err(Error::io(&path))?;
                self.forget(number);
                Ok(Some(VERSION))
            }
            None => {
                tracing::warn!(
                    pack = number,
                    "the header of a pack is damaged; reading its records anyway"
                );
                Ok(None)
            }
        }
    }

    /// Writes records at the tail and syncs them.
    pub(super) fn write(&self, tail: Tail, parts: &[&[u8]]) -> io::Result<()> {
        let pack = self.pack(tail.pack)?;
        pack.file.write_parts_at(parts, tail.end)?;
        pack.file.sync()
    }

    /// Syncs a pack.
    pub(super) fn sync(&self, number: u32) -> io::Result<()> {
        self.pack(number)?.file.sync()
    }

    /// Truncates a pack, durably.
    pub(super) fn truncate(&self, tail: Tail) -> io::Result<()> {
        let pack = self.pack(tail.pack)?;
        pack.file.set_length(tail.end)?;
        pack.file.sync()
    }

    /// The size of a pack file.
    pub(super) fn length(&self, number: u32) -> io::Result<u64> {
        self.pack(number)?.file.length()
    }

    /// Reads only the end of the blob.
    pub(super) fn is_transient(&self, at: Location) -> io::Result<bool> {
        let length = at.length as usize;
        let Some(before) = length.checked_sub(TRAILER_BYTES) else { return Ok(false) };
        let offset = at.offset + OVERHEAD_BYTES + before as u64;
        match self.pack(at.pack).and_then(|pack| pack.file.bytes_at(TRAILER_BYTES, offset)) {
            Err(error) if is_gone(&error) => Ok(false),
            end => Ok(end?[..] == trailer(length)),
        }
    }

    /// Reads a blob; `None` if the bytes at that location are not this blob.
    pub(super) fn blob(
        &self,
        cid: &Cid,
        at: Location,
        check: IntegrityCheck,
    ) -> io::Result<Option<Bytes>> {
        let bytes = OVERHEAD_BYTES as usize + at.length as usize;
        let read = |pack: Arc<Pack>| Ok((pack.file.bytes_at(bytes, at.offset)?, pack.framing));
        let (record, framing) = match self.pack(at.pack).and_then(read) {
            Err(error) if is_gone(&error) => return Ok(None),
            other => other?,
        };
        let mut header = Bytes::from(record);
        let body = header.split_off(HEADER_BYTES as usize);
        let bytes = body.slice(CID_BYTES..);
        let is_valid = body[..CID_BYTES] == cid.to_bytes()
            && match check {
                IntegrityCheck::Cid => self.checked.matches(cid, &bytes),
                IntegrityCheck::Checksum => framing.is_valid(&header, &body),
            };
        Ok(is_valid.then_some(bytes))
    }

    /// The record at an offset and the size of its frame; `None` if the record is invalid.
    pub(super) fn record(&self, pack: u32, offset: u64) -> io::Result<Option<(Record, u64)>> {
        let pack = self.pack(pack)?;
        let Some(body) = pack.framing.read(&*pack.file, offset)? else { return Ok(None) };
        let bytes = HEADER_BYTES + body.len() as u64;
        Ok(Record::parse(body).map(|record| (record, bytes)))
    }

    /// Opens a pack, or returns it if it is open.
    pub(super) fn pack(&self, number: u32) -> io::Result<Arc<Pack>> {
        let mut open = lock(&self.open);
        if let Some(at) = open.iter().position(|(pack, _)| *pack == number) {
            let entry = open.remove(at).expect("it was found there");
            open.push_back(entry.clone());
            return Ok(entry.1);
        }
        let file = self.disk.open(&self.path(number), OpenMode::Existing)?;
        let pack = Arc::new(Pack::new(file, self.limit_bytes)?);
        if open.len() == MAX_OPEN_PACKS {
            open.pop_front();
        }
        open.push_back((number, pack.clone()));
        Ok(pack)
    }

    fn forget(&self, number: u32) {
        lock(&self.open).retain(|(pack, _)| *pack != number);
    }

    /// Free space on the disk of the packs, in bytes.
    pub(super) fn free_bytes(&self) -> io::Result<u64> {
        self.disk.free_bytes(&self.dir)
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(super) fn path(&self, number: u32) -> PathBuf {
        self.dir.join(format!("{number:08}.pack"))
    }
}

/// The salt of the frames of a pack.
fn salt(file: &dyn DiskFile) -> io::Result<u64> {
    if let Some(header) = FileHeader::read(file, KIND)? {
        return Ok(header.salt);
    }
    let mut magic = [0; 4];
    match file.read_at(&mut magic, FILE_HEADER_BYTES) {
        Ok(()) => Ok(Framing::salt_of(magic)),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(0),
        Err(error) => Err(error),
    }
}

/// Whether the error says that a file or a part of it is missing.
fn is_gone(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof)
}

/// The bytes of the first pack of a store, with records that have these bodies.
pub(super) fn encode(bodies: &[&[u8]], salt: u64) -> Vec<u8> {
    let header = FileHeader { version: VERSION, salt, number: 0 };
    let mut out = header.encode(KIND).to_vec();
    let framing = Framing::new(salt, u64::from(u32::MAX));
    bodies.iter().for_each(|body| framing.put(&mut out, &[body]));
    out
}

fn write_header(file: &dyn DiskFile, number: u32) -> io::Result<()> {
    let salt = RandomState::new().build_hasher().finish() & u64::from(u32::MAX);
    let header = FileHeader { version: VERSION, salt, number: u64::from(number) };
    file.write_at(&header.encode(KIND), 0)?;
    file.sync()
}
