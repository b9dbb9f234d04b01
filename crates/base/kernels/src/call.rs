//! Decodes and checks the argument block of a call.

use crate::{
    BLOCK_COLUMNS, MAX_QUANTIZED_COLUMNS, Quantization,
    elementary::{Elementary, ElementaryCall},
    functions::Function,
    matrix::Matrix,
    number::Element,
    prices,
};

/// The descriptor that means the program's memory.
pub const MEMORY: u64 = u64::MAX;
/// A stop is noticed only between rows.
const MAX_SOFTMAX_COLUMNS: u64 = 1 << 24;
/// A stop is noticed only between calls.
const MAX_ELEMENTARY_VALUES: u64 = 1 << 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kernel {
    Product,
    QuantizedProduct,
    Softmax,
    Gelu,
    Silu,
    /// Only the newest engine has it, and programs cannot import it.
    Elementary,
}

impl Kernel {
    /// The kernels that programs can import, in the order of their numbers.
    pub const IMPORTED: [Self; 5] =
        [Self::Product, Self::QuantizedProduct, Self::Softmax, Self::Gelu, Self::Silu];

    pub fn name(self) -> &'static str {
        ["product", "quantized_product", "softmax", "gelu", "silu", "elementary"][self as usize]
    }
}

/// Why a call does nothing. The program gets an error number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    NoFile,
    OutOfBounds,
    /// An unknown type, an unsupported size, or overlap.
    Invalid,
}

/// A call whose bounds and overlap are checked against the memory that it holds.
pub struct Call<'a> {
    pub(crate) memory: &'a mut [u8],
    pub(crate) operation: Operation<'a>,
}

pub(crate) enum Operation<'a> {
    Product(Product<'a>),
    Quantized(QuantizedProduct<'a>),
    /// Changes contiguous rows in place.
    Function(Function, Matrix<'a>),
    Elementary(ElementaryCall),
}

#[derive(Clone, Copy)]
pub(crate) struct Product<'a> {
    pub(crate) a: Matrix<'a>,
    pub(crate) b: Matrix<'a>,
    pub(crate) c: Matrix<'a>,
    pub(crate) alpha: f64,
    pub(crate) beta: f64,
}

pub(crate) struct QuantizedProduct<'a> {
    pub(crate) quantization: Quantization,
    /// One row for each packed group. Its elements only stand for pairs of bytes.
    pub(crate) weights: Matrix<'a>,
    pub(crate) input: Matrix<'a>,
    pub(crate) output: Matrix<'a>,
}

impl<'a> Call<'a> {
    /// Reads the block at `address`. `files` gives the bytes of a descriptor.
    pub fn decode(
        kernel: Kernel,
        memory: &'a mut [u8],
        address: u64,
        files: &dyn Fn(u64) -> Option<&'a [u8]>,
    ) -> Result<Self, Refusal> {
        let block = usize::try_from(address).ok().and_then(|address| memory.get(address..));
        let mut decoder =
            Decoder { block: block.unwrap_or_default(), memory_bytes: memory.len(), files };
        let operation = match kernel {
            Kernel::Product => decoder.product(),
            Kernel::QuantizedProduct => decoder.quantized_product(),
            Kernel::Softmax => decoder.softmax(),
            Kernel::Gelu => decoder.activation(Function::Gelu),
            Kernel::Silu => decoder.activation(Function::Silu),
            Kernel::Elementary => decoder.elementary(),
        }?;
        Ok(Self { memory, operation })
    }

    /// The price, which depends only on shapes, strides and types.
    pub fn fuel(&self) -> u64 {
        prices::fuel(&self.operation)
    }
}

impl Operation<'_> {
    pub(crate) fn has_outputs(&self) -> bool {
        match self {
            Self::Product(Product { c: output, .. })
            | Self::Quantized(QuantizedProduct { output, .. })
            | Self::Function(_, output) => !output.is_empty(),
            Self::Elementary(call) => call.count > 0,
        }
    }
}

struct Decoder<'a, 'b> {
    block: &'b [u8],
    memory_bytes: usize,
    files: &'b dyn Fn(u64) -> Option<&'a [u8]>,
}

