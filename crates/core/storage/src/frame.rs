//! Checksummed frames in a file, with which packs and journals stay readable after a crash.
//!
//! A file begins with a header: 8 bytes that name its kind, its version (u32), a salt (u64), a
//! number (u64) and the CRC-32 of all that (u32). Frames follow: a magic number (u32, mixed with
//! the salt), the length of the body (u32), the CRC-32 of salt, length and body (u32), and the
//! body. All numbers are little endian. An author of content who does not know the salt cannot
//! write a body that contains a valid frame.

use bytes::Bytes;
use disk::DiskFile;
use std::io;

/// Bytes before the first frame.
pub(crate) const FILE_HEADER_BYTES: u64 = 32;
/// Bytes of a frame before its body.
pub(crate) const HEADER_BYTES: u64 = 12;
const MAGIC: u32 = 0x4c50_46f5;
/// Bytes that [`Framing::find`] reads at a time.
const WINDOW_BYTES: usize = 1 << 20;

/// The first bytes of a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct FileHeader {
    pub(crate) version: u32,
    pub(crate) salt: u64,
    pub(crate) number: u64,
}

impl FileHeader {
    pub(crate) fn encode(&self, kind: &[u8; 8]) -> [u8; FILE_HEADER_BYTES as usize] {
        let mut out = [0; FILE_HEADER_BYTES as usize];
        out[..8].copy_from_slice(kind);
        out[8..12].copy_from_slice(&self.version.to_le_bytes());
        out[12..20].copy_from_slice(&self.salt.to_le_bytes());
        out[20..28].copy_from_slice(&self.number.to_le_bytes());
        let crc = crc32fast::hash(&out[..28]);
        out[28..].copy_from_slice(&crc.to_le_bytes());
        out
    }

    /// Reads the header; `None` if the file has no valid one.
    pub(crate) fn read(file: &dyn DiskFile, kind: &[u8; 8]) -> io::Result<Option<Self>> {
        let mut bytes = [0; FILE_HEADER_BYTES as usize];
        match file.read_at(&mut bytes, 0) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
            Err(error) => return Err(error),
        }
        let is_valid = bytes[..8] == *kind && u32_at(&bytes, 28) == crc32fast::hash(&bytes[..28]);
        let header = Self {
            version: u32_at(&bytes, 8),
            salt: u64_at(&bytes, 12),
            number: u64_at(&bytes, 20),
        };
        Ok(is_valid.then_some(header))
    }
}

/// The little-endian number at an offset that is known to be in range.
pub(crate) fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

/// The little-endian number at an offset that is known to be in range.
pub(crate) fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

/// Writes and reads the frames of one file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Framing {
    salt: u64,
    /// Longest body, in bytes.
    limit_bytes: u64,
}

impl Framing {
    pub(crate) fn new(salt: u64, limit_bytes: u64) -> Self {
        Self { salt, limit_bytes }
    }

    /// Appends a frame. Its body is the concatenation of `parts`.
    pub(crate) fn put(&self, out: &mut Vec<u8>, parts: &[&[u8]]) {
        let length: usize = parts.iter().map(|part| part.len()).sum();
        let length = u32::try_from(length).expect("bodies are checked against the limit before");
        out.extend(self.magic().to_le_bytes());
        out.extend(length.to_le_bytes());
        out.extend(self.checksum(length, parts).to_le_bytes());
        parts.iter().for_each(|part| out.extend_from_slice(part));
    }

    /// The length of the body, if `header` could be the header of a frame of this file.
    pub(crate) fn length(&self, header: &[u8]) -> Option<u64> {
        let length = u64::from(u32_at(header, 4));
        (u32_at(header, 0) == self.magic() && length <= self.limit_bytes).then_some(length)
    }

    /// Whether the checksum in the header fits the body.
    pub(crate) fn is_valid(&self, header: &[u8], body: &[u8]) -> bool {
        u32_at(header, 8) == self.checksum(u32_at(header, 4), &[body])
    }

    /// The body of the frame at `at`; `None` if there is no complete, valid frame.
    pub(crate) fn read(&self, file: &dyn DiskFile, at: u64) -> io::Result<Option<Bytes>> {
        let mut header = [0; HEADER_BYTES as usize];
        if !read_full(file, &mut header, at)? {
            return Ok(None);
        }
        let Some(length) = self.length(&header) else { return Ok(None) };
        if file.length()? < at + HEADER_BYTES + length {
            return Ok(None);
        }
        let mut body = vec![0; length as usize];
        let is_whole = read_full(file, &mut body, at + HEADER_BYTES)?;
        Ok((is_whole && self.is_valid(&header, &body)).then(|| body.into()))
    }

    /// The first offset from `from` on at which a complete, valid frame begins.
    pub(crate) fn find(&self, file: &dyn DiskFile, mut from: u64) -> io::Result<Option<u64>> {
        let end = file.length()?;
        let magic = self.magic().to_le_bytes();
        while from + HEADER_BYTES <= end {
            let mut window = vec![0; WINDOW_BYTES.min((end - from) as usize)];
            if !read_full(file, &mut window, from)? {
                return Ok(None);
            }
            for at in 0..=window.len() - magic.len() {
                let is_frame = window[at..].starts_with(&magic)
                    && self.read(file, from + at as u64)?.is_some();
                if is_frame {
                    return Ok(Some(from + at as u64));
                }
            }
            // Windows overlap, so that no magic number is cut in two.
            from += (window.len() - magic.len() + 1) as u64;
        }
        Ok(None)
    }

