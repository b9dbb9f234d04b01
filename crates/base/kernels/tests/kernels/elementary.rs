//! The elementary functions are equal in all forms, and close to those of the standard library.

use crate::support::{Guest, Random};
use kernels::{Elementary, Kernel, MEMORY, Refusal};

fn apply(function: Elementary, x: &[f64], y: &[f64]) -> Vec<f64> {
    let mut guest = Guest::new(0);
    let [y_address, x_address] = [y, x].map(|values| {
        let bytes: Vec<u8> = values.iter().flat_map(|value| value.to_le_bytes()).collect();
        guest.add(MEMORY, &bytes)
    });
    let block = [function as u64, x.len() as u64, x_address, y_address, x_address];
    let results = &guest.run(Kernel::Elementary, &block).memory[x_address as usize..];
    results.as_chunks().0.iter().map(|bytes| f64::from_le_bytes(*bytes)).collect()
}

fn expected(function: Elementary, x: f64, y: f64) -> f64 {
    match function {
        Elementary::Exp => x.exp(),
        Elementary::Log => x.ln(),
        Elementary::Log2 => x.log2(),
        Elementary::Log10 => x.log10(),
        Elementary::Log1p => x.ln_1p(),
        Elementary::Sin => x.sin(),
        Elementary::Cos => x.cos(),
        Elementary::Pow => x.powf(y),
    }
}

#[test]
fn a_result_is_next_to_the_true_one_or_nan() {
    let random = &mut Random(1);
    let scales = [1e-310, 1e-200, 1e-16, 1e-8, 0.1, 1.0, 3.0, 720.0, 2e6, 1e300];
    let mut x: Vec<f64> = (0..5000).map(|_| random.number() * random.pick(&scales)).collect();
    x.extend([0.0, -0.0, 1.0, -1.0, f64::INFINITY, f64::NEG_INFINITY, f64::NAN, f64::MAX]);
    let exponent = |_| match random.below(3) {
        0 => (random.number() * 9.0).round(),
        _ => random.number() * random.pick(&scales),
    };
    let y: Vec<f64> = x.iter().map(exponent).collect();
    for function in Elementary::ALL {
        let found = apply(function, &x, &y);
        let computed = (0..x.len()).filter(|&at| !found[at].is_nan());
        assert!(computed.clone().count() > x.len() / 3, "{function:?}");
        // The library's own error is largest for `log10`.
        let tolerance = if function == Elementary::Log10 { 2 } else { 1 };
        for at in computed {
            let distance = found[at].to_bits().abs_diff(expected(function, x[at], y[at]).to_bits());
            assert!(distance <= tolerance, "{function:?} of {}, {}: {}", x[at], y[at], found[at]);
        }
    }
}

#[test]
fn a_result_that_a_float_can_hold_is_exact() {
    let exponents: Vec<f64> = (0..=22).map(f64::from).collect();
    let tens: Vec<f64> = (0..=22).map(|power| 10u128.pow(power) as f64).collect();
    let twos: Vec<f64> = (0..=22).map(|power| f64::from(1 << power)).collect();
    assert_eq!(apply(Elementary::Pow, &[10.0; 23], &exponents), tens);
    assert_eq!(apply(Elementary::Log10, &tens, &tens), exponents);
    assert_eq!(apply(Elementary::Log2, &twos, &twos), exponents);
    assert_eq!(apply(Elementary::Pow, &[-3.0, -3.0, 16.0], &[3.0, 4.0, 0.25]), [-27.0, 81.0, 2.0]);
}

#[test]
fn a_call_has_its_price_and_stays_within_the_memory() {
    let fuel =
        |block: [u64; 5]| Guest::new(808).call(Kernel::Elementary, &block).map(|call| call.fuel());
    assert_eq!(fuel([0, 10, 920, 920, 920]), Ok(256 + 160));
    assert_eq!(fuel([7, 10, 0, 0, 0]), Ok(256 + 320));
    for block in
        [[0, 10, 921, 0, 0], [7, 10, 0, 921, 0], [0, 10, 0, 0, u64::MAX], [0, 126, 0, 0, 0]]
    {
        assert_eq!(fuel(block), Err(Refusal::OutOfBounds));
    }
    for block in [[8, 1, 0, 0, 0], [0, 65_537, 0, 0, 0], [0, 1 << 61, 0, 0, 0]] {
        assert_eq!(fuel(block), Err(Refusal::Invalid));
    }
}
