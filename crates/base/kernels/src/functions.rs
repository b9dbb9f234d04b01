//! Defines softmax, the activations and the rounding of inputs to 8 bits.
//!
//! Every form inlines this code, and the compiler vectorises it without changing a result. It uses
//! only exactly rounded operations, because maths libraries differ.

use crate::{BLOCK_COLUMNS, number::Number};
use std::f32::consts::{FRAC_1_SQRT_2, LOG2_E};

/// A little-endian `f32` in the program's memory, where nothing is aligned.
pub(crate) type Value = [u8; 4];

/// Softmax keeps this many partial sums, whatever the width of the processor's vectors.
const LANES: usize = 16;
/// 1.5·2²³. Adding it rounds a small number to an integer, which is then in the lowest bits.
const ROUND: f32 = 12_582_912.0;
/// Below this, the exponential function gives 0.
const MIN_EXPONENT: f32 = -87.0;

#[derive(Clone, Copy)]
pub(crate) enum Function {
    Softmax { visible: usize },
    Gelu,
    Silu,
}

/// One block of inputs to the quantised product.
#[derive(Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct InputBlock {
    pub(crate) integers: [i8; BLOCK_COLUMNS],
    pub(crate) scale: f32,
    /// Of the integers. Instructions that need unsigned weights correct their result with it.
    pub(crate) sum: i32,
}

/// Applies a function to rows of `columns` values, which begin with row number `first_row`.
#[inline(always)]
pub(crate) fn apply<const FMA: bool>(
    function: Function,
    values: &mut [Value],
    columns: usize,
    first_row: usize,
) {
    match function {
        Function::Softmax { visible } => {
            for (index, row) in values.chunks_mut(columns).enumerate() {
                let (used, hidden) = row.split_at_mut(columns.min(visible + first_row + index));
                softmax::<FMA>(used);
                hidden.fill([0; 4]);
            }
        }
        Function::Gelu => {
            for value in values {
                gelu::<FMA>(f32::from_le_bytes(*value)).write(value);
            }
        }
        Function::Silu => {
            for value in values {
                silu::<FMA>(f32::from_le_bytes(*value)).write(value);
            }
        }
    }
}

#[inline(always)]
pub(crate) fn round_inputs(values: &[Value], blocks: &mut [InputBlock]) {
    for (values, block) in values.chunks(BLOCK_COLUMNS).zip(blocks) {
        // In the order of their bits NaN is the largest magnitude, so it reaches the result.
        let mut largest = 0;
        for value in values {
            largest = largest.max(u32::from_le_bytes(*value) & 0x7fff_ffff);
        }
        let (inverse, mut sum) = (127.0 / f32::from_bits(largest), 0);
        for (value, integer) in values.iter().zip(&mut block.integers) {
            let scaled = f32::from_le_bytes(*value) * inverse;
            let scaled = if scaled.is_nan() { 0.0 } else { scaled.clamp(-127.0, 127.0) };
            *integer = (scaled + ROUND).to_bits() as i8;
            sum += i32::from(*integer);
        }
        (block.scale, block.sum) = (f32::from_bits(largest) / 127.0, sum);
    }
}

#[inline(always)]
fn softmax<const FMA: bool>(row: &mut [Value]) {
    // Gives integers in the order of the floats, and is its own inverse.
    let ordered = |bits: i32| bits ^ (bits >> 31 & i32::MAX);
    let mut largest = i32::MIN;
    for value in &*row {
        largest = largest.max(ordered(i32::from_le_bytes(*value)));
    }
    let largest = f32::from_bits(ordered(largest) as u32);
    for value in &mut *row {
        *value = exp::<FMA>(f32::from_le_bytes(*value) - largest).to_le_bytes();
    }
    let mut sums = [0.0; LANES];
    let (chunks, rest) = row.as_chunks::<LANES>();
    for chunk in chunks {
        add_lanes(&mut sums, chunk);
    }
    add_lanes(&mut sums, rest);
    let inverse = 1.0 / sums.iter().fold(0.0, |total, sum| total + sum);
    for value in row {
        (f32::from_le_bytes(*value) * inverse).write(value);
    }
}

#[inline(always)]
fn add_lanes(sums: &mut [f32; LANES], values: &[Value]) {
    for (sum, value) in sums.iter_mut().zip(values) {
        *sum += f32::from_le_bytes(*value);
    }
}

/// Uses formula 7.1.26 of Abramowitz and Stegun for the tail of the normal distribution.
#[inline(always)]
fn gelu<const FMA: bool>(x: f32) -> f32 {
    const SERIES: [f32; 5] = [1.061_405_4, -1.453_152_1, 1.421_413_8, -0.284_496_72, 0.254_829_6];
    let t = 1.0 / x.abs().fused::<FMA>(0.327_591_1 * FRAC_1_SQRT_2, 1.0);
    let tail = 0.5 * t * polynomial::<FMA>(&SERIES, t) * exp::<FMA>(-0.5 * x * x);
    x * if x < 0.0 { tail } else { 1.0 - tail }
}

#[inline(always)]
fn silu<const FMA: bool>(x: f32) -> f32 {
    let small = exp::<FMA>(-x.abs());
    (if x < 0.0 { x * small } else { x }) / (1.0 + small)
}

/// For `x` ≤ 0 or NaN: a power of two, times the Taylor series of the remainder.
#[inline(always)]
fn exp<const FMA: bool>(x: f32) -> f32 {
    const SERIES: [f32; 8] =
        [1.0 / 5040.0, 1.0 / 720.0, 1.0 / 120.0, 1.0 / 24.0, 1.0 / 6.0, 0.5, 1.0, 1.0];
    const LN_2_PARTS: [f32; 2] = [355.0 / 512.0, -2.121_944_4e-4];
    let shifted = x.fused::<FMA>(LOG2_E, ROUND);
    let n = shifted - ROUND;
    let rest = n.fused::<FMA>(-LN_2_PARTS[1], n.fused::<FMA>(-LN_2_PARTS[0], x));
    let power = f32::from_bits(shifted.to_bits().wrapping_add(127) << 23);
    let result = polynomial::<FMA>(&SERIES, rest) * power;
    if x < MIN_EXPONENT { 0.0 } else { result }
}

/// Horner's rule; the highest power comes first.
#[inline(always)]
fn polynomial<const FMA: bool>(coefficients: &[f32], x: f32) -> f32 {
    let mut sum = coefficients[0];
    for &coefficient in &coefficients[1..] {
        sum = sum.fused::<FMA>(x, coefficient);
    }
    sum
}
