//! Splits data into chunks, and chunks into scalars.

use crate::{Error, threads};
use curve25519_dalek::Scalar;
use std::io::{self, Read};

/// The commitment to this much data has 33 MiB.
pub const MAX_DATA_BYTES: u64 = 1 << 40;
/// Every number of this size is below the order of the group, so no two pieces give one scalar.
const SCALAR_DATA_BYTES: usize = 31;
/// Shorter chunks make a multi-scalar multiplication slower for each byte.
const MIN_CHUNK_SCALARS: u64 = 4_096;
/// Bounds a proof to 1 MiB.
const MAX_CHUNK_SCALARS: u64 = 32_768;
/// Chunks in memory for each thread.
const CHUNKS_PER_THREAD: usize = 4;

/// A commitment grows with the number of chunks and a proof with their length, so both are near the
/// square root of the data's size.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Layout {
    size_bytes: u64,
    pub(crate) chunk_scalars: usize,
    pub(crate) chunks: usize,
}

impl Layout {
    pub(crate) fn of(size_bytes: u64) -> Result<Self, Error> {
        if size_bytes > MAX_DATA_BYTES {
            return Err(Error::TooLarge(size_bytes));
        }
        let scalars = size_bytes.div_ceil(SCALAR_DATA_BYTES as u64).max(1);
        let length = scalars.isqrt().clamp(MIN_CHUNK_SCALARS, MAX_CHUNK_SCALARS).min(scalars);
        let chunks = scalars.div_ceil(length) as usize;
        Ok(Self { size_bytes, chunk_scalars: length as usize, chunks })
    }

    /// Passes a few chunks at a time to `take`, with the index of the first. Zeros fill the last chunk.
    pub(crate) fn read_chunks(
        self,
        data: &mut dyn Read,
        mut take: impl FnMut(usize, &[Chunk<'_>]),
    ) -> io::Result<()> {
        let chunk_bytes = self.chunk_scalars * SCALAR_DATA_BYTES;
        let batch = threads::count() * CHUNKS_PER_THREAD;
        let (mut buffer, mut left_bytes) = (Vec::new(), self.size_bytes);
        for first in (0..self.chunks).step_by(batch) {
            buffer.resize(batch.min(self.chunks - first) * chunk_bytes, 0);
            let length = left_bytes.min(buffer.len() as u64);
            let (content, padding) = buffer.split_at_mut(length as usize);
            data.read_exact(content)?;
            padding.fill(0);
            left_bytes -= length;
            let chunks: Vec<_> = buffer.chunks(chunk_bytes).map(Chunk).collect();
            take(first, &chunks);
        }
        Ok(())
    }
}

pub(crate) struct Chunk<'a>(&'a [u8]);

impl Chunk<'_> {
    pub(crate) fn scalar(&self, position: usize) -> Scalar {
        let (start, mut bytes) = (position * SCALAR_DATA_BYTES, [0; 32]);
        bytes[..SCALAR_DATA_BYTES].copy_from_slice(&self.0[start..start + SCALAR_DATA_BYTES]);
        Scalar::from_bytes_mod_order(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commitments_and_proofs_grow_with_the_square_root_of_the_size() {
        for (size_bytes, expected) in [
            (0, (1, 1)),
            (31, (1, 1)),
            (32, (2, 1)),
            (126_976, (4_096, 1)),
            (126_977, (4_096, 2)),
            (31_000_000_000, (31_622, 31_624)),
            (MAX_DATA_BYTES, (32_768, 1_082_402)),
        ] {
            let layout = Layout::of(size_bytes).unwrap();
            assert_eq!((layout.chunk_scalars, layout.chunks), expected, "{size_bytes}");
        }
        assert!(matches!(Layout::of(MAX_DATA_BYTES + 1), Err(Error::TooLarge(_))));
    }

    #[test]
    fn every_byte_is_in_its_chunk_also_after_the_first_batch() {
        let chunks = 2 * threads::count() * CHUNKS_PER_THREAD + 1;
        let data: Vec<u8> = (0..chunks * 62 - 5).map(|at| (at % 251) as u8 + 1).collect();
        let layout = Layout { size_bytes: data.len() as u64, chunk_scalars: 2, chunks };
        let mut found = Vec::new();
        let read = layout.read_chunks(&mut data.as_slice(), |first, batch| {
            assert_eq!(first * 62, found.len());
            for scalar in batch.iter().flat_map(|chunk| [chunk.scalar(0), chunk.scalar(1)]) {
                found.extend_from_slice(&scalar.as_bytes()[..SCALAR_DATA_BYTES]);
            }
        });
        read.unwrap();
        assert_eq!(found, [data, vec![0; 5]].concat());
    }
}
