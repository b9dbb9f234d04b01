//! Defines exponentials, logarithms, sines and powers of `f64`.
//!
//! Every form inlines this code, and the compiler vectorises it without changing a result. Each
//! function carries its leading terms in two floats, so its error stays below 0.6 units in the last
//! place, and that of a power below 1. Outside its domain a function gives NaN, and the program
//! computes those rare values itself.

use crate::number::Number;
use std::f64::consts::{FRAC_1_SQRT_2, FRAC_2_PI, FRAC_PI_2, LN_2, LOG2_E, LOG10_E};

/// The number of values that one pass computes.
const TILE: usize = 64;
type Tile = [f64; TILE];

/// 1.5·2⁵². Adding it rounds a small number to an integer, which is then in the lowest bits.
const ROUND: f64 = 6_755_399_441_055_744.0;
const MANTISSA_BITS: u32 = 52;
/// Within this, an exponential is a normal number.
const MAX_EXPONENT: f64 = 708.0;
/// Within this, three floats hold enough digits of π/2 to reduce an angle.
const MAX_ANGLE: f64 = 1_048_576.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Elementary {
    Exp,
    Log,
    Log2,
    Log10,
    Log1p,
    Sin,
    Cos,
    Pow,
}

impl Elementary {
    /// In the order of their numbers.
    pub const ALL: [Self; 8] = [
        Self::Exp,
        Self::Log,
        Self::Log2,
        Self::Log10,
        Self::Log1p,
        Self::Sin,
        Self::Cos,
        Self::Pow,
    ];
}

/// The addresses of `count` contiguous values each. Only a power reads `y`, its exponents.
pub(crate) struct ElementaryCall {
    pub(crate) function: Elementary,
    pub(crate) count: usize,
    pub(crate) x: usize,
    pub(crate) y: usize,
    pub(crate) output: usize,
}

/// A number as the sum of two floats, of which `low` is much smaller.
#[derive(Clone, Copy)]
struct Wide {
    high: f64,
    low: f64,
}

const WIDE_LN_2: Wide = Wide { high: LN_2, low: 2.319_046_813_846_299_6e-17 };
const WIDE_LOG2_E: Wide = Wide { high: LOG2_E, low: 2.035_527_374_093_103_3e-17 };
const WIDE_LOG10_E: Wide = Wide { high: LOG10_E, low: 1.098_319_650_216_765e-17 };
const WIDE_THIRD: Wide = Wide { high: 1.0 / 3.0, low: 1.850_371_707_708_594e-17 };

/// Computes one tile after the other, so the results are defined even if the arrays overlap.
#[inline(always)]
pub(crate) fn run(call: &ElementaryCall, memory: &mut [u8]) {
    let mut x = [1.0; TILE];
    let mut y = [1.0; TILE];
    for first in (0..call.count).step_by(TILE) {
        let size_bytes = 8 * TILE.min(call.count - first);
        read(&memory[call.x + 8 * first..][..size_bytes], &mut x);
        if call.function == Elementary::Pow {
            read(&memory[call.y + 8 * first..][..size_bytes], &mut y);
        }
        apply(call.function, &mut x, &y);
        write(&x, &mut memory[call.output + 8 * first..][..size_bytes]);
    }
}

/// Replaces each `x` by the function's value.
#[inline(always)]
fn apply(function: Elementary, x: &mut Tile, y: &Tile) {
    // A closure would be compiled without the instructions of the form.
    macro_rules! each {
        (|$x:ident, $y:pat_param| $value:expr) => {
            for (place, &$y) in x.iter_mut().zip(y) {
                let $x = *place;
                *place = $value;
            }
        };
    }
    match function {
        Elementary::Exp => each!(|x, _| exp(Wide::of(x))),
        Elementary::Log => each!(|x, _| log(x).high),
        Elementary::Log2 => each!(|x, _| log(x).times(WIDE_LOG2_E).rounded()),
        Elementary::Log10 => each!(|x, _| log(x).times(WIDE_LOG10_E).rounded()),
        Elementary::Log1p => each!(|x, _| log1p(x)),
        Elementary::Sin => each!(|x, _| if x == 0.0 { x } else { sin(x, 0) }),
        Elementary::Cos => each!(|x, _| sin(x, 1)),
        Elementary::Pow => each!(|x, y| pow(x, y)),
    }
}

