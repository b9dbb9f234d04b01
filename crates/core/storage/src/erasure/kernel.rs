//! Multiplies matrices over GF(2⁸) with long rows of bytes, with the fastest instructions that the
//! processor has.
//!
//! This is the only file of the crate that calls `unsafe` functions: loads and stores of vectors,
//! each on an array of exactly their length, and functions that need processor features which were
//! detected before. Everything else works on checked slices. All kernels give the same bytes, which
//! a property test checks.
#![allow(unsafe_code)]

use super::{field::mul, matrix::Matrix};

/// Rows of results that one pass over the sources computes.
const ROWS_AT_ONCE: usize = 6;
/// Bytes of all sources together that one pass reads before the next pass reads them again. They
/// stay in the first-level cache in between.
const BLOCK_BYTES: usize = 32 << 10;

/// The instructions that do the multiplication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kernel {
    /// Needs no special feature of the processor.
    Portable,
    /// x86-64: looks up products in two tables of 16 bytes.
    #[cfg(target_arch = "x86_64")]
    Avx2,
    /// x86-64: multiplies with bit matrices, 32 bytes at a time.
    #[cfg(target_arch = "x86_64")]
    GfniAvx2,
    /// x86-64: multiplies with bit matrices, 64 bytes at a time.
    #[cfg(target_arch = "x86_64")]
    GfniAvx512,
    /// aarch64: looks up products in two tables of 16 bytes.
    #[cfg(target_arch = "aarch64")]
    Neon,
}

impl Kernel {
    /// The kernels that this processor supports, the fastest last.
    pub(super) fn available() -> Vec<Self> {
        let mut kernels = vec![Self::Portable];
        #[cfg(target_arch = "x86_64")]
        {
            if is_x86_feature_detected!("avx2") {
                kernels.push(Self::Avx2);
                if is_x86_feature_detected!("gfni") {
                    kernels.push(Self::GfniAvx2);
                    if is_x86_feature_detected!("avx512f") {
                        kernels.push(Self::GfniAvx512);
                    }
                }
            }
        }
        #[cfg(target_arch = "aarch64")]
        {
            if std::arch::is_aarch64_feature_detected!("neon") {
                kernels.push(Self::Neon);
            }
        }
        kernels
    }
}

/// A matrix, prepared for the kernels. The cells are ordered by column (source), then by row
/// (result).
#[derive(Debug)]
pub(super) struct Tables {
    rows: usize,
    columns: usize,
    /// For each cell, the multiplication with it as a bit matrix, in the layout of GF2P8AFFINEQB.
    #[cfg_attr(not(target_arch = "x86_64"), expect(dead_code))]
    bits: Vec<u64>,
    /// For each cell, its products with the low half of a byte, then with the high half.
    halves: Vec<[[u8; 16]; 2]>,
}

impl Tables {
    /// Prepares a matrix, of which only some columns are used.
    pub(super) fn of(matrix: &Matrix, columns: &[usize]) -> Self {
        let rows = matrix.rows();
        let (mut bits, mut halves) = (Vec::new(), Vec::new());
        for column in columns {
            for row in 0..rows {
                let cell = matrix.row(row)[*column];
                bits.push(bit_matrix(cell));
                halves.push(half_products(cell));
            }
        }
        Self { rows, columns: columns.len(), bits, halves }
    }
}

/// Layout of the bit matrix, from the Intel SDM, GF2P8AFFINEQB: bit i of the result is the parity
/// of byte 7 − i of the matrix and the operand.
fn bit_matrix(cell: u8) -> u64 {
    let mut bytes = [0; 8];
    for column in 0..8 {
        let product = mul(cell, 1 << column);
        for row in 0..8 {
            if product & (1 << row) != 0 {
                bytes[7 - row] |= 1 << column;
            }
        }
    }
    u64::from_le_bytes(bytes)
}

fn half_products(cell: u8) -> [[u8; 16]; 2] {
    let mut products = [[0; 16]; 2];
    for half in 0..16_u8 {
        products[0][usize::from(half)] = mul(cell, half);
        products[1][usize::from(half)] = mul(cell, half << 4);
    }
    products
}

