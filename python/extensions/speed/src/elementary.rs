//! Sends numpy's exponentials, logarithms, sines and powers to the node's kernel.
//!
//! Arrays of every length go there, so that a value does not depend on its neighbours. An engine
//! without the kernel refuses the call, and the published loop computes everything.

use crate::operand::Operand;
use core::{mem::MaybeUninit, slice};

/// Values in one call of the kernel.
const BATCH: usize = 1024;
/// See docs/guests/kernels.md for these.
const KERNEL_DESCRIPTOR: i32 = -2;
const ELEMENTARY_KERNEL: u64 = 5;
const POWER: u64 = 7;
/// numpy computes these powers exactly, without `pow`.
const SIMPLE_EXPONENTS: [f64; 5] = [-1.0, 0.0, 0.5, 1.0, 2.0];

#[link(wasm_import_module = "wasi_snapshot_preview1")]
unsafe extern "C" {
    fn fd_advise(descriptor: i32, block: u64, kernel: u64, advice: u32) -> u32;
}

type Loop = unsafe extern "C" fn(*const *mut u8, *const usize, *const isize, *mut u8);
type Buffer = MaybeUninit<[f64; BATCH]>;

trait Float: Copy + Into<f64> {
    fn rounded(value: f64) -> Self;
}

impl Float for f64 {
    fn rounded(value: f64) -> Self {
        value
    }
}

impl Float for f32 {
    fn rounded(value: f64) -> Self {
        value as f32
    }
}

/// Whether the kernel can use the values in their place.
fn suits_kernel<T: Float>(operand: Operand<T>) -> bool {
    size_of::<T>() == size_of::<f64>() && operand.is_contiguous()
}

unsafe fn compute<T: Float>(
    function: u64,
    original: Loop,
    (arrays, count, steps, data): (*const *mut u8, usize, *const isize, *mut u8),
) {
    let inputs = if function == POWER { 2 } else { 1 };
    let [x, y, output] = [0, inputs - 1, inputs].map(|at| Operand::<T>::new(arrays, steps, at));
    let by_original = |first: usize, count: usize| {
        let mut rest: [*mut u8; 3] = [x, y, output].map(|it| it.at(first).cast());
        rest[inputs] = output.at(first).cast();
        original(rest.as_ptr(), &count, steps, data);
    };
    if count == 0 {
        return;
    }
    if function == POWER && y.is_scalar() && SIMPLE_EXPONENTS.contains(&(*y.at(0)).into()) {
        return by_original(0, count);
    }
    let reads_ahead = x.is_independent_of(output, count) && y.is_independent_of(output, count);
    let batch = if reads_ahead { BATCH } else { 1 };
    // The inputs must outlast the call, for the values that the published loop computes.
    let is_direct =
        reads_ahead && suits_kernel(output) && ![x.at(0), y.at(0)].contains(&output.at(0));
    let mut buffers = [const { Buffer::uninit() }; 3];
    let [x_buffer, y_buffer, buffer] = buffers.each_mut().map(|it| it.as_mut_ptr().cast::<f64>());
    for first in (0..count).step_by(batch) {
        let size = batch.min(count - first);
        let x_values = contiguous(x, first, size, x_buffer);
        let y_values = if inputs == 2 { contiguous(y, first, size, y_buffer) } else { x_values };
        let results = if is_direct { output.at(first).cast() } else { buffer };
        let block = [function, size as u64, address(x_values), address(y_values), address(results)];
        if fd_advise(KERNEL_DESCRIPTOR, address(&block), ELEMENTARY_KERNEL, 0) != 0 {
            return by_original(first, count - first);
        }
        if is_direct && !has_nan(slice::from_raw_parts(results, size)) {
            continue;
        }
        for at in 0..size {
            // The kernel gives NaN outside its domain.
            match *results.add(at) {
                result if result.is_nan() => by_original(first + at, 1),
                result => *output.at(first + at) = T::rounded(result),
            }
        }
    }
}

fn has_nan(values: &[f64]) -> bool {
    let any = |values: &[f64]| values.iter().fold(false, |found, value| found | value.is_nan());
    let (chunks, rest) = values.as_chunks::<16>();
    chunks.iter().any(|chunk| any(chunk)) || any(rest)
}

/// Some values of an operand as contiguous `f64`: in their place, or else in the buffer.
unsafe fn contiguous<T: Float>(
    operand: Operand<T>,
    first: usize,
    count: usize,
    buffer: *mut f64,
) -> *const f64 {
    if suits_kernel(operand) {
        return operand.at(first).cast();
    }
    for at in 0..count {
        buffer.add(at).write((*operand.at(first + at)).into());
    }
    buffer
}

fn address<T>(pointer: *const T) -> u64 {
    pointer.expose_provenance() as u64
}

macro_rules! by_kernel {
    ($($name:literal = $function:expr),*) => {$(
        by_kernel!(concat!("DOUBLE_", $name), f64, $function);
        by_kernel!(concat!("FLOAT_", $name), f32, $function);
    )*};
    ($name:expr, $type:ty, $function:expr) => {
        replace!($name, original, |arrays: *const *mut u8,
                                   count: *const usize,
                                   steps: *const isize,
                                   data: *mut u8| {
            compute::<$type>($function, original, (arrays, *count, steps, data));
        });
    };
}

by_kernel!("exp" = 0, "log" = 1, "log2" = 2, "log10" = 3, "log1p" = 4);
by_kernel!("sin" = 5, "cos" = 6, "power" = POWER);
