//! Fixed calls that show whether this machine computes the defined bits.

use crate::{Call, Elementary, Kernel, MEMORY, Processor, f32_to_bf16, f32_to_f16};

/// The digest of all outputs.
pub(crate) const DIGEST: u64 = 0x84cf_3988_717c_5058;
/// The same for the elementary functions, which came with a later engine.
pub(crate) const ELEMENTARY_DIGEST: u64 = 0x0e6c_5b53_6274_c770;

/// The address of the outputs, after the argument block.
const OUTPUT: u64 = 192;
const OUTPUT_BYTES: usize = 2048;

pub(crate) fn digest(processor: &Processor) -> u64 {
    let mut values: Vec<f32> = (0..1400).map(|i| (i * 7919 % 2003 - 1001) as f32 / 97.0).collect();
    // Some outputs are subnormal, infinite or NaN.
    values[..11].iter_mut().for_each(|value| *value *= 1e-41);
    (values[70], values[71], values[300]) = (f32::INFINITY, -0.0, f32::NEG_INFINITY);
    // The descriptor of each file is the number of its type.
    let files: [Vec<u8>; 4] = [
        values.iter().flat_map(|x| x.to_le_bytes()).collect(),
        values.iter().flat_map(|&x| (f64::from(x) / 3.0).to_le_bytes()).collect(),
        values.iter().flat_map(|&x| f32_to_f16(x).to_le_bytes()).collect(),
        values.iter().flat_map(|&x| f32_to_bf16(x).to_le_bytes()).collect(),
    ];
    let mut digest = 0u64;
    for (kernel, block) in calls() {
        let mut memory: Vec<u8> = block.iter().flat_map(|word| word.to_le_bytes()).collect();
        memory.resize(OUTPUT as usize, 0);
        memory.extend(&files[0][..OUTPUT_BYTES]);
        let call = Call::decode(kernel, &mut memory, 0, &|file| Some(&files[file as usize]));
        processor.run(call.expect("the calls are valid"), &|| false).expect("nothing stops them");
        digest = mix(digest, &memory);
    }
    digest
}

pub(crate) fn elementary_digest(processor: &Processor) -> u64 {
    const SCALES: [f64; 7] = [1.0, 1e-3, 70.0, 1e-12, 3e4, 1e300, 1e-310];
    let value = |i: usize| ((i * 7919 % 2003) as f64 - 1001.0) / 97.0 * SCALES[i % SCALES.len()];
    let mut values: Vec<f64> = (0..200).map(value).collect();
    values.extend([0.0, -0.0, 1.0, -1.0, 3.0, -2.0, 10.0, f64::INFINITY, f64::NAN, 0.5]);
    // The exponents are the same values, one place further.
    let (count, x) = (values.len() as u64 - 1, 40);
    Elementary::ALL.into_iter().fold(0, |digest, function| {
        let block = [function as u64, count, x, x + 8, x];
        let words = block.into_iter().chain(values.iter().map(|value| value.to_bits()));
        let mut memory: Vec<u8> = words.flat_map(u64::to_le_bytes).collect();
        let call = Call::decode(Kernel::Elementary, &mut memory, 0, &|_| None);
        processor.run(call.expect("the calls are valid"), &|| false).expect("nothing stops them");
        mix(digest, &memory)
    })
}

fn mix(digest: u64, memory: &[u8]) -> u64 {
    memory.as_chunks().0.iter().fold(digest, |digest, word| {
        (digest.rotate_left(29) ^ u64::from_le_bytes(*word)).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    })
}

fn calls() -> Vec<(Kernel, Vec<u64>)> {
    let mut calls = vec![
        (Kernel::Softmax, vec![OUTPUT, 10, 51, 45]),
        (Kernel::Gelu, vec![OUTPUT, 501]),
        (Kernel::Silu, vec![OUTPUT, 501]),
        (Kernel::QuantizedProduct, vec![5, 19, 64, 2, 24, 8, OUTPUT, OUTPUT + 1280, 19]),
        (Kernel::QuantizedProduct, vec![5, 19, 64, 2, 24, 4, OUTPUT, OUTPUT + 1280, 19]),
    ];
    for element in 0..4 {
        let wide = u64::from(element == 1);
        for (m, beta, row, column) in
            [(1, 0.0, 35, 1), (1, 0.0, 1, 11), (7, 0.0, 35, 1), (7, 0.3, 1, 11)]
        {
            let block = [
                [m, 35, 11, 1, 1.5f64.to_bits(), f64::to_bits(beta)],
                [wide, 0, wide, 11, 1, 0],
                [element, 200, element, row, column, 0],
                [MEMORY, OUTPUT, wide, 35, 1, 0],
            ];
            calls.push((Kernel::Product, block.concat()));
        }
    }
    calls
}