/// Multiplies the matrix with the sources: every result becomes the sum of the products of its row
/// with the sources.
///
/// # Panics
/// If sources and results do not fit the matrix or differ in length, or if the processor does not
/// support the kernel.
pub(super) fn multiply(
    kernel: Kernel,
    tables: &Tables,
    sources: &[&[u8]],
    results: &mut [&mut [u8]],
) {
    let length = results.first().map_or(0, |result| result.len());
    assert!(sources.len() == tables.columns && results.len() == tables.rows);
    assert!(sources.iter().all(|source| source.len() == length));
    assert!(results.iter().all(|result| result.len() == length));
    let done = match kernel {
        Kernel::Portable => 0,
        #[cfg(target_arch = "x86_64")]
        Kernel::Avx2 => {
            assert!(is_x86_feature_detected!("avx2"));
            // SAFETY: the feature is there.
            blocks(tables, sources, results, |part| unsafe { x86::avx2(part) })
        }
        #[cfg(target_arch = "x86_64")]
        Kernel::GfniAvx2 => {
            assert!(is_x86_feature_detected!("avx2") && is_x86_feature_detected!("gfni"));
            // SAFETY: the features are there.
            blocks(tables, sources, results, |part| unsafe { x86::gfni256(part) })
        }
        #[cfg(target_arch = "x86_64")]
        Kernel::GfniAvx512 => {
            assert!(is_x86_feature_detected!("avx512f") && is_x86_feature_detected!("gfni"));
            // SAFETY: the features are there.
            blocks(tables, sources, results, |part| unsafe { x86::gfni512(part) })
        }
        #[cfg(target_arch = "aarch64")]
        Kernel::Neon => {
            assert!(std::arch::is_aarch64_feature_detected!("neon"));
            // SAFETY: the feature is there.
            blocks(tables, sources, results, |part| unsafe { arm::neon(part) })
        }
    };
    portable(tables, sources, results, done);
}

/// The input of one pass: up to [`ROWS_AT_ONCE`] results, over some blocks of `N` bytes.
struct Part<'a, 'b, const N: usize> {
    tables: &'a Tables,
    sources: &'a [&'a [[u8; N]]],
    results: &'a mut [&'b mut [[u8; N]]],
    /// The row of the matrix that belongs to the first of these results.
    first: usize,
    from: usize,
    to: usize,
}

/// Runs all passes over the complete blocks of `N` bytes. Returns how many bytes they covered.
fn blocks<const N: usize>(
    tables: &Tables,
    sources: &[&[u8]],
    results: &mut [&mut [u8]],
    mut pass: impl FnMut(Part<'_, '_, N>),
) -> usize {
    let sources: Vec<&[[u8; N]]> = sources.iter().map(|source| source.as_chunks().0).collect();
    let mut results: Vec<&mut [[u8; N]]> =
        results.iter_mut().map(|result| result.as_chunks_mut().0).collect();
    let total = results.first().map_or(0, |result| result.len());
    let passes = tables.rows.div_ceil(ROWS_AT_ONCE).max(1);
    let rows = tables.rows.div_ceil(passes).max(1);
    // With a single pass no source is read twice, so there is no need to split.
    let step = match passes {
        1 => total.max(1),
        _ => (BLOCK_BYTES / N / tables.columns.max(1)).max(8),
    };
    for from in (0..total).step_by(step) {
        let to = (from + step).min(total);
        for (at, results) in results.chunks_mut(rows).enumerate() {
            pass(Part { tables, sources: &sources, results, first: at * rows, from, to });
        }
    }
    total * N
}

/// Computes the results from byte `from` on, one byte at a time.
fn portable(tables: &Tables, sources: &[&[u8]], results: &mut [&mut [u8]], from: usize) {
    for (row, result) in results.iter_mut().enumerate() {
        result[from..].fill(0);
        for (column, source) in sources.iter().enumerate() {
            let [low, high] = &tables.halves[column * tables.rows + row];
            for (sum, byte) in result[from..].iter_mut().zip(&source[from..]) {
                *sum ^= low[usize::from(byte & 15)] ^ high[usize::from(byte >> 4)];
            }
        }
    }
}

#[cfg(target_arch = "x86_64")]
mod x86 {
    //! The kernels for x86-64.

