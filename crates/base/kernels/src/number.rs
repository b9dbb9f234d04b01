//! The number formats of the kernels, and their exactly rounded arithmetic.

use crate::half::{bf16_to_f32, f16_to_f32};
use std::ops::Mul;

/// How a matrix stores its numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Element {
    F32,
    F64,
    F16,
    Bf16,
}

impl Element {
    /// In the order of their numbers in an argument block.
    pub(crate) const ALL: [Self; 4] = [Self::F32, Self::F64, Self::F16, Self::Bf16];

    pub(crate) const fn size_bytes(self) -> usize {
        match self {
            Self::F64 => 8,
            Self::F32 => 4,
            Self::F16 | Self::Bf16 => 2,
        }
    }
}

/// A type in which the kernels compute.
pub(crate) trait Number: Copy + Default + PartialEq + Mul<Output = Self> {
    const ELEMENT: Element;

    fn from_f64(value: f64) -> Self;
    fn read(element: Element, bytes: &[u8]) -> Self;
    /// Stores every NaN as the same one, because processors differ in its sign and payload.
    fn write(self, bytes: &mut [u8]);
    /// `self·b + c`, rounded once. `FMA` says that the caller is compiled with that instruction.
    fn fused<const FMA: bool>(self, b: Self, c: Self) -> Self;
}

impl Number for f32 {
    const ELEMENT: Element = Element::F32;

    fn from_f64(value: f64) -> Self {
        value as f32
    }

    #[inline(always)]
    fn read(element: Element, bytes: &[u8]) -> Self {
        match element {
            Element::F16 => f16_to_f32(u16::from_le_bytes(first(bytes))),
            Element::Bf16 => bf16_to_f32(u16::from_le_bytes(first(bytes))),
            Element::F32 | Element::F64 => Self::from_le_bytes(first(bytes)),
        }
    }

    #[inline(always)]
    fn write(self, bytes: &mut [u8]) {
        // Compares integers, because a compiler may exchange one NaN for another.
        let bits = if self.to_bits() << 1 > 0xff << 24 { 0x7fc << 20 } else { self.to_bits() };
        bytes[..4].copy_from_slice(&bits.to_le_bytes());
    }

    #[inline(always)]
    fn fused<const FMA: bool>(self, b: Self, c: Self) -> Self {
        if FMA {
            return self.mul_add(b, c);
        }
        // Some libraries' `fmaf` rounds subnormal results twice. The product is exact in f64, so only
        // a sum that may lie halfway between two f32 needs a nudge towards the exact value.
        let (product, c) = (f64::from(self) * f64::from(b), f64::from(c));
        let sum = product + c;
        if sum.to_bits().trailing_zeros() < 28 {
            return sum as f32;
        }
        let added = sum - product;
        match (product - (sum - added)) + (c - added) {
            error if error > 0.0 => sum.next_up() as f32,
            error if error < 0.0 => sum.next_down() as f32,
            _ => sum as f32,
        }
    }
}

impl Number for f64 {
    const ELEMENT: Element = Element::F64;

    fn from_f64(value: f64) -> Self {
        value
    }

    #[inline(always)]
    fn read(_: Element, bytes: &[u8]) -> Self {
        Self::from_le_bytes(first(bytes))
    }

    #[inline(always)]
    fn write(self, bytes: &mut [u8]) {
        let bits = if self.to_bits() << 1 > 0x7ff << 53 { 0x7ff8 << 48 } else { self.to_bits() };
        bytes[..8].copy_from_slice(&bits.to_le_bytes());
    }

    #[inline(always)]
    fn fused<const FMA: bool>(self, b: Self, c: Self) -> Self {
        self.mul_add(b, c)
    }
}

#[inline(always)]
fn first<const N: usize>(bytes: &[u8]) -> [u8; N] {
    *bytes.first_chunk().expect("the bounds were checked")
}
