//! The instructions of AVX2 and AVX-512.

use super::{Gather, Routines, Vector, View, quantized::Dot};
use crate::{Quantization, functions::InputBlock, number::Element};
use std::arch::x86_64::{
    __m256, __m256d, __m512, __m512d, _mm256_abs_epi8, _mm256_add_epi16, _mm256_add_epi32,
    _mm256_and_si256, _mm256_castsi256_ps, _mm256_cvtepi32_ps, _mm256_cvtepu16_epi32,
    _mm256_cvtph_ps, _mm256_fmadd_pd, _mm256_fmadd_ps, _mm256_madd_epi16, _mm256_maddubs_epi16,
    _mm256_mul_ps, _mm256_permute2f128_ps, _mm256_set_m128d, _mm256_set1_epi8, _mm256_set1_epi16,
    _mm256_set1_epi32, _mm256_set1_pd, _mm256_set1_ps, _mm256_sign_epi8, _mm256_slli_epi32,
    _mm256_srli_epi16, _mm256_unpackhi_pd, _mm256_unpackhi_ps, _mm256_unpacklo_pd,
    _mm256_unpacklo_ps, _mm512_and_si512, _mm512_cvtepi32_ps, _mm512_cvtph_ps, _mm512_dpbusd_epi32,
    _mm512_fmadd_pd, _mm512_fmadd_ps, _mm512_mul_ps, _mm512_set1_epi8, _mm512_set1_epi32,
    _mm512_set1_pd, _mm512_set1_ps, _mm512_srli_epi16, _mm512_xor_si512,
};

pub(super) fn avx2() -> Option<Routines> {
    let is_present = is_x86_feature_detected!("avx2")
        && is_x86_feature_detected!("fma")
        && is_x86_feature_detected!("f16c");
    let single = float_routines!("avx2,fma,f16c", __m256, 2, __m256);
    let double = float_routines!("avx2,fma,f16c", __m256d, 2, __m256d);
    let quantized = quantized_routine!("avx2,fma,f16c", Avx2);
    is_present.then_some(routines!("avx2,fma,f16c", single, double, quantized))
}

pub(super) fn avx512() -> Option<Routines> {
    let mut quantized = avx2()?.quantized;
    let is_present = is_x86_feature_detected!("avx512f")
        && is_x86_feature_detected!("avx512bw")
        && is_x86_feature_detected!("avx512vl");
    if is_x86_feature_detected!("avx512vnni") {
        quantized = quantized_routine!("avx512bw,avx512vl,avx512vnni", Vnni);
    }
    let single = float_routines!("avx512bw,avx512vl", __m512, 4, __m256);
    let double = float_routines!("avx512bw,avx512vl", __m512d, 4, __m256d);
    is_present.then_some(routines!("avx512bw,avx512vl", single, double, quantized))
}

vector!(__m256, f32, _mm256_set1_ps, |a, b, c| _mm256_fmadd_ps(a, b, c));
vector!(__m256d, f64, _mm256_set1_pd, |a, b, c| _mm256_fmadd_pd(a, b, c));
vector!(__m512, f32, _mm512_set1_ps, |a, b, c| _mm512_fmadd_ps(a, b, c));
vector!(__m512d, f64, _mm512_set1_pd, |a, b, c| _mm512_fmadd_pd(a, b, c));

impl Gather for __m256 {
    #[inline(always)]
    unsafe fn widen(from: View) -> Self {
        match from.element {
            Element::F16 => _mm256_cvtph_ps(from.load()),
            Element::Bf16 => {
                _mm256_castsi256_ps(_mm256_slli_epi32::<16>(_mm256_cvtepu16_epi32(from.load())))
            }
            Element::F32 | Element::F64 => from.load(),
        }
    }

    #[inline(always)]
    unsafe fn columns(from: View) -> [Self; 8] {
        let mut square = [Self::splat(0.0); 8];
        for row in 0..4 {
            let (upper, lower) = (Self::widen(from.at(row, 0)), Self::widen(from.at(row + 4, 0)));
            square[row] = _mm256_permute2f128_ps::<0x20>(upper, lower);
            square[row + 4] = _mm256_permute2f128_ps::<0x31>(upper, lower);
        }
        // Interleaving twice transposes each quarter.
        for half in square.as_chunks_mut().0 {
            for _ in 0..2 {
                let [a, b, c, d] = *half;
                *half = [
                    _mm256_unpacklo_ps(a, c),
                    _mm256_unpackhi_ps(a, c),
                    _mm256_unpacklo_ps(b, d),
                    _mm256_unpackhi_ps(b, d),
                ];
            }
        }
        square
    }
}

impl Gather for __m256d {
    #[inline(always)]
    unsafe fn widen(from: View) -> Self {
        from.load()
    }

