//! Names pieces, and seals bytes into what the store keeps: compressed, and encrypted if there is a key.
//!
//! Sealed bytes are a method (0: none, 1: zstd) and the data. With a key they are a nonce, then that under
//! AES-256-GCM. The nonce is a keyed hash of the plain text, so that a repeated run makes the same blocks
//! and different texts never share a nonce.

use crate::format::{PLAIN_BYTES, malformed, too_many_files};
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use bytes::Bytes;
use client::Failure;
use identity::Digest;
use protocol::transient::{TRAILER_BYTES, trailer};
use zeroize::Zeroizing;

const STORED: u8 = 0;
const ZSTD: u8 = 1;
/// Begins a frame that zstd skips (RFC 8878, 3.1.2).
const SKIPPABLE_FRAME: u32 = 0x184d_2a50;
/// Higher levels save a few percent more and take twice as long.
const ZSTD_LEVEL: i32 = 1;

pub(crate) type SecretBytes = Zeroizing<[u8; 32]>;

pub(crate) struct ChunkCodec {
    id_key: SecretBytes,
    nonce_key: SecretBytes,
    cipher: Option<LessSafeKey>,
}

impl ChunkCodec {
    pub(crate) fn new(key: Option<&SecretBytes>) -> Self {
        let derive =
            |context| Zeroizing::new(blake3::derive_key(context, key.map_or(&[], |it| &it[..])));
        let cipher = key.map(|_| {
            let key = UnboundKey::new(&AES_256_GCM, &*derive("polity snapshot 1 cipher"));
            LessSafeKey::new(key.expect("the key has 32 bytes"))
        });
        Self {
            id_key: derive("polity snapshot 1 piece"),
            nonce_key: derive("polity snapshot 1 nonce"),
            cipher,
        }
    }

    pub(crate) fn id(&self, piece: &[u8]) -> Digest {
        Digest(blake3::keyed_hash(&self.id_key, piece).into())
    }

    /// Moves the cuts between pieces, whose sizes would otherwise tell which known file is encrypted.
    pub(crate) fn cut_seed(&self) -> u64 {
        let hash = blake3::derive_key("polity snapshot 1 cuts", &*self.id_key);
        u64::from_le_bytes(*hash.first_chunk().expect("a hash has 32 bytes"))
    }

    pub(crate) fn sealer(&self) -> Result<Sealer<'_>, Failure> {
        let compressor = zstd::bulk::Compressor::new(ZSTD_LEVEL).map_err(Failure::internal)?;
        Ok(Sealer { codec: self, compressor, compressed: Vec::new() })
    }

    pub(crate) fn open(&self, mut sealed: Bytes) -> Result<Bytes, Failure> {
        if let Some(cipher) = &self.cipher {
            let wrong = || malformed("a part was not encrypted with its key");
            let (nonce, rest) = sealed.split_first_chunk().ok_or_else(wrong)?;
            let nonce = Nonce::assume_unique_for_key(*nonce);
            let mut rest = rest.to_vec();
            let length =
                cipher.open_in_place(nonce, Aad::empty(), &mut rest).map_err(|_| wrong())?.len();
            sealed = Bytes::from(rest).slice(..length);
        }
        match sealed.split_first() {
            Some((&STORED, _)) => Ok(sealed.slice(1..)),
            Some((&ZSTD, frame)) => {
                let size = zstd::zstd_safe::get_frame_content_size(frame).ok().flatten();
                let size = size.filter(|size| *size <= PLAIN_BYTES as u64);
                let size = size.ok_or_else(|| malformed("a part has no size, or is too large"))?;
                zstd::bulk::decompress(frame, size as usize).map(Bytes::from).map_err(malformed)
            }
            _ => Err(malformed("a part is compressed in an unknown way")),
        }
    }
}

/// Seals on one thread, and keeps its buffers.
pub(crate) struct Sealer<'a> {
    codec: &'a ChunkCodec,
    compressor: zstd::bulk::Compressor<'static>,
    compressed: Vec<u8>,
}

impl Sealer<'_> {
    fn compress(&mut self, plain: &[u8]) -> Result<(), Failure> {
        if plain.len() > PLAIN_BYTES {
            return Err(too_many_files());
        }
        self.compressed.clear();
        self.compressed.reserve(zstd::zstd_safe::compress_bound(plain.len()));
        self.compressor
            .compress_to_buffer(plain, &mut self.compressed)
            .map_err(Failure::internal)?;
        Ok(())
    }

    /// Seals without a key, as a transient block. The salt keeps it apart from those of other runs, so
    /// no run counts on a block that is about to be freed.
    pub(crate) fn seal_transient(&mut self, plain: &[u8], salt: &Digest) -> Result<Bytes, Failure> {
        assert!(self.codec.cipher.is_none(), "transient blocks are not encrypted");
        self.compress(plain)?;
        let skipped = ((salt.0.len() + TRAILER_BYTES) as u32).to_le_bytes();
        let frame = [&SKIPPABLE_FRAME.to_le_bytes()[..], &skipped, &salt.0].concat();
        let trailer = trailer(1 + self.compressed.len() + frame.len() + TRAILER_BYTES);
        Ok([&[ZSTD][..], &self.compressed, &frame, &trailer].concat().into())
    }

    pub(crate) fn seal(&mut self, plain: &[u8]) -> Result<Bytes, Failure> {
        self.compress(plain)?;
        let (method, data) = match self.compressed.len() < plain.len() {
            true => (ZSTD, &self.compressed[..]),
            false => (STORED, plain),
        };
        let Some(cipher) = &self.codec.cipher else { return Ok([&[method], data].concat().into()) };
        let hash = blake3::Hasher::new_keyed(&self.codec.nonce_key)
            .update(&[method])
            .update(data)
            .finalize();
        let nonce: [u8; NONCE_LEN] = *hash.as_bytes().first_chunk().expect("a hash has 32 bytes");
        let mut sealed = Vec::with_capacity(NONCE_LEN + 1 + data.len() + AES_256_GCM.tag_len());
        [&nonce[..], &[method], data].iter().for_each(|part| sealed.extend_from_slice(part));
        let nonce = Nonce::assume_unique_for_key(nonce);
        let tag = cipher.seal_in_place_separate_tag(nonce, Aad::empty(), &mut sealed[NONCE_LEN..]);
        sealed.extend_from_slice(tag.map_err(Failure::internal)?.as_ref());
        Ok(sealed.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sealed_bytes_open_only_whole_and_with_their_key() {
        let [one, other] = [1, 2].map(|byte| ChunkCodec::new(Some(&Zeroizing::new([byte; 32]))));
        for plain in [&b""[..], b"a secret", &[7; 100_000]] {
            for codec in [&ChunkCodec::new(None), &one] {
                let sealed = codec.sealer().unwrap().seal(plain).unwrap();
                assert_eq!(codec.open(sealed).unwrap(), plain);
            }
            let sealed = one.sealer().unwrap().seal(plain).unwrap();
            assert!(sealed.len() < 100 && !sealed.windows(6).any(|part| part == b"secret"));
            assert!(other.open(sealed.clone()).is_err() && one.open(sealed.slice(1..)).is_err());
        }
        assert_ne!(one.id(b"a"), other.id(b"a"));
    }

    #[test]
    fn a_frame_that_unpacks_beyond_the_bound_is_refused() {
        let frame = zstd::bulk::compress(&vec![0; PLAIN_BYTES + 1], 1).unwrap();
        assert!(ChunkCodec::new(None).open([&[ZSTD], &frame[..]].concat().into()).is_err());
    }
}
