//! The ways in which published files store numbers.

use kernels::{Quantization, bf16_to_f32, f16_to_f32, f32_to_bf16, f32_to_f16};
use model_format::Precision;

/// The values for which the 4-bit integers of the IQ4 types stand.
const IQ4_LEVELS: [i8; 16] =
    [-127, -104, -83, -65, -49, -35, -22, -10, 1, 13, 25, 38, 53, 69, 89, 113];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    F32,
    F16,
    Bf16,
    Q8_0,
    Q4_0,
    Q4_1,
    Q5_0,
    Q5_1,
    Q2K,
    Q3K,
    Q4K,
    Q5K,
    Q6K,
    Iq4Nl,
    Iq4Xs,
}

impl Encoding {
    pub(super) fn from_gguf(number: u32) -> Option<Self> {
        Some(match number {
            0 => Self::F32,
            1 => Self::F16,
            2 => Self::Q4_0,
            3 => Self::Q4_1,
            6 => Self::Q5_0,
            7 => Self::Q5_1,
            8 => Self::Q8_0,
            10 => Self::Q2K,
            11 => Self::Q3K,
            12 => Self::Q4K,
            13 => Self::Q5K,
            14 => Self::Q6K,
            20 => Self::Iq4Nl,
            23 => Self::Iq4Xs,
            30 => Self::Bf16,
            _ => return None,
        })
    }

    /// The precision with the same bytes.
    pub(super) fn precision(self) -> Option<Precision> {
        match self {
            Self::F32 => Some(Precision::Fp32),
            Self::F16 => Some(Precision::Fp16),
            Self::Bf16 => Some(Precision::Bf16),
            Self::Q8_0 => Some(Precision::Int8),
            Self::Q4_0 => Some(Precision::Int4),
            _ => None,
        }
    }

    /// The numbers of values and of bytes in a block.
    pub(super) fn block(self) -> (usize, usize) {
        match self {
            Self::F32 => (1, 4),
            Self::F16 | Self::Bf16 => (1, 2),
            Self::Q8_0 => (32, 34),
            Self::Q4_0 | Self::Iq4Nl => (32, 18),
            Self::Q4_1 => (32, 20),
            Self::Q5_0 => (32, 22),
            Self::Q5_1 => (32, 24),
            Self::Q2K => (256, 84),
            Self::Q3K => (256, 110),
            Self::Q4K => (256, 144),
            Self::Q5K => (256, 176),
            Self::Q6K => (256, 210),
            Self::Iq4Xs => (256, 136),
        }
    }

    /// `None` if the size overflows, or if a row does not consist of whole blocks.
    pub(super) fn size_bytes(self, shape: &[u64]) -> Option<u64> {
        let (values, bytes) = self.block();
        let size = shape.iter().try_fold(bytes as u64, |size, count| size.checked_mul(*count))?;
        shape.last().unwrap_or(&1).is_multiple_of(values as u64).then_some(size / values as u64)
    }

    pub(super) fn decode(self, bytes: &[u8]) -> Vec<f32> {
        let halves = bytes.as_chunks().0.iter().map(|pair| u16::from_le_bytes(*pair));
        match self {
            Self::F32 => bytes.as_chunks().0.iter().map(|four| f32::from_le_bytes(*four)).collect(),
            Self::F16 => halves.map(f16_to_f32).collect(),
            Self::Bf16 => halves.map(bf16_to_f32).collect(),
            Self::Q8_0 => Quantization::Q8.dequantize(bytes),
            Self::Q4_0 => Quantization::Q4.dequantize(bytes),
            Self::Q4_1 => self.expand(bytes, [0, 2], |block, [scale, min], i| {
                scale * bits(&block[4..], 4, 16, i) + min
            }),
            Self::Q5_0 => self.expand(bytes, [0], |block, [scale], i| {
                scale * (bits(&block[6..], 4, 16, i) + 16.0 * bits(&block[2..], 1, 1, i) - 16.0)
            }),
            Self::Q5_1 => self.expand(bytes, [0, 2], |block, [scale, min], i| {
                scale * (bits(&block[8..], 4, 16, i) + 16.0 * bits(&block[4..], 1, 1, i)) + min
            }),
            Self::Q2K => self.expand(bytes, [80, 82], |block, [scale, min], i| {
                let [factor, offset] = [block[i / 16] & 15, block[i / 16] >> 4].map(f32::from);
                scale * factor * bits(&block[16..], 2, 32, i) - min * offset
            }),
            Self::Q3K => self.expand(bytes, [108], |block, [scale], i| {
                let factor =
                    bits(&block[96..], 4, 8, i / 16) + 16.0 * bits(&block[104..], 2, 4, i / 16);
                let integer = bits(&block[32..], 2, 32, i) + 4.0 * bits(block, 1, 32, i);
                scale * (factor - 32.0) * (integer - 4.0)
            }),
            Self::Q4K => self.expand(bytes, [0, 2], |block, [scale, min], i| {
                let [factor, offset] = six_bit_pair(&block[4..], i / 32);
                scale * factor * bits(&block[16..], 4, 32, i) - min * offset
            }),
            Self::Q5K => self.expand(bytes, [0, 2], |block, [scale, min], i| {
                let [factor, offset] = six_bit_pair(&block[4..], i / 32);
                let integer = bits(&block[48..], 4, 32, i) + 16.0 * bits(&block[16..], 1, 32, i);
                scale * factor * integer - min * offset
            }),
            Self::Q6K => self.expand(bytes, [208], |block, [scale], i| {
                let integer = bits(block, 4, 64, i) + 16.0 * bits(&block[128..], 2, 32, i);
                scale * f32::from(block[192 + i / 16] as i8) * (integer - 32.0)
            }),
            Self::Iq4Nl => {
                self.expand(bytes, [0], |block, [scale], i| scale * iq4_level(&block[2..], i))
            }
            Self::Iq4Xs => self.expand(bytes, [0], |block, [scale], i| {
                let factor =
                    bits(&block[4..], 4, 1, i / 32) + 16.0 * bits(&block[2..], 2, 1, i / 32);
                scale * (factor - 32.0) * iq4_level(&block[8..], i)
            }),
        }
    }