    use super::Part;
    use std::arch::x86_64::{
        __m128i, __m256i, __m512i, _mm_loadu_si128, _mm256_and_si256, _mm256_broadcastsi128_si256,
        _mm256_gf2p8affine_epi64_epi8, _mm256_loadu_si256, _mm256_set1_epi8, _mm256_set1_epi64x,
        _mm256_setzero_si256, _mm256_shuffle_epi8, _mm256_srli_epi64, _mm256_storeu_si256,
        _mm256_xor_si256, _mm512_gf2p8affine_epi64_epi8, _mm512_loadu_si512, _mm512_set1_epi64,
        _mm512_setzero_si512, _mm512_storeu_si512, _mm512_xor_si512,
    };

    #[inline]
    #[target_feature(enable = "avx512f")]
    fn load512(bytes: &[u8; 64]) -> __m512i {
        // SAFETY: the array has the 64 bytes that are read; they need no alignment.
        unsafe { _mm512_loadu_si512(bytes.as_ptr().cast()) }
    }

    #[inline]
    #[target_feature(enable = "avx512f")]
    fn store512(bytes: &mut [u8; 64], vector: __m512i) {
        // SAFETY: the array has the 64 bytes that are written; they need no alignment.
        unsafe { _mm512_storeu_si512(bytes.as_mut_ptr().cast(), vector) }
    }

    #[inline]
    #[target_feature(enable = "avx2")]
    fn load256(bytes: &[u8; 32]) -> __m256i {
        // SAFETY: the array has the 32 bytes that are read; they need no alignment.
        unsafe { _mm256_loadu_si256(bytes.as_ptr().cast()) }
    }

    #[inline]
    #[target_feature(enable = "avx2")]
    fn store256(bytes: &mut [u8; 32], vector: __m256i) {
        // SAFETY: the array has the 32 bytes that are written; they need no alignment.
        unsafe { _mm256_storeu_si256(bytes.as_mut_ptr().cast(), vector) }
    }

    /// Loads a table of 16 bytes into both halves of a vector.
    #[inline]
    #[target_feature(enable = "avx2")]
    fn table(bytes: &[u8; 16]) -> __m256i {
        // SAFETY: the array has the 16 bytes that are read; they need no alignment.
        let half: __m128i = unsafe { _mm_loadu_si128(bytes.as_ptr().cast()) };
        _mm256_broadcastsi128_si256(half)
    }

    /// Calls the pass that is compiled for this number of rows. The second number says how many vectors
    /// of each row it computes at a time: rows times vectors are at most 12, so that all of them stay in
    /// the 16 registers of AVX2.
    macro_rules! for_rows {
        ($pass:ident, $part:expr) => {
            match $part.results.len() {
                1 => $pass::<1, 8>($part),
                2 => $pass::<2, 4>($part),
                3 => $pass::<3, 2>($part),
                4 => $pass::<4, 2>($part),
                5 => $pass::<5, 2>($part),
                6 => $pass::<6, 2>($part),
                rows => unreachable!("{rows} rows in one pass"),
            }
        };
    }

    #[target_feature(enable = "gfni,avx512f")]
    pub(super) fn gfni512(part: Part<'_, '_, 64>) {
        for_rows!(rows_gfni512, part);
    }

    /// Computes `R` results, `V` vectors at a time.
    #[target_feature(enable = "gfni,avx512f")]
    fn rows_gfni512<const R: usize, const V: usize>(mut part: Part<'_, '_, 64>) {
        let whole = part.from + (part.to - part.from) / V * V;
        for at in (part.from..whole).step_by(V) {
            tile_gfni512::<R, V>(&mut part, at);
        }
        for at in whole..part.to {
            tile_gfni512::<R, 1>(&mut part, at);
        }
    }

    #[inline]
    #[target_feature(enable = "gfni,avx512f")]
    fn tile_gfni512<const R: usize, const V: usize>(part: &mut Part<'_, '_, 64>, at: usize) {
        let mut sums = [[_mm512_setzero_si512(); V]; R];
        let bits = part.tables.bits.chunks_exact(part.tables.rows);
        for (source, bits) in part.sources.iter().zip(bits) {
            let blocks: &[[u8; 64]; V] =
                source[at..at + V].try_into().expect("the slices have this length");
            let mut vectors = [_mm512_setzero_si512(); V];
            for v in 0..V {
                vectors[v] = load512(&blocks[v]);
            }
            let bits: &[u64; R] =
                bits[part.first..part.first + R].try_into().expect("the slices have this length");
            for r in 0..R {
                let cell = _mm512_set1_epi64(bits[r].cast_signed());
                for v in 0..V {
                    let product = _mm512_gf2p8affine_epi64_epi8::<0>(vectors[v], cell);
                    sums[r][v] = _mm512_xor_si512(sums[r][v], product);
                }
            }
        }
        for (result, sums) in part.results.iter_mut().zip(&sums) {
            for (block, sum) in result[at..at + V].iter_mut().zip(sums) {
                store512(block, *sum);
            }
        }
    }

