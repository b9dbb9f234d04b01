//! The reader of packs as a list of decoders, in the same form as the list of `protocol`. The
//! fuzzer uses it, too.
//!
//! Whatever the input is, the reader must not panic, and every record that it returns must be in
//! the file.

use objects::{Cid, Codec};
use storage::PackImage;

/// Returns whether some bytes contain a record. Panics if the reader is wrong.
pub(crate) type Decoder = fn(&[u8]) -> bool;

pub(crate) const DECODERS: &[(&str, Decoder)] =
    &[("pack", pack), ("pack_records", records), ("pack_tail", tail)];

/// Size of the largest record.
const RECORD_BYTES: u64 = 1 << 20;
/// Size of the file header.
const HEADER_BYTES: usize = 32;
const SALT: u32 = 0x5eed;

/// Takes any bytes as a pack.
fn pack(bytes: &[u8]) -> bool {
    let image = PackImage::new(bytes.to_vec(), RECORD_BYTES).expect("memory");
    let found = image.records().expect("memory");
    let mut end = HEADER_BYTES as u64;
    for record in &found {
        assert!(record.offset >= end && record.end > record.offset, "records do not overlap");
        end = record.end;
        if let Some((cid, blob)) = &record.blob {
            let place = usize::try_from(record.end).expect("a place") - blob.len();
            assert_eq!(bytes[place - 36..place], cid.to_bytes(), "its CID is in front of it");
            assert_eq!(bytes[place..][..blob.len()], blob[..]);
        }
    }
    assert!(found.is_empty() || end <= bytes.len() as u64, "the last record ends within the file");
    !found.is_empty()
}

/// Puts any bytes behind a valid header and a valid record.
fn tail(bytes: &[u8]) -> bool {
    let first = [&Cid::of(Codec::Raw, b"first").to_bytes()[..], b"first"].concat();
    let mut file = PackImage::write(&[&first], SALT);
    let before = file.len() as u64;
    file.extend_from_slice(bytes);
    assert!(pack(&file), "a valid record is found whatever follows it");
    let image = PackImage::new(file, RECORD_BYTES).expect("memory");
    image.records().expect("memory").iter().any(|record| record.offset >= before)
}

/// Takes any bytes as bodies of records with valid checksums. A byte before each body has its
/// length.
fn records(bytes: &[u8]) -> bool {
    let (mut bodies, mut left) = (Vec::new(), bytes);
    while let Some((length, rest)) = left.split_first() {
        let (body, rest) = rest.split_at(rest.len().min(usize::from(*length)));
        bodies.push(body);
        left = rest;
    }
    let file = PackImage::write(&bodies, SALT);
    pack(&file);
    let image = PackImage::new(file, RECORD_BYTES).expect("memory");
    let found = image.records().expect("memory");
    let blobs = found.iter().filter_map(|record| record.blob.as_ref());
    for (cid, blob) in blobs {
        let whole = [&cid.to_bytes()[..], blob].concat();
        assert!(bodies.contains(&&whole[..]), "every record that is read was written");
    }
    found.len() == bodies.len() && !bodies.is_empty()
}
