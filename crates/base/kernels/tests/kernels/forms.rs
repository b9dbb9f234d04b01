//! Every form gives the scalar form's bits, for random shapes, strides and values.

use crate::support::{FILE, Guest, Random, processors};
use kernels::{Kernel, MEMORY, Quantization};

#[test]
fn all_forms_give_the_known_answers() {
    for (name, processor) in processors() {
        println!("{name}");
        assert!(processor.gives_known_answers());
    }
}

#[test]
fn small_float_products_are_equal() {
    let random = &mut Random(1);
    for _ in 0..1500 {
        let mut size = || {
            let any = random.below(40);
            random.pick(&[any, any, any % 8, 1, 16 << (any % 3)])
        };
        let shape = [size(), size(), size(), 1 + random.below(2)];
        float_product(random, shape);
    }
}

#[test]
fn float_products_of_several_tiles_and_steps_are_equal() {
    let random = &mut Random(2);
    for [m, n, k] in
        [[1, 2100, 17], [1, 19, 4200], [530, 18, 5], [516, 2, 390], [31, 200, 390], [5, 64, 768]]
    {
        for _ in 0..6 {
            float_product(random, [m, n, k, 1]);
            float_product(random, [n, m, k, 1]);
        }
    }
}

fn float_product(random: &mut Random, [m, n, k, batches]: [u64; 4]) {
    let mut guest = Guest::new(0);
    let alpha = random.pick(&[1.0, 1.0, 1.0, 1.0, -1.0, -1.0, 0.37, 0.37, 0.0, f64::INFINITY]);
    let beta: f64 = random.pick(&[0.0, -0.0, 1.0, -2.3, 1e-60]);
    let mut block = vec![m, n, k, batches, alpha.to_bits(), beta.to_bits()];
    let wide = random.pick(&[0, 0, 1]);
    for (counts, is_output) in
        [([m, k, batches], false), ([k, n, batches], false), ([m, n, batches], true)]
    {
        let (mut strides, mut span) = ([0; 3], random.pick(&[1, 1, 1, 1, 1, 2]));
        for axis in random.pick(&[[1, 0, 2], [0, 1, 2], [1, 2, 0], [0, 2, 1], [2, 1, 0]]) {
            strides[axis] = if is_output || random.below(12) > 0 { span } else { random.below(2) };
            span = span * counts[axis] + random.pick(&[0, 0, 3]);
        }
        let element = if is_output || wide == 1 { wide } else { random.pick(&[0, 0, 2, 3]) };
        let descriptor = if is_output { MEMORY } else { random.pick(&[MEMORY, FILE]) };
        // The data ends with the last element, so that a memory checker sees any access beyond it.
        let last: u64 = (0..3).map(|axis| counts[axis].saturating_sub(1) * strides[axis]).sum();
        let bytes = random.numbers(element, last + 1);
        block.extend([descriptor, guest.add(descriptor, &bytes), element]);
        block.extend(strides);
    }
    guest.run(Kernel::Product, &block);
}

#[test]
fn quantised_products_are_equal() {
    let random = &mut Random(3);
    for case in 0..400 {
        let small = [random.below(11), random.below(50), 32 + 32 * random.below(4)];
        let [m, n, k] =
            *[[53, 17, 4096], [9, 900, 256], [5, 2, 1 << 17]].get(case / 2).unwrap_or(&small);
        let quantization = [Quantization::Q8, Quantization::Q4][case % 2];
        // The largest weights and inputs would show an instruction that saturates.
        let extreme = (case % 7 == 6).then(|| random.pick(&[0x80, 0x7f, 0xff, 0]));
        let mut blocks = Vec::new();
        for scale in random.numbers(2, n * k / 32).chunks(2) {
            blocks.extend(scale);
            blocks.extend(
                (2..quantization.block_bytes()).map(|_| extreme.unwrap_or(random.below(256) as u8)),
            );
        }
        let (mut guest, place) = (Guest::new(0), random.pick(&[FILE, MEMORY]));
        let weights = guest.add(place, &quantization.pack(&blocks, k as usize));
        let input = match extreme {
            Some(_) => guest.add_floats(&vec![random.pick(&[-1.0, 1.0, 0.0]); (m * k) as usize]),
            None => guest.add(MEMORY, &random.numbers(0, m * k)),
        };
        let stride = n + random.below(3);
        let output = guest.add(MEMORY, &random.numbers(0, m * stride));
        let bits = quantization as u64;
        guest
            .run(Kernel::QuantizedProduct, &[m, n, k, place, weights, bits, input, output, stride]);
    }
}

#[test]
fn softmax_and_activations_are_equal() {
    let random = &mut Random(4);
    for case in 0..300 {
        let (rows, columns) = (if case < 3 { 300 } else { random.below(6) }, random.below(200));
        let mut guest = Guest::new(0);
        let at = guest.add(MEMORY, &random.numbers(0, rows * columns));
        guest.clone().run(Kernel::Softmax, &[at, rows, columns, random.below(2 * columns + 1)]);
        guest.clone().run(Kernel::Gelu, &[at, rows * columns]);
        guest.run(Kernel::Silu, &[at, rows * columns]);
    }
}
