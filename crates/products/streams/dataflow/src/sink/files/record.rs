//! The durable record of a file sink's completed writes and of its pending change.
//!
//! Two files take turns, so that a torn write leaves the previous record. Each has a CRC-32 of the
//! rest, three little-endian `u64` (sequence number, bytes of the JSON, bytes of the text), the record
//! as JSON, and the text that is being appended.

use disk::{Disk, DiskFile, OpenMode, RealDisk};
use serde::{Deserialize, Serialize};
use std::{io, path::Path, sync::Arc};

const NAMES: [&str; 2] = ["record-0", "record-1"];

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) lines: u64,
    /// The first of these lines went to an earlier address that was not a file.
    #[serde(default)]
    pub(super) lines_elsewhere: u64,
    pub(super) correction: u64,
    /// The latest segments, which end with the last line.
    pub(super) segments: Vec<Segment>,
    /// The segment that is being appended. It does not count yet.
    pub(super) appending: Option<Segment>,
    /// Segments that are being cut off their files, in this order. They no longer count.
    pub(super) cutting: Vec<Segment>,
}

/// Consecutive lines of the stream in one file.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Segment {
    pub(super) path: String,
    pub(super) start: u64,
    pub(super) end: u64,
    pub(super) lines: u64,
    /// Of the file up to the end of the segment; while the segment is being appended, up to its start.
    pub(super) fingerprint: Option<u32>,
    /// Whether its lines are rows, which can have line breaks between quotes. The first segment of a
    /// file includes the header.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_csv: bool,
}

pub(super) struct RecordStore {
    files: [Arc<dyn DiskFile>; 2],
    sequence: u64,
}

impl RecordStore {
    /// Returns the latest record with its text.
    pub(super) fn open(directory: &Path) -> io::Result<(Self, Record, Vec<u8>)> {
        let open = |name| RealDisk.open(&directory.join(name), OpenMode::Any);
        let files = [open(NAMES[0])?, open(NAMES[1])?];
        RealDisk.sync_dir(directory)?;
        let mut contents = Vec::new();
        for file in &files {
            file.sync()?;
            contents.push(file.bytes_at(file.length()? as usize, 0)?);
        }
        let latest = contents.iter().filter_map(|bytes| parse(bytes)).max_by_key(|found| found.0);
        match latest {
            Some((sequence, json, text)) => {
                Ok((Self { files, sequence }, serde_json::from_slice(json)?, text.to_vec()))
            }
            // The first record goes to the second file, and may be torn.
            None if contents[0].is_empty() => {
                Ok((Self { files, sequence: 0 }, Record::default(), Vec::new()))
            }
            None => Err(io::Error::other("the record of the sink is damaged; start the flow over")),
        }
    }

    pub(super) fn save(&mut self, record: &Record, text: &[u8]) -> io::Result<()> {
        let json = serde_json::to_vec(record)?;
        let sequence = self.sequence + 1;
        let numbers = [sequence, json.len() as u64, text.len() as u64].map(u64::to_le_bytes);
        let head = [numbers.as_flattened(), &json].concat();
        let mut checksum = crc32fast::Hasher::new();
        checksum.update(&head);
        checksum.update(text);
        let file = &self.files[(sequence % 2) as usize];
        file.write_parts_at(&[&checksum.finalize().to_le_bytes(), &head, text], 0)?;
        file.sync()?;
        self.sequence = sequence;
        Ok(())
    }
}

fn parse(bytes: &[u8]) -> Option<(u64, &[u8], &[u8])> {
    let (checksum, covered) = bytes.split_first_chunk()?;
    let (sequence, rest) = covered.split_first_chunk()?;
    let (json_bytes, rest) = rest.split_first_chunk()?;
    let (text_bytes, rest) = rest.split_first_chunk()?;
    let (json, rest) = rest.split_at_checked(u64::from_le_bytes(*json_bytes) as usize)?;
    let (text, rest) = rest.split_at_checked(u64::from_le_bytes(*text_bytes) as usize)?;
    let is_whole =
        crc32fast::hash(&covered[..covered.len() - rest.len()]).to_le_bytes() == *checksum;
    is_whole.then_some((u64::from_le_bytes(*sequence), json, text))
}
