//! Defines the two products, one output at a time.

use crate::{
    BLOCK_COLUMNS, GROUP_ROWS, Stopped,
    call::{Product, QuantizedProduct},
    functions::{InputBlock, round_inputs},
    matrix::Matrix,
    number::{Element, Number},
    processor::Context,
    quantization::packed_position,
};

pub(crate) fn product<T: Number>(
    product: &Product,
    memory: &mut [u8],
    context: &Context,
) -> Result<(), Stopped> {
    let Product { a, b, c, alpha, beta } = product;
    let ([m, n, batches], k) = (c.counts, a.counts[1]);
    let mut step = step_counter(context);
    for index in 0..batches * m * n {
        let (batch, row, column) = (index / n / m, index / n % m, index % n);
        let read = |matrix: &Matrix, row, column| {
            T::read(
                matrix.element,
                &matrix.file.unwrap_or(memory)[matrix.position(row, column, batch)..],
            )
        };
        let mut sum = T::default();
        for i in 0..k {
            sum = read(a, row, i).fused::<false>(read(b, i, column), sum);
            step()?;
        }
        let output = &mut memory[c.position(row, column, batch)..];
        store::<T, false>(sum, T::from_f64(*alpha), T::from_f64(*beta), output);
        step()?;
    }
    Ok(())
}

/// Turns a finished sum into an output.
#[inline(always)]
pub(crate) fn store<T: Number, const FMA: bool>(sum: T, alpha: T, beta: T, output: &mut [u8]) {
    if beta == T::default() {
        (alpha * sum).write(output);
    } else {
        alpha.fused::<FMA>(sum, beta * T::read(T::ELEMENT, output)).write(output);
    }
}

pub(crate) fn quantized_product(
    product: &QuantizedProduct,
    memory: &mut [u8],
    context: &Context,
) -> Result<(), Stopped> {
    let QuantizedProduct { quantization, weights, input, output } = product;
    let mut inputs = vec![InputBlock::default(); input.counts[1] / BLOCK_COLUMNS];
    let mut step = step_counter(context);
    for row in 0..output.counts[0] {
        round_inputs(memory[input.position(row, 0, 0)..].as_chunks().0, &mut inputs);
        for column in 0..output.counts[1] {
            let (group, lane) = (column / GROUP_ROWS, column % GROUP_ROWS);
            let group = &weights.file.unwrap_or(memory)[weights.position(group, 0, 0)..];
            let mut sum = 0.0;
            for (input, block) in
                inputs.iter().zip(group.chunks(GROUP_ROWS * quantization.block_bytes()))
            {
                let weight = |i| quantization.integer(i, |byte| block[packed_position(lane, byte)]);
                let term = |i| i32::from(weight(i)) * i32::from(input.integers[i]);
                let exact: i32 = (0..BLOCK_COLUMNS).map(term).sum();
                let scale = f32::read(Element::F16, &block[2 * lane..]) * input.scale;
                sum = (exact as f32).fused::<false>(scale, sum);
                step()?;
            }
            sum.write(&mut memory[output.position(row, column, 0)..]);
        }
    }
    Ok(())
}

/// Checks for a stop once in 2¹⁶ calls.
fn step_counter(context: &Context) -> impl FnMut() -> Result<(), Stopped> {
    let mut steps = 0u16;
    move || {
        steps = steps.wrapping_add(1);
        if steps == 0 { context.check_stop() } else { Ok(()) }
    }
}