    #[target_feature(enable = "gfni,avx2")]
    pub(super) fn gfni256(part: Part<'_, '_, 32>) {
        for_rows!(rows_gfni256, part);
    }

    #[target_feature(enable = "gfni,avx2")]
    fn rows_gfni256<const R: usize, const V: usize>(mut part: Part<'_, '_, 32>) {
        let whole = part.from + (part.to - part.from) / V * V;
        for at in (part.from..whole).step_by(V) {
            tile_gfni256::<R, V>(&mut part, at);
        }
        for at in whole..part.to {
            tile_gfni256::<R, 1>(&mut part, at);
        }
    }

    #[inline]
    #[target_feature(enable = "gfni,avx2")]
    fn tile_gfni256<const R: usize, const V: usize>(part: &mut Part<'_, '_, 32>, at: usize) {
        let mut sums = [[_mm256_setzero_si256(); V]; R];
        let bits = part.tables.bits.chunks_exact(part.tables.rows);
        for (source, bits) in part.sources.iter().zip(bits) {
            let blocks: &[[u8; 32]; V] =
                source[at..at + V].try_into().expect("the slices have this length");
            let mut vectors = [_mm256_setzero_si256(); V];
            for v in 0..V {
                vectors[v] = load256(&blocks[v]);
            }
            let bits: &[u64; R] =
                bits[part.first..part.first + R].try_into().expect("the slices have this length");
            for r in 0..R {
                let cell = _mm256_set1_epi64x(bits[r].cast_signed());
                for v in 0..V {
                    let product = _mm256_gf2p8affine_epi64_epi8::<0>(vectors[v], cell);
                    sums[r][v] = _mm256_xor_si256(sums[r][v], product);
                }
            }
        }
        for (result, sums) in part.results.iter_mut().zip(&sums) {
            for (block, sum) in result[at..at + V].iter_mut().zip(sums) {
                store256(block, *sum);
            }
        }
    }

    #[target_feature(enable = "avx2")]
    pub(super) fn avx2(part: Part<'_, '_, 32>) {
        for_rows!(rows_avx2, part);
    }

    #[target_feature(enable = "avx2")]
    fn rows_avx2<const R: usize, const V: usize>(mut part: Part<'_, '_, 32>) {
        for at in part.from..part.to {
            tile_avx2::<R>(&mut part, at);
        }
    }

    #[inline]
    #[target_feature(enable = "avx2")]
    fn tile_avx2<const R: usize>(part: &mut Part<'_, '_, 32>, at: usize) {
        let low_bits = _mm256_set1_epi8(15);
        let mut sums = [_mm256_setzero_si256(); R];
        let halves = part.tables.halves.chunks_exact(part.tables.rows);
        for (source, halves) in part.sources.iter().zip(halves) {
            let vector = load256(&source[at]);
            let low = _mm256_and_si256(vector, low_bits);
            let high = _mm256_and_si256(_mm256_srli_epi64::<4>(vector), low_bits);
            let halves: &[[[u8; 16]; 2]; R] =
                halves[part.first..part.first + R].try_into().expect("the slices have this length");
            for r in 0..R {
                let low = _mm256_shuffle_epi8(table(&halves[r][0]), low);
                let high = _mm256_shuffle_epi8(table(&halves[r][1]), high);
                sums[r] = _mm256_xor_si256(sums[r], _mm256_xor_si256(low, high));
            }
        }
        for (result, sum) in part.results.iter_mut().zip(&sums) {
            store256(&mut result[at], *sum);
        }
    }
}

#[cfg(target_arch = "aarch64")]
mod arm {
    //! The kernel for aarch64.

    use super::Part;
    use std::arch::aarch64::{
        uint8x16_t, vandq_u8, vdupq_n_u8, veorq_u8, vld1q_u8, vqtbl1q_u8, vshrq_n_u8, vst1q_u8,
    };

    #[inline]
    #[target_feature(enable = "neon")]
    fn load(bytes: &[u8; 16]) -> uint8x16_t {
        // SAFETY: the array has the 16 bytes that are read; they need no alignment.
        unsafe { vld1q_u8(bytes.as_ptr()) }
    }