impl<'a> Decoder<'a, '_> {
    fn product(&mut self) -> Result<Operation<'a>, Refusal> {
        let [m, n, k, batches, alpha, beta] = self.words()?;
        let a = self.matrix([m, k, batches])?;
        let b = self.matrix([k, n, batches])?;
        let c = self.matrix([m, n, batches])?;
        let widened = |matrix: Matrix| {
            if matrix.element == Element::F64 { Element::F64 } else { Element::F32 }
        };
        if widened(a) != c.element || widened(b) != c.element {
            return Err(Refusal::Invalid);
        }
        c.check_output([&a, &b])?;
        let (alpha, beta) = (f64::from_bits(alpha), f64::from_bits(beta));
        Ok(Operation::Product(Product { a, b, c, alpha, beta }))
    }

    fn quantized_product(&mut self) -> Result<Operation<'a>, Refusal> {
        let [m, n, k, descriptor, offset, bits, input, output, stride] = self.words()?;
        let quantization = match bits {
            8 => Quantization::Q8,
            4 => Quantization::Q4,
            _ => return Err(Refusal::Invalid),
        };
        if k == 0 || k > MAX_QUANTIZED_COLUMNS as u64 || !k.is_multiple_of(BLOCK_COLUMNS as u64) {
            return Err(Refusal::Invalid);
        }
        let (file, pairs) = (self.file(descriptor)?, quantization.packed_bytes(1, k) / 2);
        let counts = [n.div_ceil(crate::GROUP_ROWS as u64), pairs, 1];
        let weights =
            Matrix::new(file, self.memory_bytes, offset, Element::F16, counts, [pairs, 1, 0])?;
        let (input, output) = (self.rows(input, m, k, k)?, self.rows(output, m, n, stride)?);
        output.check_output([&weights, &input])?;
        Ok(Operation::Quantized(QuantizedProduct { quantization, weights, input, output }))
    }

    fn softmax(&mut self) -> Result<Operation<'a>, Refusal> {
        let [address, rows, columns, visible] = self.words()?;
        if columns > MAX_SOFTMAX_COLUMNS {
            return Err(Refusal::Invalid);
        }
        let function = Function::Softmax { visible: visible.min(columns) as usize };
        Ok(Operation::Function(function, self.rows(address, rows, columns, columns)?))
    }

    fn activation(&mut self, function: Function) -> Result<Operation<'a>, Refusal> {
        let [address, count] = self.words()?;
        Ok(Operation::Function(function, self.rows(address, 1, count, 0)?))
    }

    fn elementary(&mut self) -> Result<Operation<'a>, Refusal> {
        let [number, count, addresses @ ..] = self.words::<5>()?;
        let function = Elementary::ALL.into_iter().find(|&function| function as u64 == number);
        let function =
            function.filter(|_| count <= MAX_ELEMENTARY_VALUES).ok_or(Refusal::Invalid)?;
        let last = (self.memory_bytes as u64).checked_sub(8 * count);
        if addresses.iter().any(|&address| Some(address) > last) {
            return Err(Refusal::OutOfBounds);
        }
        let [x, y, output] = addresses.map(|address| address as usize);
        Ok(Operation::Elementary(ElementaryCall { function, count: count as usize, x, y, output }))
    }

    fn matrix(&mut self, counts: [u64; 3]) -> Result<Matrix<'a>, Refusal> {
        let [descriptor, offset, number, strides @ ..] = self.words::<6>()?;
        let element = Element::ALL.into_iter().find(|&element| element as u64 == number);
        let element = element.ok_or(Refusal::Invalid)?;
        Matrix::new(self.file(descriptor)?, self.memory_bytes, offset, element, counts, strides)
    }

    fn rows(&self, at: u64, rows: u64, columns: u64, stride: u64) -> Result<Matrix<'a>, Refusal> {
        Matrix::new(None, self.memory_bytes, at, Element::F32, [rows, columns, 1], [stride, 1, 0])
    }

    fn file(&self, descriptor: u64) -> Result<Option<&'a [u8]>, Refusal> {
        (descriptor != MEMORY).then(|| (self.files)(descriptor).ok_or(Refusal::NoFile)).transpose()
    }

    fn words<const N: usize>(&mut self) -> Result<[u64; N], Refusal> {
        let bytes = self.block.split_off(..8 * N).ok_or(Refusal::OutOfBounds)?;
        Ok(std::array::from_fn(|i| u64::from_le_bytes(bytes.as_chunks().0[i])))
    }
}
