//! Reads and writes numpy's `.npy` files.

use crate::invalid_model;
use model_format::ElementType;
use model_task::Result;
use rten::Value;
use rten_tensor::{Tensor, prelude::*};

const MAGIC: &[u8] = b"\x93NUMPY";
const MAX_DIMENSIONS: usize = 64;

pub(crate) struct Array<'a> {
    pub(crate) shape: Vec<usize>,
    /// Such as `<f4`.
    dtype: &'a str,
    is_column_major: bool,
    data: &'a [u8],
}

impl<'a> Array<'a> {
    pub(crate) fn parse(bytes: &'a [u8]) -> Result<Self> {
        Self::parse_header(bytes)
            .ok_or_else(|| "the file is not a .npy or .npz file; write it with numpy.save".into())
    }

    fn parse_header(bytes: &'a [u8]) -> Option<Self> {
        let (length, rest) = match *bytes.strip_prefix(MAGIC)? {
            [1, _, a, b, ref rest @ ..] => ([a, b, 0, 0], rest),
            [2 | 3, _, a, b, c, d, ref rest @ ..] => ([a, b, c, d], rest),
            _ => return None,
        };
        let (header, data) = rest.split_at_checked(u32::from_le_bytes(length) as usize)?;
        let header = str::from_utf8(header).ok()?;
        let entry = |key| Some(header.split_once(key)?.1.trim_start_matches(['\'', '"', ':', ' ']));
        let sizes = entry("shape")?.strip_prefix('(')?.split_once(')')?.0.split(',').map(str::trim);
        let sizes = sizes.filter(|size| !size.is_empty()).map(|size| size.parse().ok());
        Some(Self {
            shape: sizes
                .collect::<Option<Vec<_>>>()
                .filter(|shape| shape.len() <= MAX_DIMENSIONS)?,
            dtype: entry("descr")?.split(['\'', '"']).next()?,
            is_column_major: entry("fortran_order")?.starts_with("True"),
            data,
        })
    }

    pub(crate) fn to_value(&self, element: ElementType) -> Result<Value> {
        match self.dtype.get(1..).unwrap_or_default() {
            "b1" | "u1" => self.decode(element, u8::from_le_bytes),
            "i1" => self.decode(element, i8::from_le_bytes),
            "u2" => self.decode(element, u16::from_le_bytes),
            "i2" => self.decode(element, i16::from_le_bytes),
            "u4" => self.decode(element, u32::from_le_bytes),
            "i4" => self.decode(element, i32::from_le_bytes),
            "u8" => self.decode(element, |bytes| u64::from_le_bytes(bytes) as f64),
            "i8" => self.decode(element, |bytes| i64::from_le_bytes(bytes) as f64),
            "f2" => self.decode(element, |bytes| model_host::f16_to_f32(u16::from_le_bytes(bytes))),
            "f4" => self.decode(element, f32::from_le_bytes),
            "f8" => self.decode(element, f64::from_le_bytes),
            _ => Err("the array does not hold real numbers; convert it with astype".into()),
        }
    }

    fn decode<const N: usize, T: Into<f64>>(
        &self,
        element: ElementType,
        number: impl Fn([u8; N]) -> T,
    ) -> Result<Value> {
        let shape = &self.shape;
        if shape.iter().try_fold(N, |bytes, size| bytes.checked_mul(*size)) != Some(self.data.len())
        {
            return Err(format!(
                "the array's data does not have its shape {shape:?}; save it again"
            ));
        }
        let mut stored = self.data.as_chunks::<N>().0.to_vec();
        if self.dtype.starts_with('>') {
            stored.iter_mut().for_each(|bytes| bytes.reverse());
        }
        if self.is_column_major {
            let reversed: Vec<_> = shape.iter().rev().copied().collect();
            stored = Tensor::from_data(&reversed, stored).transposed().iter().copied().collect();
        }
        convert(shape, stored.into_iter().map(|bytes| number(bytes).into()), element)
    }
}

/// rten computes with at most 32 bits. Floats are rounded to that, and integers must fit.
pub(crate) fn convert(
    shape: &[usize],
    mut numbers: impl Iterator<Item = f64>,
    element: ElementType,
) -> Result<Value> {
    Ok(match element {
        ElementType::Float16 | ElementType::Float32 | ElementType::Float64 => {
            Tensor::from_data(shape, Vec::from_iter(numbers.map(|number| number as f32))).into()
        }
        ElementType::Bool => {
            integers::<i32>(shape, &mut numbers.map(|number| f64::from(number != 0.0)))?.into()
        }
        ElementType::Int8 => integers::<i8>(shape, &mut numbers)?.into(),
        ElementType::Uint8 => integers::<u8>(shape, &mut numbers)?.into(),
        ElementType::Int32 | ElementType::Int64 => integers::<i32>(shape, &mut numbers)?.into(),
    })
}

fn integers<T: TryFrom<i64>>(
    shape: &[usize],
    numbers: &mut dyn Iterator<Item = f64>,
) -> Result<Tensor<T>> {
    let integer = |number: f64| {
        T::try_from(number as i64).ok().filter(|_| number.fract() == 0.0).ok_or_else(|| {
            let bits = 8 * size_of::<T>();
            format!("{number} does not fit the model's {bits}-bit integers; correct the array")
        })
    };
    Ok(Tensor::from_data(shape, numbers.map(integer).collect::<Result<Vec<_>>>()?))
}

/// Floats are written as they were computed, with 32 bits.
pub(crate) fn encode(value: &Value, element: ElementType) -> Result<Vec<u8>> {
    Ok(match (value, element) {
        (Value::FloatTensor(tensor), _) => file(tensor, "<f4", f32::to_le_bytes),
        (Value::Int32Tensor(tensor), ElementType::Bool) => {
            file(tensor, "|b1", |number| [u8::from(number != 0)])
        }
        (Value::Int32Tensor(tensor), ElementType::Int64) => {
            file(tensor, "<i8", |number| i64::from(number).to_le_bytes())
        }
        (Value::Int32Tensor(tensor), _) => file(tensor, "<i4", i32::to_le_bytes),
        (Value::Int8Tensor(tensor), _) => file(tensor, "|i1", i8::to_le_bytes),
        (Value::UInt8Tensor(tensor), _) => file(tensor, "|u1", u8::to_le_bytes),
        _ => return Err(invalid_model("an output is not a tensor")),
    })
}

fn file<T: Copy, const N: usize>(
    tensor: &Tensor<T>,
    dtype: &str,
    bytes: impl Fn(T) -> [u8; N],
) -> Vec<u8> {
    let shape: String = tensor.shape().iter().map(|size| format!("{size},")).collect();
    let header = format!("{{'descr': '{dtype}', 'fortran_order': False, 'shape': ({shape})}}");
    // With 10 bytes before the header and its line feed, the data begins at a multiple of 64.
    let width = (header.len() + 11).next_multiple_of(64) - 11;
    let header = format!("{header:width$}\n");
    let mut file =
        [MAGIC, &[1, 0], &(header.len() as u16).to_le_bytes(), header.as_bytes()].concat();
    file.extend(tensor.to_slice().iter().copied().flat_map(bytes));
    file
}