    #[inline]
    #[target_feature(enable = "neon")]
    fn store(bytes: &mut [u8; 16], vector: uint8x16_t) {
        // SAFETY: the array has the 16 bytes that are written; they need no alignment.
        unsafe { vst1q_u8(bytes.as_mut_ptr(), vector) }
    }

    #[target_feature(enable = "neon")]
    pub(super) fn neon(mut part: Part<'_, '_, 16>) {
        for at in part.from..part.to {
            match part.results.len() {
                1 => tile::<1>(&mut part, at),
                2 => tile::<2>(&mut part, at),
                3 => tile::<3>(&mut part, at),
                4 => tile::<4>(&mut part, at),
                5 => tile::<5>(&mut part, at),
                6 => tile::<6>(&mut part, at),
                rows => unreachable!("{rows} rows in one pass"),
            }
        }
    }

    #[inline]
    #[target_feature(enable = "neon")]
    fn tile<const R: usize>(part: &mut Part<'_, '_, 16>, at: usize) {
        let low_bits = vdupq_n_u8(15);
        let mut sums = [vdupq_n_u8(0); R];
        let halves = part.tables.halves.chunks_exact(part.tables.rows);
        for (source, halves) in part.sources.iter().zip(halves) {
            let vector = load(&source[at]);
            let (low, high) = (vandq_u8(vector, low_bits), vshrq_n_u8::<4>(vector));
            let halves: &[[[u8; 16]; 2]; R] =
                halves[part.first..part.first + R].try_into().expect("the slices have this length");
            for r in 0..R {
                let low = vqtbl1q_u8(load(&halves[r][0]), low);
                let high = vqtbl1q_u8(load(&halves[r][1]), high);
                sums[r] = veorq_u8(sums[r], veorq_u8(low, high));
            }
        }
        for (result, sum) in part.results.iter_mut().zip(&sums) {
            store(&mut result[at], *sum);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec, prelude::*};

    /// Matrix multiplication by its definition.
    fn naive(matrix: &Matrix, sources: &[&[u8]], length: usize) -> Vec<Vec<u8>> {
        let sum = |row: &[u8], at: usize| {
            row.iter().zip(sources).fold(0, |sum, (cell, source)| sum ^ mul(*cell, source[at]))
        };
        (0..matrix.rows())
            .map(|row| (0..length).map(|at| sum(matrix.row(row), at)).collect())
            .collect()
    }

    fn check(matrix: &Matrix, bytes: &[u8], skip: usize, length: usize) {
        let columns: Vec<usize> = (0..matrix.columns).collect();
        let tables = Tables::of(matrix, &columns);
        // The slices begin at odd addresses, so that none is aligned.
        let sources: Vec<&[u8]> =
            columns.iter().map(|at| &bytes[at * (length + skip) + skip..][..length]).collect();
        let expected = naive(matrix, &sources, length);
        for kernel in Kernel::available() {
            let mut results = vec![vec![0xee; length]; matrix.rows()];
            let mut slices: Vec<&mut [u8]> = results.iter_mut().map(Vec::as_mut_slice).collect();
            multiply(kernel, &tables, &sources, &mut slices);
            assert_eq!(results, expected, "{kernel:?}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(200))]
        #[test]
        fn every_kernel_gives_the_defined_product(
            columns in 1..12_usize,
            cells in vec(any::<u8>(), 1..12 * 15),
            length in 0..1500_usize,
            skip in 0..3_usize,
            seed in any::<u64>(),
        ) {
            let mut cells = cells;
            cells.resize(cells.len().next_multiple_of(columns), 7);
            let matrix = Matrix { columns, cells };
            let mut state = seed | 1;
            let bytes: Vec<u8> = (0..columns * (length + skip))
                .map(|_| {
                    state ^= state << 13;
                    state ^= state >> 7;
                    state ^= state << 17;
                    state as u8
                })
                .collect();
            check(&matrix, &bytes, skip, length);
        }
    }

    #[test]
    fn every_kernel_multiplies_all_pairs_of_bytes() {
        let all: Vec<u8> = (0..=255).collect();
        for cell in 0..=255 {
            check(&Matrix { columns: 1, cells: vec![cell] }, &all, 0, 256);
        }
    }
}
