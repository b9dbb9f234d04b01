//! Bounds, overlap, prices and stops.

use crate::support::{DATA, FILE, Guest, Random, processors, product};
use kernels::{Kernel, MEMORY, Refusal, Stopped};
use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
};

fn valid_calls() -> [(Kernel, Vec<u64>); 4] {
    [
        (
            Kernel::Product,
            product([3, 5, 8, 2], [[200, 8, 1, 24], [400, 5, 1, 40], [2000, 5, 1, 15]]),
        ),
        (Kernel::QuantizedProduct, vec![2, 5, 32, MEMORY, 200, 8, 1000, 2080, 5]),
        (Kernel::Softmax, vec![2000, 3, 10, 4]),
        (Kernel::Gelu, vec![2000, 30]),
    ]
}

#[test]
fn a_call_has_its_price_and_may_reach_the_last_byte() {
    for ((kernel, block), price) in valid_calls().into_iter().zip([1258, 700, 568, 440]) {
        let fuel =
            |end| Guest::new(end - DATA as usize).call(kernel, &block).map(|call| call.fuel());
        assert_eq!((fuel(2120), fuel(2119)), (Ok(price), Err(Refusal::OutOfBounds)));
    }
}

#[test]
fn damaged_blocks_are_refused_or_run_alike() {
    let mut random = Random(6);
    let mut guest = Guest::new(0);
    guest.add(MEMORY, &random.numbers(0, 600));
    guest.add(FILE, &random.numbers(0, 300));
    for (kernel, mut block) in (0..5000).flat_map(|_| valid_calls()) {
        for _ in 0..=random.below(4) {
            let power = 1u64 << random.below(64);
            let words =
                [0, 1, random.below(9), power, power.wrapping_neg(), u32::MAX.into(), u64::MAX];
            let index = random.below(block.len() as u64) as usize;
            block[index] = random.pick(&words);
        }
        if guest.call(kernel, &block).is_ok_and(|call| call.fuel() < 100_000) {
            guest.clone().run(kernel, &block);
        }
    }
}

#[test]
fn no_accepted_output_shares_a_byte() {
    let (mut random, mut guest, mut accepted) = (Random(7), Guest::new(1000), 0);
    for _ in 0..50_000 {
        let [m, n, k, batches] = [3, 3, 3, 2].map(|most| 1 + random.below(most));
        let [a, b, c] = [(); 3].map(|()| {
            let [row, column, batch] = [(); 3].map(|()| random.pick(&[0, 1, 1, 2, 8, 8, 9, 24]));
            [DATA + random.below(160), row, column, batch]
        });
        let bytes = |[at, row, column, batch]: [u64; 4], rows: u64, columns: u64| {
            let start = move |i| {
                at + 4 * (i % rows * row + i / rows % columns * column + i / rows / columns * batch)
            };
            (0..rows * columns * batches).flat_map(move |i| start(i)..start(i) + 4)
        };
        if guest.call(Kernel::Product, &product([m, n, k, batches], [a, b, c])).is_ok() {
            let mut used: BTreeSet<_> = bytes(a, m, k).chain(bytes(b, k, n)).collect();
            assert!(bytes(c, m, n).all(|byte| used.insert(byte)), "{a:?} {b:?} {c:?}");
            accepted += 1;
        }
    }
    assert!(accepted > 1000);
}

#[test]
fn rectangles_of_one_matrix_are_accepted() {
    let mut guest = Guest::new(0);
    let at = guest.add(MEMORY, &Random(8).numbers(0, 400));
    let corner = |row: u64, column: u64| [at + 4 * (row + 20 * column), 1, 20, 0];
    for k in 1..20 {
        let update = product([20 - k, 20 - k, k, 1], [corner(k, 0), corner(0, k), corner(k, k)]);
        guest.clone().run(Kernel::Product, &update);
    }
}

#[test]
fn degenerate_shapes_pay_for_their_steps() {
    let mut guest = Guest::new(1 << 20);
    let mut fuel = |shape, stride| {
        let operand = [1 << 16, stride, stride, 0];
        let block = product(shape, [operand, operand, [DATA, 100, 1, 1]]);
        guest.call(Kernel::Product, &block).unwrap().fuel()
    };
    assert!(fuel([1, 1, 1000, 1], 1) > 2000);
    assert!(fuel([1, 1, 1000, 1], 200) > 32_000);
    assert!(fuel([100, 100, 0, 1], 1) > 20_000);
    assert!(fuel([1, 1, 0, 1000], 1) > 256_000);
}

#[test]
fn long_calls_notice_a_stop() {
    let endless = |m| product([m, 50, u32::MAX.into(), 1], [[0; 4], [0; 4], [DATA, 50, 1, 0]]);
    let quantized = vec![512, 512, 1024, MEMORY, DATA, 8, DATA, 3 << 20, 512];
    let mut guest = Guest::new(4 << 20);
    for (kernel, block) in [
        (Kernel::Product, endless(1)),
        (Kernel::Product, endless(9)),
        (Kernel::QuantizedProduct, quantized),
        (Kernel::Silu, vec![DATA, 1 << 20]),
    ] {
        for (name, processor) in processors() {
            let checks = AtomicUsize::new(0);
            let result = processor
                .run(guest.call(kernel, &block).unwrap(), &|| checks.fetch_add(1, Relaxed) > 1);
            assert_eq!(result, Err(Stopped), "{name}, {kernel:?}");
        }
    }
}
