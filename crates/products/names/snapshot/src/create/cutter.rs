//! Cuts a stream into pieces at places that depend on its content, so that an insertion moves few cuts.

use bytes::Bytes;
use fastcdc::v2020::{FastCDC, Normalization};
use std::io::{self, Read};

/// The minimum, average and maximum size of a piece, in bytes.
#[derive(Clone, Copy)]
pub(super) struct Sizes(usize, usize, usize);

pub(super) const FILE_PIECES: Sizes = Sizes(256 << 10, 512 << 10, 2 << 20);
/// Every changed file changes the index, so its pieces are small.
pub(super) const INDEX_PIECES: Sizes = Sizes(4 << 10, 16 << 10, 64 << 10);
/// A file of this size is one piece, and shares its chunk with others.
pub(super) const SMALL_FILE_BYTES: u64 = FILE_PIECES.0 as u64;

impl Sizes {
    /// A changed page costs a piece, so those of a state are small. They grow beyond 8 GiB, because
    /// every piece takes memory and room in the index.
    pub(super) fn of_state(size_bytes: u64) -> Self {
        let factor = size_bytes.div_ceil(8 << 30).min(32).next_power_of_two() as usize;
        Self(factor * (4 << 10), factor * (16 << 10), factor * (32 << 10))
    }

    pub(super) fn min_bytes(self) -> usize {
        self.0
    }

    pub(super) fn max_bytes(self) -> usize {
        self.2
    }
}

pub(super) struct Cutter<R> {
    reader: R,
    sizes: Sizes,
    seed: u64,
    buffer: Bytes,
    has_ended: bool,
}

impl Cutter<io::Empty> {
    pub(super) fn of_bytes(buffer: Bytes, sizes: Sizes, seed: u64) -> Self {
        Self { reader: io::empty(), sizes, seed, buffer, has_ended: true }
    }
}

impl<R: Read> Cutter<R> {
    pub(super) fn new(reader: R, sizes: Sizes, seed: u64) -> Self {
        Self { reader, sizes, seed, buffer: Bytes::new(), has_ended: false }
    }

    pub(super) fn next_piece(&mut self) -> io::Result<Option<Bytes>> {
        let Sizes(min, average, max) = self.sizes;
        if self.buffer.len() < max && !self.has_ended {
            let mut filled = Vec::with_capacity(4 * max);
            filled.extend_from_slice(&self.buffer);
            let room = 4 * max - filled.len();
            self.has_ended =
                self.reader.by_ref().take(room as u64).read_to_end(&mut filled)? < room;
            self.buffer = filled.into();
        }
        let mut cuts = FastCDC::with_level_and_seed(
            &self.buffer,
            min,
            average,
            max,
            Normalization::Level1,
            self.seed,
        );
        let length = cuts.next().map(|piece| piece.length);
        Ok(length.map(|length| self.buffer.split_to(length)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_insertion_changes_few_pieces() {
        let mut data = vec![0; 2 << 20];
        blake3::Hasher::new().finalize_xof().fill(&mut data);
        let pieces = |data: &[u8]| {
            let mut cutter = Cutter::new(data, INDEX_PIECES, 7);
            std::iter::from_fn(|| cutter.next_piece().unwrap()).collect::<Vec<_>>()
        };
        let before = pieces(&data);
        assert_eq!(before.concat(), data);
        data.splice(500_000..500_000, *b"new");
        let new = pieces(&data).into_iter().filter(|piece| !before.contains(piece)).count();
        assert!(before.len() > 50 && (1..=3).contains(&new), "{new} of {}", before.len());
    }
}