    /// The header of a frame whose body has this length and this CRC-32.
    pub(crate) fn header(
        &self,
        length: u32,
        body: &crc32fast::Hasher,
    ) -> [u8; HEADER_BYTES as usize] {
        let mut hasher = self.hasher(length);
        hasher.combine(body);
        let mut header = [0; HEADER_BYTES as usize];
        header[..4].copy_from_slice(&self.magic().to_le_bytes());
        header[4..8].copy_from_slice(&length.to_le_bytes());
        header[8..].copy_from_slice(&hasher.finalize().to_le_bytes());
        header
    }

    /// The salt of the file, from the first bytes of a frame. Right only for salts of 32 bits.
    pub(crate) fn salt_of(magic: [u8; 4]) -> u64 {
        u64::from(u32::from_le_bytes(magic) ^ MAGIC)
    }

    fn magic(&self) -> u32 {
        MAGIC ^ self.salt as u32
    }

    fn hasher(&self, length: u32) -> crc32fast::Hasher {
        let mut hasher = crc32fast::Hasher::new();
        hasher.update(&self.salt.to_le_bytes());
        hasher.update(&length.to_le_bytes());
        hasher
    }

    fn checksum(&self, length: u32, parts: &[&[u8]]) -> u32 {
        let mut hasher = self.hasher(length);
        parts.iter().for_each(|part| hasher.update(part));
        hasher.finalize()
    }
}

/// The CRC-32 of a body, for [`Framing::header`].
pub(crate) fn checksum(parts: &[&[u8]]) -> crc32fast::Hasher {
    let mut hasher = crc32fast::Hasher::new();
    parts.iter().for_each(|part| hasher.update(part));
    hasher
}

/// Fills `out` from the file; false if the file ends before that.
fn read_full(file: &dyn DiskFile, out: &mut [u8], at: u64) -> io::Result<bool> {
    match file.read_at(out, at) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs::File, io::Write};

    fn file(bytes: &[u8]) -> File {
        let mut file = tempfile::tempfile().expect("a file");
        file.write_all(bytes).expect("written");
        file
    }

    #[test]
    fn a_frame_has_these_bytes() {
        let mut out = Vec::new();
        Framing::new(0, 100).put(&mut out, &[b"ab", b"c"]);
        let mut sum = crc32fast::Hasher::new();
        sum.update(b"\0\0\0\0\0\0\0\0\x03\0\0\0abc");
        let expected = [b"\xf5FPL\x03\0\0\0", &sum.finalize().to_le_bytes()[..], b"abc"].concat();
        assert_eq!(out, expected);
    }

    #[test]
    fn a_header_can_be_made_from_the_checksum_of_the_body() {
        let framing = Framing::new(0x1234_5678, 100);
        let mut out = Vec::new();
        framing.put(&mut out, &[b"ab", b"c"]);
        assert_eq!(framing.header(3, &checksum(&[b"a", b"bc"]))[..], out[..12]);
        assert_eq!(Framing::salt_of(out[..4].try_into().expect("four bytes")), 0x1234_5678);
    }

    #[test]
    fn a_file_header_is_read_back_and_a_damaged_one_is_not() {
        let header = FileHeader { version: 1, salt: 7, number: 9 };
        let mut bytes = header.encode(b"plt-test");
        let read = |bytes: &[u8]| FileHeader::read(&file(bytes), b"plt-test").expect("readable");
        assert_eq!(read(&bytes), Some(header));
        assert_eq!(read(&bytes[..31]), None);
        bytes[9] ^= 1;
        assert_eq!(read(&bytes), None);
    }

    #[test]
    fn a_cut_or_damaged_frame_is_rejected_and_the_next_one_is_found() {
        let framing = Framing::new(0xabcd_0123_4567_89ef, 100);
        let mut good = Vec::new();
        framing.put(&mut good, &[b"one"]);
        let second = good.len();
        framing.put(&mut good, &[b"two"]);
        let read = |bytes: &[u8], at| framing.read(&file(bytes), at).expect("readable");
        assert_eq!(read(&good, 0).as_deref(), Some(&b"one"[..]));
        assert_eq!(read(&good, second as u64).as_deref(), Some(&b"two"[..]));
        for bit in 0..second * 8 {
            let mut bad = good.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(read(&bad, 0), None, "bit {bit}");
            assert_eq!(framing.find(&file(&bad), 0).expect("readable"), Some(second as u64));
        }
        for cut in 0..second {
            assert_eq!(read(&good[..cut], 0), None);
            assert_eq!(framing.find(&file(&good[..cut]), 0).expect("readable"), None);
        }
    }

    #[test]
    fn a_body_made_without_the_salt_contains_no_valid_frame() {
        let mut forged = Vec::new();
        Framing::new(1, 100).put(&mut forged, &[b"forged"]);
        assert_eq!(Framing::new(2, 100).find(&file(&forged), 0).expect("readable"), None);
    }
}