/// Copies values out of the program's memory, where nothing is aligned.
#[inline(always)]
fn read(bytes: &[u8], tile: &mut Tile) {
    for (value, bytes) in tile.iter_mut().zip(bytes.as_chunks().0) {
        *value = f64::from_le_bytes(*bytes);
    }
}

#[inline(always)]
fn write(tile: &Tile, bytes: &mut [u8]) {
    for (value, bytes) in tile.iter().zip(bytes.as_chunks_mut::<8>().0) {
        value.write(bytes);
    }
}

/// A power of two, times the Taylor series of the remainder.
#[inline(always)]
fn exp(x: Wide) -> f64 {
    const SERIES: [f64; 12] = inverse_factorials(3, 1);
    let shifted = x.high.mul_add(LOG2_E, ROUND);
    let twos = shifted - ROUND;
    // This difference is exact.
    let rest = twos.mul_add(-WIDE_LN_2.high, x.high);
    let rest_low = twos.mul_add(-WIDE_LN_2.low, x.low);
    let square = Wide::product(rest, rest);
    let sum = Wide::ordered_sum(1.0, rest).plus(square.scaled(0.5));
    let low = (square.high * rest).mul_add(polynomial(&SERIES, rest), sum.low);
    let power = f64::from_bits(shifted.to_bits().wrapping_add(1023) << MANTISSA_BITS);
    let result = (sum.high + rest_low.mul_add(sum.high + low, low)) * power;
    if x.high.abs() < MAX_EXPONENT { result } else { f64::NAN }
}

/// For x = m·2ᵏ with m near 1, this is k·ln 2 + 2·artanh((m − 1)/(m + 1)). It has 63 correct bits.
#[inline(always)]
fn log(x: f64) -> Wide {
    const SERIES: [f64; 11] = inverse_odd_numbers(5);
    const LOWEST: u64 = FRAC_1_SQRT_2.to_bits();
    let bits = x.to_bits().wrapping_add(1f64.to_bits() - LOWEST);
    let twos = f64::from_bits(ROUND.to_bits() | bits >> MANTISSA_BITS) - (ROUND + 1023.0);
    let mantissa = f64::from_bits((bits & ((1 << MANTISSA_BITS) - 1)) + LOWEST);

    let below = mantissa - 1.0;
    let above = Wide::ordered_sum(1.0, mantissa);
    let inverse = 1.0 / above.high;
    let ratio = below * inverse;
    let ratio_low = ratio.mul_add(-above.low, ratio.mul_add(-above.high, below)) * inverse;

    let square = Wide::product(ratio, ratio);
    let cube = square.times(Wide::of(ratio));
    let slope = square.high.mul_add(square.high, square.high) + 1.0;
    let tail = cube.high * square.high * polynomial(&SERIES, square.high);
    let artanh = Wide { high: ratio, low: ratio_low.mul_add(slope, tail) };
    let artanh = artanh.plus(cube.times(WIDE_THIRD));
    let sum = WIDE_LN_2.times(Wide::of(twos)).plus(artanh.scaled(2.0));
    let is_normal = (f64::MIN_POSITIVE..=f64::MAX).contains(&x);
    Wide::ordered_sum(if is_normal { sum.high } else { f64::NAN }, sum.low)
}

#[inline(always)]
fn log1p(x: f64) -> f64 {
    let sum = Wide::sum(1.0, x);
    let logarithm = log(sum.high);
    let result = logarithm.high + (logarithm.low + sum.low / sum.high);
    if x.abs() < 1e-9 { (-0.5 * x).mul_add(x, x) } else { result }
}

