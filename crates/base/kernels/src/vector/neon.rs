//! The instructions of 64-bit ARM. Assembly stands in for two intrinsics that are not stable.

use super::{Gather, Routines, Vector, View, quantized::Dot};
use crate::{Quantization, functions::InputBlock, number::Element};
use std::arch::{
    aarch64::{
        float32x4_t, float64x2_t, int8x16_t, int32x4_t, uint16x4_t, vandq_s8, vcvtq_f32_s32,
        vdupq_n_f32, vdupq_n_f64, vdupq_n_s8, vdupq_n_s32, vfmaq_f32, vfmaq_f64, vget_low_s8,
        vmull_high_s8, vmull_s8, vmulq_n_f32, vpadalq_s16, vpaddq_s16, vreinterpretq_f32_u32,
        vreinterpretq_s8_s32, vshll_n_u16, vshrq_n_s8, vsubq_s8, vzip1q_f32, vzip1q_f64,
        vzip2q_f32, vzip2q_f64,
    },
    asm, is_aarch64_feature_detected,
};

pub(super) fn routines() -> Routines {
    let single = float_routines!("neon", float32x4_t, 4, float32x4_t);
    let double = float_routines!("neon", float64x2_t, 4, float64x2_t);
    let mut routines = routines!("neon", single, double, quantized_routine!("neon", Neon<false>));
    if is_aarch64_feature_detected!("dotprod") {
        routines.quantized = quantized_routine!("neon,dotprod", Neon<true>);
    }
    routines
}

vector!(float32x4_t, f32, vdupq_n_f32, |a, b, c| vfmaq_f32(c, a, b));
vector!(float64x2_t, f64, vdupq_n_f64, |a, b, c| vfmaq_f64(c, a, b));

impl Gather for float32x4_t {
    #[inline(always)]
    unsafe fn widen(from: View) -> Self {
        match from.element {
            Element::F16 => {
                let wide;
                asm!("fcvtl {:v}.4s, {:v}.4h", lateout(vreg) wide, in(vreg) from.load::<uint16x4_t>(),
                    options(pure, nomem, nostack));
                wide
            }
            Element::Bf16 => vreinterpretq_f32_u32(vshll_n_u16::<16>(from.load())),
            Element::F32 | Element::F64 => from.load(),
        }
    }

    #[inline(always)]
    unsafe fn columns(from: View) -> [Self; 8] {
        let [mut a, mut b, mut c, mut d] = [0, 1, 2, 3].map(|row| Self::widen(from.at(row, 0)));
        // Interleaving twice transposes.
        for _ in 0..2 {
            [a, b, c, d] = [vzip1q_f32(a, c), vzip2q_f32(a, c), vzip1q_f32(b, d), vzip2q_f32(b, d)];
        }
        [a, b, c, d, a, b, c, d]
    }
}

impl Gather for float64x2_t {
    #[inline(always)]
    unsafe fn widen(from: View) -> Self {
        from.load()
    }

    #[inline(always)]
    unsafe fn columns(from: View) -> [Self; 8] {
        let (upper, lower) = (from.load(), from.at(1, 0).load());
        let mut square = [vzip1q_f64(upper, lower); 8];
        square[1] = vzip2q_f64(upper, lower);
        square
    }
}

/// Older processors, such as that of the Raspberry Pi 4, lack the instruction `sdot`.
struct Neon<const SDOT: bool>;

impl<const SDOT: bool> Dot for Neon<SDOT> {
    type Floats = float32x4_t;

    #[inline(always)]
    unsafe fn scales(from: View, factor: f32) -> float32x4_t {
        vmulq_n_f32(Gather::widen(View { element: Element::F16, ..from }), factor)
    }

    #[inline(always)]
    unsafe fn sums<const ROWS: usize>(
        quantization: Quantization,
        weights: View,
        inputs: &[&InputBlock; ROWS],
    ) -> [float32x4_t; ROWS] {
        let centred = |bytes| vsubq_s8(vandq_s8(bytes, vdupq_n_s8(15)), vdupq_n_s8(8));
        let mut sums = [vdupq_n_s32(0); ROWS];
        for i in 0..8 {
            let signed = match quantization {
                Quantization::Q8 => weights.at(i, 0).load(),
                Quantization::Q4 if i < 4 => centred(weights.at(i, 0).load()),
                Quantization::Q4 => centred(vshrq_n_s8::<4>(weights.at(i - 4, 0).load())),
            };
            for (sum, input) in sums.iter_mut().zip(inputs) {
                let input = vreinterpretq_s8_s32(vdupq_n_s32(input.four(i)));
                *sum = if SDOT {
                    sdot(*sum, signed, input)
                } else {
                    // A pair is at most 2·128·127, which fits 16 bits.
                    let low = vmull_s8(vget_low_s8(signed), vget_low_s8(input));
                    vpadalq_s16(*sum, vpaddq_s16(low, vmull_high_s8(signed, input)))
                };
            }
        }
        sums.map(|sum| vcvtq_f32_s32(sum))
    }
}

#[inline]
#[target_feature(enable = "dotprod")]
unsafe fn sdot(mut sum: int32x4_t, a: int8x16_t, b: int8x16_t) -> int32x4_t {
    asm!("sdot {:v}.4s, {:v}.16b, {:v}.16b", inout(vreg) sum, in(vreg) a, in(vreg) b,
        options(pure, nomem, nostack));
    sum
}