    #[inline(always)]
    unsafe fn columns(from: View) -> [Self; 8] {
        let mut square = [Self::splat(0.0); 8];
        for column in [0, 2] {
            let even = _mm256_set_m128d(from.at(2, column).load(), from.at(0, column).load());
            let odd = _mm256_set_m128d(from.at(3, column).load(), from.at(1, column).load());
            square[column] = _mm256_unpacklo_pd(even, odd);
            square[column + 1] = _mm256_unpackhi_pd(even, odd);
        }
        square
    }
}

struct Avx2;

impl Dot for Avx2 {
    type Floats = __m256;

    #[inline(always)]
    unsafe fn scales(from: View, factor: f32) -> __m256 {
        _mm256_mul_ps(_mm256_cvtph_ps(from.load()), _mm256_set1_ps(factor))
    }

    #[inline(always)]
    unsafe fn sums<const ROWS: usize>(
        quantization: Quantization,
        weights: View,
        inputs: &[&InputBlock; ROWS],
    ) -> [__m256; ROWS] {
        let (ones, nibble) = (_mm256_set1_epi16(1), _mm256_set1_epi8(15));
        let mut sums = [_mm256_set1_epi32(0); ROWS];
        if quantization == Quantization::Q8 {
            for i in 0..8 {
                let signed = weights.at(i, 0).load();
                for row in 0..ROWS {
                    // With the weight's sign on the input, a pair is at most 2·128·127 and cannot saturate.
                    let input = _mm256_sign_epi8(_mm256_set1_epi32(inputs[row].four(i)), signed);
                    let pairs = _mm256_maddubs_epi16(_mm256_abs_epi8(signed), input);
                    sums[row] = _mm256_add_epi32(sums[row], _mm256_madd_epi16(pairs, ones));
                }
            }
        } else {
            for i in 0..4 {
                let bytes = weights.at(i, 0).load();
                let low = _mm256_and_si256(bytes, nibble);
                let high = _mm256_and_si256(_mm256_srli_epi16::<4>(bytes), nibble);
                for row in 0..ROWS {
                    // All eight pairs together are at most 16·15·127, which fits 16 bits.
                    let low = _mm256_maddubs_epi16(low, _mm256_set1_epi32(inputs[row].four(i)));
                    let high =
                        _mm256_maddubs_epi16(high, _mm256_set1_epi32(inputs[row].four(i + 4)));
                    sums[row] = _mm256_add_epi16(sums[row], _mm256_add_epi16(low, high));
                }
            }
            for row in 0..ROWS {
                let offset = _mm256_set1_epi32(-8 * inputs[row].sum);
                sums[row] = _mm256_add_epi32(_mm256_madd_epi16(sums[row], ones), offset);
            }
        }
        let mut floats = [_mm256_set1_ps(0.0); ROWS];
        for row in 0..ROWS {
            floats[row] = _mm256_cvtepi32_ps(sums[row]);
        }
        floats
    }
}

struct Vnni;

impl Dot for Vnni {
    type Floats = __m512;

    #[inline(always)]
    unsafe fn scales(from: View, factor: f32) -> __m512 {
        _mm512_mul_ps(_mm512_cvtph_ps(from.load()), _mm512_set1_ps(factor))
    }

    #[inline(always)]
    unsafe fn sums<const ROWS: usize>(
        quantization: Quantization,
        weights: View,
        inputs: &[&InputBlock; ROWS],
    ) -> [__m512; ROWS] {
        let (sign, nibble) = (_mm512_set1_epi8(i8::MIN), _mm512_set1_epi8(15));
        let mut unsigned = [sign; 8];
        for (i, vector) in unsigned.iter_mut().enumerate() {
            *vector = match quantization {
                Quantization::Q8 => _mm512_xor_si512(weights.at(i, 0).load(), sign),
                Quantization::Q4 if i < 4 => _mm512_and_si512(weights.at(i, 0).load(), nibble),
                Quantization::Q4 => {
                    _mm512_and_si512(_mm512_srli_epi16::<4>(weights.at(i - 4, 0).load()), nibble)
                }
            };
        }
        let offset = if quantization == Quantization::Q8 { -128 } else { -8 };
        let mut floats = [_mm512_set1_ps(0.0); ROWS];
        for row in 0..ROWS {
            let mut sum = _mm512_set1_epi32(offset * inputs[row].sum);
            for (i, vector) in unsigned.iter().enumerate() {
                sum = _mm512_dpbusd_epi32(sum, *vector, _mm512_set1_epi32(inputs[row].four(i)));
            }
            floats[row] = _mm512_cvtepi32_ps(sum);
        }
        floats
    }
}