/// The sine of `x` plus some right angles, from the Taylor series around the nearest right angle.
#[inline(always)]
fn sin(x: f64, right_angles: u64) -> f64 {
    const SINE: [f64; 7] = inverse_factorials(5, 2);
    const COSINE: [f64; 8] = inverse_factorials(4, 2);
    const REST_OF_RIGHT_ANGLE: Wide =
        Wide { high: 6.123_233_995_736_766e-17, low: -1.497_384_904_859_169_8e-33 };
    let shifted = x.mul_add(FRAC_2_PI, ROUND);
    let back = ROUND - shifted;
    let correction = REST_OF_RIGHT_ANGLE.times(Wide::of(back));
    // The product and its sum with `x` are exact.
    let angle = Wide::sum(back.mul_add(FRAC_PI_2, x), correction.high);
    let angle_low = angle.low + correction.low;

    let square = Wide::product(angle.high, angle.high);
    let cube = square.times(Wide::of(angle.high));
    let sine = Wide::of(angle.high).plus(cube.times(WIDE_THIRD).scaled(-0.5));
    let cosine = Wide::of(1.0).plus(square.scaled(-0.5));
    let sine_low = (cube.high * square.high).mul_add(polynomial(&SINE, -square.high), sine.low);
    let cosine_low =
        (square.high * square.high).mul_add(polynomial(&COSINE, -square.high), cosine.low);

    let quadrant = shifted.to_bits().wrapping_add(right_angles);
    let magnitude = match quadrant & 1 {
        0 => sine.high + angle_low.mul_add(cosine.high, sine_low),
        _ => cosine.high + angle_low.mul_add(-sine.high, cosine_low),
    };
    let result = f64::from_bits(magnitude.to_bits() ^ (quadrant & 2) << 62);
    if x.abs() < MAX_ANGLE { result } else { f64::NAN }
}

/// A negative base needs an integer exponent.
#[inline(always)]
fn pow(x: f64, y: f64) -> f64 {
    let magnitude = exp(log(x.abs()).times(Wide::of(y)));
    let shifted = y + ROUND;
    let is_small_integer = shifted - ROUND == y && y.abs() < 1e15;
    let signed = f64::from_bits(magnitude.to_bits() ^ shifted.to_bits() << 63);
    match (x < 0.0, is_small_integer) {
        (false, _) => magnitude,
        (true, true) => signed,
        (true, false) => f64::NAN,
    }
}

impl Wide {
    #[inline(always)]
    fn of(high: f64) -> Self {
        Self { high, low: 0.0 }
    }

    #[inline(always)]
    fn product(a: f64, b: f64) -> Self {
        let high = a * b;
        Self { high, low: a.mul_add(b, -high) }
    }

    #[inline(always)]
    fn sum(a: f64, b: f64) -> Self {
        let high = a + b;
        let added = high - a;
        Self { high, low: (a - (high - added)) + (b - added) }
    }

    /// Exact if `large` is 0, or has at least the exponent of `small`.
    #[inline(always)]
    fn ordered_sum(large: f64, small: f64) -> Self {
        let high = large + small;
        Self { high, low: small - (high - large) }
    }

    /// Adds a smaller number.
    #[inline(always)]
    fn plus(self, small: Self) -> Self {
        let sum = Self::ordered_sum(self.high, small.high);
        Self { high: sum.high, low: sum.low + (self.low + small.low) }
    }

    #[inline(always)]
    fn times(self, other: Self) -> Self {
        let Self { high, low } = Self::product(self.high, other.high);
        Self { high, low: self.high.mul_add(other.low, self.low.mul_add(other.high, low)) }
    }

    /// Multiplies by a power of two.
    #[inline(always)]
    fn scaled(self, factor: f64) -> Self {
        Self { high: self.high * factor, low: self.low * factor }
    }

    #[inline(always)]
    fn rounded(self) -> f64 {
        self.high + self.low
    }
}

/// Horner's rule; the lowest power comes first.
#[inline(always)]
fn polynomial<const N: usize>(coefficients: &[f64; N], x: f64) -> f64 {
    let mut sum = coefficients[N - 1];
    for index in (0..N - 1).rev() {
        sum = sum.mul_add(x, coefficients[index]);
    }
    sum
}

/// 1/first!, 1/(first + step)!, and so on.
const fn inverse_factorials<const N: usize>(first: usize, step: usize) -> [f64; N] {
    let mut inverses = [0.0; N];
    let mut factorial = 1.0;
    let mut number = 1;
    while number < first + N * step {
        factorial *= number as f64;
        if number >= first && (number - first).is_multiple_of(step) {
            inverses[(number - first) / step] = 1.0 / factorial;
        }
        number += 1;
    }
    inverses
}

/// 1/first, 1/(first + 2), and so on.
const fn inverse_odd_numbers<const N: usize>(first: usize) -> [f64; N] {
    let mut inverses = [0.0; N];
    let mut index = 0;
    while index < N {
        inverses[index] = 1.0 / (first + 2 * index) as f64;
        index += 1;
    }
    inverses
}
