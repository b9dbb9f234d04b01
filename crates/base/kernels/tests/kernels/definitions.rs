//! The results are the ones that docs/reference/kernels.md promises.

use crate::support::{FILE, Guest, Random, product};
use kernels::{Kernel, Quantization, bf16_to_f32, f16_to_f32, f32_to_bf16, f32_to_f16};

fn dot(a: &[f32], b: &[f32], [alpha, beta]: [f64; 2], c: f32) -> f32 {
    let mut guest = Guest::new(0);
    let matrices = [a, b, &[c]].map(|values| [guest.add_floats(values), 1, 1, 0]);
    let mut block = product([1, 1, a.len() as u64, 1], matrices);
    (block[4], block[5]) = (alpha.to_bits(), beta.to_bits());
    guest.run(Kernel::Product, &block).floats(matrices[2][0])[0]
}

fn apply(kernel: Kernel, values: &[f32], shape: &[u64]) -> Vec<f32> {
    let mut guest = Guest::new(0);
    let at = guest.add_floats(values);
    guest.run(kernel, &[&[at], shape].concat()).floats(at)
}

#[test]
fn an_output_is_one_ascending_chain_of_fused_steps() {
    let plain = |a: &[f32], b: &[f32]| dot(a, b, [1.0, 0.0], f32::NAN);
    assert_eq!(plain(&[1.0, 1e9, -1e9, 2.0], &[1.0; 4]), 2.0);
    assert_eq!(plain(&[-4096.0, 4097.0], &[4098.0, 4097.0]), 1.0);
    assert_eq!(plain(&[f32::INFINITY], &[0.0]).to_bits(), 0x7fc0_0000);
    assert_eq!(dot(&[2.0], &[3.0], [10.0, 0.5], 8.0), 64.0);
    assert_eq!(dot(&[], &[], [10.0, 0.5], 8.0), 4.0);
    // The last term is just under half a step. Rounding to f64 first would make it a tie.
    for (odd, root) in
        [(16_777_218.0, 1.0), (f32::from_bits(0x1_0001), f32::from_bits((127 - 75) << 23))]
    {
        assert_eq!(
            plain(&[odd, root * (1.0 + f32::EPSILON)], &[1.0, root * (1.0 - f32::EPSILON)]),
            odd
        );
    }
}

#[test]
fn the_quantised_product_is_close_to_the_float_product() {
    let mut random = Random(5);
    let values: Vec<f32> = (0..20 * 64).map(|_| random.number() as f32).collect();
    let (input, weights) = values.split_at(64);
    for (quantization, step) in [(Quantization::Q8, 0.005), (Quantization::Q4, 0.13)] {
        let blocks = quantization.quantize(weights);
        let rounded = quantization.dequantize(&blocks);
        assert!(weights.iter().zip(&rounded).all(|(a, b)| (a - b).abs() < step));
        let mut guest = Guest::new(0);
        let at = guest.add(FILE, &quantization.pack(&blocks, 64));
        let (from, to) = (guest.add_floats(input), guest.add_floats(&[0.0; 19]));
        guest.run(
            Kernel::QuantizedProduct,
            &[1, 19, 64, FILE, at, quantization as u64, from, to, 19],
        );
        for (row, found) in rounded.chunks(64).zip(guest.floats(to)) {
            assert!((dot(row, input, [1.0, 0.0], 0.0) - found).abs() < 0.04);
        }
    }
}

#[test]
fn activations_are_accurate() {
    let values: Vec<f32> = (-1600..1600).map(|i| i as f32 / 16.0).collect();
    let [gelu, silu] = [Kernel::Gelu, Kernel::Silu].map(|kernel| apply(kernel, &values, &[3200]));
    let density = |x: f64| (-x * x / 2.0).exp() / std::f64::consts::TAU.sqrt();
    let mut integral = 0.0;
    for (i, x) in values.into_iter().map(f64::from).enumerate() {
        // Simpson's rule.
        integral += (density(x - 0.0625) + 4.0 * density(x - 0.03125) + density(x)) / 96.0;
        assert!((f64::from(gelu[i]) - x * integral).abs() <= 4e-7 * x.abs(), "{x}");
        assert!((f64::from(silu[i]) - x / (1.0 + (-x).exp())).abs() <= 2e-7 * x.abs(), "{x}");
    }
}

#[test]
fn softmax_is_accurate_and_ignores_hidden_values() {
    let row: Vec<f32> = (0..100).map(|i| (i * 37 % 101) as f32 / 4.0 - 900.0).collect();
    let causal = apply(Kernel::Softmax, &row.repeat(100), &[100, 100, 1]);
    for (found, visible) in causal.chunks(100).zip(1..) {
        let mut masked = row.clone();
        masked[visible..].fill(f32::NEG_INFINITY);
        assert_eq!(found, apply(Kernel::Softmax, &masked, &[1, 100, 100]));
        let powers = masked.iter().map(|&x| f64::from(x + 900.0).exp());
        let sum: f64 = powers.clone().sum();
        assert!(
            powers.zip(found).all(|(power, &x)| (f64::from(x) * sum - power).abs() <= 5e-7 * power)
        );
    }
}

#[test]
fn narrow_floats_round_to_the_nearest_and_ties_to_even() {
    fn check(widen: fn(u16) -> f32, narrow: fn(f32) -> u16, infinity: u16) {
        for bits in 0..infinity - 1 {
            let middle = widen(bits) + (widen(bits + 1) - widen(bits)) / 2.0;
            let found = [-widen(bits), middle.next_down(), middle, middle.next_up()].map(narrow);
            assert_eq!(found, [bits | 0x8000, bits, bits + bits % 2, bits + 1]);
        }
        assert_eq!(narrow(f32::MAX), infinity);
        assert!(widen(narrow(f32::NAN)).is_nan());
    }
    check(f16_to_f32, f32_to_f16, 0x7c00);
    check(bf16_to_f32, f32_to_bf16, 0x7f80);
}
