//! Quantises weights, and arranges them for the quantised product.

use crate::half::{f16_to_f32, f32_to_f16};

/// The number of values in a row that share a scale.
pub const BLOCK_COLUMNS: usize = 32;
/// The number of rows that [`Quantization::pack`] interleaves.
pub const GROUP_ROWS: usize = 16;
/// The longest row of the quantised product. It bounds the host's scratch memory.
pub const MAX_QUANTIZED_COLUMNS: usize = 1 << 17;

/// GGUF's Q8_0 and Q4_0: a block is an FP16 scale, followed by 32 integers of this many bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quantization {
    Q8 = 8,
    Q4 = 4,
}

impl Quantization {
    pub const fn block_bytes(self) -> usize {
        2 + 4 * self as usize
    }

    /// The size of a packed matrix, with its padding.
    pub fn packed_bytes(self, rows: u64, columns: u64) -> u64 {
        rows.div_ceil(GROUP_ROWS as u64)
            .saturating_mul(columns / BLOCK_COLUMNS as u64)
            .saturating_mul((GROUP_ROWS * self.block_bytes()) as u64)
    }

    /// Returns GGUF's blocks. Panics unless `values` are whole blocks.
    pub fn quantize(self, values: &[f32]) -> Vec<u8> {
        assert!(values.len().is_multiple_of(BLOCK_COLUMNS), "only whole blocks can be quantised");
        let mut blocks = Vec::with_capacity(values.len() / BLOCK_COLUMNS * self.block_bytes());
        for block in values.as_chunks::<BLOCK_COLUMNS>().0 {
            let extreme = block.iter().fold(0f32, |a, &b| if b.abs() > a.abs() { b } else { a });
            let scale = match self {
                Quantization::Q8 => extreme.abs() / 127.0,
                Quantization::Q4 => extreme / -8.0,
            };
            let inverse = if scale == 0.0 { 0.0 } else { 1.0 / scale };
            blocks.extend(f32_to_f16(scale).to_le_bytes());
            let nibble = |i: usize| ((block[i] * inverse + 8.5) as u8).min(15);
            match self {
                Quantization::Q8 => blocks.extend(block.map(|x| (x * inverse).round() as i8 as u8)),
                Quantization::Q4 => blocks.extend((0..16).map(|i| nibble(i) | nibble(i + 16) << 4)),
            }
        }
        blocks
    }

    /// Returns the values of GGUF's blocks. Panics unless the blocks are whole.
    pub fn dequantize(self, blocks: &[u8]) -> Vec<f32> {
        assert!(blocks.len().is_multiple_of(self.block_bytes()), "a block is cut off");
        let mut values = Vec::with_capacity(blocks.len() / self.block_bytes() * BLOCK_COLUMNS);
        for block in blocks.chunks(self.block_bytes()) {
            let scale = f16_to_f32(u16::from_le_bytes([block[0], block[1]]));
            let integers = (0..BLOCK_COLUMNS).map(|column| self.integer(column, |i| block[2 + i]));
            values.extend(integers.map(|integer| scale * f32::from(integer)));
        }
        values
    }

    /// Interleaves rows of GGUF's blocks, and pads them with zeros to a multiple of [`GROUP_ROWS`].
    /// A large matrix can be packed in pieces of whole groups. Panics unless the rows are whole.
    pub fn pack(self, blocks: &[u8], columns: usize) -> Vec<u8> {
        assert!(columns > 0 && columns.is_multiple_of(BLOCK_COLUMNS), "a row must be whole blocks");
        let row_bytes = columns / BLOCK_COLUMNS * self.block_bytes();
        assert!(blocks.len().is_multiple_of(row_bytes), "a row is cut off");
        let mut packed = vec![0; blocks.len().next_multiple_of(GROUP_ROWS * row_bytes)];
        for (index, row) in blocks.chunks(row_bytes).enumerate() {
            let lane = index % GROUP_ROWS;
            let targets =
                packed[(index - lane) * row_bytes..].chunks_mut(GROUP_ROWS * self.block_bytes());
            for (block, target) in row.chunks(self.block_bytes()).zip(targets) {
                target[2 * lane..][..2].copy_from_slice(&block[..2]);
                for (i, four) in block[2..].chunks_exact(4).enumerate() {
                    target[packed_position(lane, 4 * i)..][..4].copy_from_slice(four);
                }
            }
        }
        packed
    }

    /// One integer of a block. `byte` reads the bytes after the scale.
    pub(crate) fn integer(self, column: usize, byte: impl Fn(usize) -> u8) -> i8 {
        match self {
            Quantization::Q8 => byte(column) as i8,
            Quantization::Q4 => (byte(column % 16) >> (column / 16 * 4) & 15) as i8 - 8,
        }
    }
}

/// The position of a byte of one row's integers in a packed block.
pub(crate) const fn packed_position(lane: usize, byte: usize) -> usize {
    2 * GROUP_ROWS + (byte / 4 * GROUP_ROWS + lane) * 4 + byte % 4
}