    /// Calls `value` with each block, its FP16 numbers at `offsets`, and each index in it.
    fn expand<const N: usize>(
        self,
        bytes: &[u8],
        offsets: [usize; N],
        value: impl Fn(&[u8], [f32; N], usize) -> f32,
    ) -> Vec<f32> {
        let (count, size) = self.block();
        let mut values = Vec::with_capacity(bytes.len() / size * count);
        for block in bytes.chunks_exact(size) {
            let half = |at: usize| f16_to_f32(u16::from_le_bytes([block[at], block[at + 1]]));
            let scales = offsets.map(half);
            values.extend((0..count).map(|index| value(block, scales, index)));
        }
        values
    }
}

/// An integer of `width` bits. Integers fill the low bits of `run` bytes, then their higher bits,
/// then the next `run` bytes.
#[inline(always)]
fn bits(bytes: &[u8], width: usize, run: usize, index: usize) -> f32 {
    let bit = index / run * width;
    f32::from(bytes[bit / 8 * run + index % run] >> (bit % 8) & ((1 << width) - 1))
}

fn iq4_level(bytes: &[u8], index: usize) -> f32 {
    IQ4_LEVELS[bits(bytes, 4, 16, index) as usize].into()
}

/// One of eight pairs in twelve bytes.
#[inline(always)]
fn six_bit_pair(bytes: &[u8], index: usize) -> [f32; 2] {
    let (first, second, third) = (bytes[index % 4], bytes[index % 4 + 4], bytes[index % 4 + 8]);
    match index {
        0..4 => [(first & 63).into(), (second & 63).into()],
        _ => [(first >> 6 << 4 | third & 15).into(), (second >> 6 << 4 | third >> 4).into()],
    }
}

/// The bytes as GGUF has them; `None` if a value is NaN, or too large for the precision.
pub(super) fn encode(values: &[f32], precision: Precision) -> Option<Vec<u8>> {
    const MAX_FP16: f32 = 65_504.0;
    let halves = |narrow: fn(f32) -> u16| {
        values.iter().map(|value| narrow(*value).to_le_bytes()).collect::<Vec<_>>().into_flattened()
    };
    let (bytes, max) = match precision {
        Precision::Fp32 => {
            let words: Vec<_> = values.iter().map(|value| value.to_le_bytes()).collect();
            (words.into_flattened(), f32::MAX)
        }
        Precision::Fp16 => (halves(f32_to_f16), MAX_FP16),
        Precision::Bf16 => (halves(f32_to_bf16), bf16_to_f32(0x7f7f)),
        Precision::Int8 => (Quantization::Q8.quantize(values), MAX_FP16 * 127.0),
        Precision::Int4 => (Quantization::Q4.quantize(values), MAX_FP16 * 8.0),
    };
    values.iter().all(|value| value.abs() <= max).then_some(bytes)
}

#[cfg(test)]
mod tests {
    use super::Encoding;

    /// The digests are those of `dequantize` in llama.cpp's Python package.
    #[test]
    fn quantised_blocks_have_the_values_that_llama_cpp_gives_them() {
        for (number, expected) in [
            (2, 0x6a88_0b28_99e0_8000),
            (3, 0xcd09_1c51_1f5e_0238),
            (6, 0x5c8b_ce31_b0d1_3c00),
            (7, 0x1db2_974c_d74a_b190),
            (8, 0x1a6a_2286_a61f_a940),
            (10, 0xb25c_4db5_c600_1f34),
            (11, 0xd227_d2e7_8905_1100),
            (12, 0xf376_77da_5530_6c8d),
            (13, 0x5aab_6d22_dfc3_bf08),
            (14, 0x81a0_5fde_b548_6056),
            (20, 0x4894_0e68_214f_2380),
            (23, 0x104a_2975_217e_cfbc),
        ] {
            let encoding = Encoding::from_gguf(number).expect("a supported type");
            let bytes = (0..2 * encoding.block().1).map(|i| ((i * i * 7 + i * 29 + 1) % 251) as u8);
            let values = encoding.decode(&bytes.collect::<Vec<_>>());
            let add = |sum: u64, x: &f32| sum.wrapping_mul(31).wrapping_add(x.to_bits().into());
            assert_eq!(values.iter().fold(0, add), expected, "{encoding:?}");
        }
    }
}
