//! Conversions between `f32` and the two 16-bit formats.

/// The number of FP16's smallest steps in 1.
const SUBNORMAL_STEPS: f32 = 16_777_216.0;
/// The difference between the exponent biases of `f32` and FP16, in the bits of an `f32`.
const BIAS: u32 = (127 - 15) << 23;

/// Exact.
pub fn f16_to_f32(bits: u16) -> f32 {
    let shifted = u32::from(bits & 0x7fff) << 13;
    let magnitude = match bits & 0x7c00 {
        0 => (f32::from(bits & 0x3ff) / SUBNORMAL_STEPS).to_bits(),
        0x7c00 => shifted | 0x7f80_0000,
        _ => shifted + BIAS,
    };
    f32::from_bits(magnitude | u32::from(bits & 0x8000) << 16)
}

/// Exact.
pub fn bf16_to_f32(bits: u16) -> f32 {
    f32::from_bits(u32::from(bits) << 16)
}

/// Rounds to the nearest value, and ties to even.
pub fn f32_to_f16(value: f32) -> u16 {
    let magnitude = match value.abs() {
        x if x.is_nan() => return 0x7e00,
        x if x >= 65_520.0 => 0x7c00,
        x if x < 1024.0 / SUBNORMAL_STEPS => (x * SUBNORMAL_STEPS).round_ties_even() as u16,
        x => drop_bits(x.to_bits() - BIAS, 13),
    };
    magnitude | (value.to_bits() >> 16) as u16 & 0x8000
}

/// Rounds to the nearest value, and ties to even.
pub fn f32_to_bf16(value: f32) -> u16 {
    if value.is_nan() { 0x7fc0 } else { drop_bits(value.to_bits(), 16) }
}

fn drop_bits(bits: u32, count: u32) -> u16 {
    ((bits + (1 << (count - 1)) - 1 + (bits >> count & 1)) >> count) as u16
}
