//! Calls the node's kernels from a WebAssembly program.
//!
//! docs/guests/kernels.md defines their results, argument blocks and prices. No output of a product
//! depends on the other rows, columns or batches of the call.

#![cfg(target_family = "wasm")]

use std::fs::File;
use std::io::{Error, ErrorKind, Read, Result, Seek, SeekFrom};
use std::marker::PhantomData;
use std::os::fd::AsRawFd;

mod imports {
    #[link(wasm_import_module = "polity_kernels")]
    unsafe extern "C" {
        pub(crate) fn product(block: *const u64) -> i32;
        pub(crate) fn quantized_product(block: *const u64) -> i32;
        pub(crate) fn softmax(block: *const u64) -> i32;
        pub(crate) fn gelu(block: *const u64) -> i32;
        pub(crate) fn silu(block: *const u64) -> i32;
    }
}

/// The descriptor that means the program's memory.
const MEMORY: u64 = u64::MAX;

/// How numbers are stored. `F16` and `Bf16` are operands of `f32` products.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Element {
    F32 = 0,
    F64 = 1,
    F16 = 2,
    Bf16 = 3,
}

impl Element {
    pub fn size_bytes(self) -> usize {
        match self {
            Element::F64 => 8,
            Element::F32 => 4,
            Element::F16 | Element::Bf16 => 2,
        }
    }
}

mod sealed {
    pub trait Sealed {}
    impl Sealed for f32 {}
    impl Sealed for f64 {}
}

/// `f32` or `f64`.
pub trait Float: sealed::Sealed {
    const ELEMENT: Element;
}

impl Float for f32 {
    const ELEMENT: Element = Element::F32;
}

impl Float for f64 {
    const ELEMENT: Element = Element::F64;
}

/// The distances, in elements, to the next row, column and matrix. Those of an operand may be 0.
#[derive(Clone, Copy, Debug)]
pub struct Strides {
    pub row: usize,
    pub column: usize,
    pub batch: usize,
}

impl Strides {
    pub fn row_major(row: usize) -> Self {
        Strides { row, column: 1, batch: 0 }
    }

    pub fn column_major(column: usize) -> Self {
        Strides { row: 1, column, batch: 0 }
    }

    pub fn with_batch(self, batch: usize) -> Self {
        Strides { batch, ..self }
    }
}

/// An operand of a [`Product`].
#[derive(Clone, Copy, Debug)]
pub struct Matrix<'a> {
    descriptor: u64,
    offset_bytes: u64,
    element: Element,
    strides: Strides,
    elements: u64,
    source: PhantomData<&'a [u8]>,
}

impl<'a> Matrix<'a> {
    pub fn in_memory<T: Float>(values: &'a [T], strides: Strides) -> Self {
        Self::at(values.as_ptr() as u64, values.len(), T::ELEMENT, strides)
    }

    /// Little-endian numbers, which need no alignment.
    pub fn in_bytes(bytes: &'a [u8], element: Element, strides: Strides) -> Self {
        Self::at(bytes.as_ptr() as u64, bytes.len() / element.size_bytes(), element, strides)
    }

    /// Numbers in an input file, which the node reads in place.
    pub fn in_file(file: &'a File, offset_bytes: u64, element: Element, strides: Strides) -> Self {
        let descriptor = file.as_raw_fd() as u64;
        // The node checks the file's size.
        Matrix { descriptor, elements: u64::MAX, ..Self::at(offset_bytes, 0, element, strides) }
    }

    fn at(offset_bytes: u64, elements: usize, element: Element, strides: Strides) -> Self {
        let elements = elements as u64;
        Matrix { descriptor: MEMORY, offset_bytes, element, strides, elements, source: PhantomData }
    }

    /// Its part of an argument block, given the numbers of rows, columns and matrices.
    fn words(&self, counts: [u64; 3]) -> Result<[u64; 6]> {
        let Strides { row, column, batch } = self.strides;
        let [row, column, batch] = [row as u64, column as u64, batch as u64];
        if !counts.contains(&0) {
            let last = ((counts[0] - 1) * row)
                .saturating_add((counts[1] - 1) * column)
                .saturating_add((counts[2] - 1) * batch);
            require(last < self.elements)?;
        }
        Ok([self.descriptor, self.offset_bytes, self.element as u64, row, column, batch])
    }
}

/// `C = alpha·A·B + beta·C` for each of `batches` matrices: A is m×k, B is k×n and C is m×n.
#[derive(Clone, Copy, Debug)]
pub struct Product {
    pub m: usize,
    pub n: usize,
    pub k: usize,
    pub batches: usize,
    pub alpha: f64,
    /// With 0, the earlier values of C are ignored.
    pub beta: f64,
}

impl Product {
    /// One plain product `C = A·B`.
    pub fn new(m: usize, n: usize, k: usize) -> Self {
        Product { m, n, k, batches: 1, alpha: 1.0, beta: 0.0 }
    }

    pub fn run<T: Float>(
        &self,
        a: Matrix,
        b: Matrix,
        c: &mut [T],
        c_strides: Strides,
    ) -> Result<()> {
        let (m, n, k, batches) = (self.m as u64, self.n as u64, self.k as u64, self.batches as u64);
        let c = Matrix::at(c.as_mut_ptr() as u64, c.len(), T::ELEMENT, c_strides);
        let block = [
            [m, n, k, batches, self.alpha.to_bits(), self.beta.to_bits()],
            a.words([m, k, batches])?,
            b.words([k, n, batches])?,
            c.words([m, n, batches])?,
        ];
        // SAFETY: `words` has checked that each matrix lies in its slice.
        answer(unsafe { imports::product(block.as_ptr().cast()) })
    }
}

