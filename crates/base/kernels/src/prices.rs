//! The fuel that calls cost. One unit takes about as long as one WebAssembly instruction.

use crate::{
    Elementary, GROUP_ROWS,
    call::{Operation, Product, QuantizedProduct},
    known_answers,
    matrix::Matrix,
    number::Element,
};

/// The price of each matrix of a batch, and of any other call with outputs.
const START: u128 = 256;
/// The price of each run of adjacent elements, which may miss the cache. An element costs 1.
const RUN: u128 = 16;
/// Inputs to quantise and outputs cost this many times as much as operands.
const WRITE: u128 = 2;
/// The same factor for softmax and the activations.
const FUNCTION: u128 = 4;
/// The price of one value of an elementary function. A power costs twice as much.
const ELEMENTARY: u128 = 16;
// Multiply-adds for one unit.
const F64_STEPS: u128 = 8;
const F32_STEPS: u128 = 16;
const QUANTIZED_STEPS: u128 = 32;
/// Bytes of quantised weights for one unit.
const WEIGHT_BYTES: u128 = 4;

/// The prices and the known answers, for the fingerprint of an engine.
pub fn fingerprint() -> String {
    format!(
        "kernels start={START} run={RUN} write={WRITE} function={FUNCTION} f64={F64_STEPS} \
         f32={F32_STEPS} quantized={QUANTIZED_STEPS} weights={WEIGHT_BYTES} answers={:x}",
        known_answers::DIGEST
    )
}

/// The same for an engine with the elementary functions.
pub fn elementary_fingerprint() -> String {
    format!("elementary value={ELEMENTARY} answers={:x}", known_answers::ELEMENTARY_DIGEST)
}

pub(crate) fn fuel(operation: &Operation) -> u64 {
    let fuel = match operation {
        _ if !operation.has_outputs() => 0,
        Operation::Product(Product { a, b, c, .. }) => {
            let steps = if c.element == Element::F64 { F64_STEPS } else { F32_STEPS };
            let arithmetic = elements(c) * a.counts[1] as u128 / steps;
            (START + arithmetic + access(a) + access(b) + WRITE * access(c)) * c.counts[2] as u128
        }
        Operation::Quantized(QuantizedProduct { weights, input, output, .. }) => {
            let arithmetic =
                elements(input) * (weights.counts[0] * GROUP_ROWS) as u128 / QUANTIZED_STEPS;
            let reading = 2 * elements(weights) / WEIGHT_BYTES;
            START + arithmetic + reading + WRITE * (by_rows(input) + by_rows(output))
        }
        Operation::Function(_, values) => START + FUNCTION * by_rows(values),
        Operation::Elementary(call) => {
            let factor = if call.function == Elementary::Pow { 2 } else { 1 };
            START + factor * ELEMENTARY * call.count as u128
        }
    };
    u64::try_from(fuel).unwrap_or(u64::MAX)
}

fn elements(matrix: &Matrix) -> u128 {
    matrix.counts[0] as u128 * matrix.counts[1] as u128
}

fn by_rows(matrix: &Matrix) -> u128 {
    let runs = if matrix.is_contiguous(1) { matrix.counts[0] as u128 } else { elements(matrix) };
    elements(matrix) + RUN * runs
}

fn access(matrix: &Matrix) -> u128 {
    by_rows(matrix).min(by_rows(&matrix.transposed()))
}