/// GGUF's Q8_0 and Q4_0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quantization {
    Q8 = 8,
    Q4 = 4,
}

/// Weights in an input file, as `kernels::Quantization::pack` writes them.
#[derive(Clone, Copy, Debug)]
pub struct Quantized<'a> {
    pub file: &'a File,
    pub offset_bytes: u64,
    pub quantization: Quantization,
    /// The number of outputs. The file pads it to a multiple of 16.
    pub rows: usize,
    /// The number of inputs: a multiple of 32, at most 2¹⁷.
    pub columns: usize,
}

impl Quantized<'_> {
    /// The size in the file.
    pub fn size_bytes(&self) -> u64 {
        (self.rows.div_ceil(16) as u64).saturating_mul(self.group_bytes())
    }

    /// Multiplies each run of `columns` inputs with the weights. Its `rows` results begin at a
    /// multiple of `output_stride`.
    pub fn product(&self, input: &[f32], output: &mut [f32], output_stride: usize) -> Result<()> {
        require(self.columns > 0 && input.len().is_multiple_of(self.columns))?;
        let (m, n, k) =
            ((input.len() / self.columns) as u64, self.rows as u64, self.columns as u64);
        require(m == 0 || (m - 1) * output_stride as u64 + n <= output.len() as u64)?;
        let block = [
            [m, n, k],
            [self.file.as_raw_fd() as u64, self.offset_bytes, self.quantization as u64],
            [input.as_ptr() as u64, output.as_mut_ptr() as u64, output_stride as u64],
        ];
        // SAFETY: both matrices lie in their slices.
        answer(unsafe { imports::quantized_product(block.as_ptr().cast()) })
    }

    /// Reads one row of weights, such as a token's embedding. Moves the file's position.
    pub fn read_row(&self, row: usize, output: &mut [f32]) -> Result<()> {
        require(
            row < self.rows && output.len() == self.columns && self.columns.is_multiple_of(32),
        )?;
        let mut group = vec![0; usize::try_from(self.group_bytes()).map_err(Error::other)?];
        let mut file = self.file;
        let start = ((row / 16) as u64).saturating_mul(self.group_bytes());
        file.seek(SeekFrom::Start(self.offset_bytes.saturating_add(start)))?;
        file.read_exact(&mut group)?;
        let lane = row % 16;
        for (block, values) in group.chunks(self.block_bytes()).zip(output.chunks_mut(32)) {
            let scale = f16_to_f32(u16::from_le_bytes([block[2 * lane], block[2 * lane + 1]]));
            let byte = |i: usize| block[32 + i / 4 * 64 + lane * 4 + i % 4];
            for (i, value) in values.iter_mut().enumerate() {
                let integer = match self.quantization {
                    Quantization::Q8 => byte(i) as i8,
                    Quantization::Q4 => (byte(i % 16) >> (i / 16 * 4) & 15) as i8 - 8,
                };
                *value = scale * f32::from(integer);
            }
        }
        Ok(())
    }

    /// The size of 16 rows and 32 columns.
    fn block_bytes(&self) -> usize {
        32 + 64 * self.quantization as usize
    }

    fn group_bytes(&self) -> u64 {
        (self.columns / 32) as u64 * self.block_bytes() as u64
    }
}

/// Replaces each run of `columns` values by its softmax. Negative infinity becomes exactly 0, and at
/// the end of a row it changes no other result.
pub fn softmax(values: &mut [f32], columns: usize) -> Result<()> {
    causal_softmax(values, columns, columns)
}

/// Like [`softmax`], but row `i` uses only its first `visible + i` values; the others become 0.
pub fn causal_softmax(values: &mut [f32], columns: usize, visible: usize) -> Result<()> {
    require(values.len().is_multiple_of(columns))?;
    let rows = values.len() / columns.max(1);
    let block = [values.as_mut_ptr() as u64, rows as u64, columns as u64, visible as u64];
    // SAFETY: the rows fill the slice exactly.
    answer(unsafe { imports::softmax(block.as_ptr()) })
}

/// Replaces each `x` by `x·(1 + erf(x/√2))/2`.
pub fn gelu(values: &mut [f32]) -> Result<()> {
    // SAFETY: the block describes the slice.
    answer(unsafe { imports::gelu([values.as_mut_ptr() as u64, values.len() as u64].as_ptr()) })
}

/// Replaces each `x` by `x/(1 + exp(-x))`.
pub fn silu(values: &mut [f32]) -> Result<()> {
    // SAFETY: the block describes the slice.
    answer(unsafe { imports::silu([values.as_mut_ptr() as u64, values.len() as u64].as_ptr()) })
}

/// Widens a half-precision number exactly.
pub fn f16_to_f32(bits: u16) -> f32 {
    let shifted = u32::from(bits & 0x7fff) << 13;
    let magnitude = match bits & 0x7c00 {
        0 => f32::from(bits & 0x3ff) / 16_777_216.0,
        0x7c00 => f32::from_bits(shifted | 0x7f80_0000),
        _ => f32::from_bits(shifted + (112 << 23)),
    };
    if bits & 0x8000 == 0 { magnitude } else { -magnitude }
}

fn require(fits: bool) -> Result<()> {
    if fits {
        Ok(())
    } else {
        Err(Error::new(ErrorKind::InvalidInput, "a tensor's shape does not match its data"))
    }
}

fn answer(errno: i32) -> Result<()> {
    let cause = match errno {
        0 => return Ok(()),
        8 => "the weights are not in an input file",
        21 => "a tensor reaches past the end of its file",
        _ => "the kernels do not support a tensor's shape or type",
    };
    Err(Error::new(ErrorKind::InvalidInput, cause))
}
