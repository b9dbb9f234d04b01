//! The quantised product, for any vector type. Each lane holds one row of the weights.

use super::{Routines, Vector, View};
use crate::{
    BLOCK_COLUMNS, GROUP_ROWS, Quantization, Stopped, call::QuantizedProduct,
    functions::InputBlock, number::Number, processor::Context, quantization::packed_position,
};
use std::slice;

/// Rows of inputs that share each load of weights.
const STRIP_ROWS: usize = 4;
/// Blocks of inputs that are rounded together; they fit the L2 cache.
const INPUT_BLOCKS: usize = 6144;
/// Products of a block of inputs and a packed block in one tile.
const TILE_BLOCKS: usize = 1 << 15;
const PREFETCH_BYTES: usize = 2048;

/// The integer instructions of one form.
pub(super) trait Dot {
    type Floats: Vector<Number = f32>;

    /// Reads FP16 scales, and multiplies them by `factor`.
    unsafe fn scales(from: View, factor: f32) -> Self::Floats;

    /// The exact sums of one block. Row `i` of `weights` has bytes `4i..4i + 4` of each lane.
    unsafe fn sums<const ROWS: usize>(
        quantization: Quantization,
        weights: View,
        inputs: &[&InputBlock; ROWS],
    ) -> [Self::Floats; ROWS];
}

/// One packed group of weights, and the rows of inputs that it multiplies.
pub(super) struct Group<'a> {
    quantization: Quantization,
    weights: View,
    inputs: &'a [InputBlock],
    row_blocks: usize,
    output: View,
    /// Without the padding.
    columns: usize,
}

impl Routines {
    /// `product` must have outputs, and must have been checked against `memory`.
    pub(crate) fn quantized_product(
        &self,
        product: &QuantizedProduct,
        memory: &mut [u8],
        context: &Context,
    ) -> Result<(), Stopped> {
        let QuantizedProduct { quantization, weights, input, output } = *product;
        let ([m, n, _], groups) = (output.counts, weights.counts[0]);
        let row_blocks = input.counts[1] / BLOCK_COLUMNS;
        let max_rows = INPUT_BLOCKS.div_ceil(row_blocks).next_multiple_of(STRIP_ROWS).min(m);
        let mut buffer = vec![InputBlock::default(); max_rows * row_blocks];
        for row in (0..m).step_by(max_rows) {
            let inputs = &mut buffer[..max_rows.min(m - row) * row_blocks];
            // SAFETY: this is safe code, compiled for instructions that were detected.
            unsafe {
                (self.round_inputs)(memory[input.position(row, 0, 0)..].as_chunks().0, inputs)
            };
            let (inputs, memory) = (&*inputs, memory.as_mut_ptr());
            let (weights, output) = (View::of(&weights, memory), View::of(&output, memory));
            let tile_groups =
                TILE_BLOCKS.div_ceil(inputs.len()).min(groups.div_ceil(2 * context.threads));
            context.for_each_tile(groups.div_ceil(tile_groups), &|tile| {
                for index in tile * tile_groups..groups.min((tile + 1) * tile_groups) {
                    let (weights, output) =
                        (weights.at(index, 0), output.at(row, index * GROUP_ROWS));
                    let columns = GROUP_ROWS.min(n - index * GROUP_ROWS);
                    let group =
                        Group { quantization, weights, inputs, row_blocks, output, columns };
                    // SAFETY: the group lies inside the checked matrices.
                    unsafe { (self.quantized)(&group) };
                }
                Ok(())
            })?;
        }
        Ok(())
    }
}

#[inline(always)]
pub(super) unsafe fn multiply<D: Dot>(group: &Group) {
    use Quantization::{Q4, Q8};
    let (mut row, rows) = (0, group.inputs.len() / group.row_blocks);
    while row < rows {
        row += match (group.quantization, rows - row) {
            (Q8, STRIP_ROWS..) => multiply_strip::<D, STRIP_ROWS>(Q8, group, row),
            (Q4, STRIP_ROWS..) => multiply_strip::<D, STRIP_ROWS>(Q4, group, row),
            (Q8, _) => multiply_strip::<D, 1>(Q8, group, row),
            (Q4, _) => multiply_strip::<D, 1>(Q4, group, row),
        };
    }
}

/// Returns the number of rows that it has computed.
#[inline(always)]
unsafe fn multiply_strip<D: Dot, const ROWS: usize>(
    quantization: Quantization,
    group: &Group,
    first_row: usize,
) -> usize {
    let (block_bytes, lanes) = (GROUP_ROWS * quantization.block_bytes(), D::Floats::LANES);
    let strip = group.inputs[first_row * group.row_blocks..].as_ptr();
    let mut totals = [[0f32; GROUP_ROWS]; ROWS];
    // An unrolled loop over the lanes would keep all inputs in registers, and run out of them.
    let parts = if ROWS == 1 { GROUP_ROWS / lanes } else { group.columns.div_ceil(lanes) };
    for index in 0..group.row_blocks {
        let block = View { row_bytes: 4 * GROUP_ROWS, ..group.weights.skip(index * block_bytes) };
        if first_row == 0 {
            for line in 0..block_bytes.div_ceil(64) {
                block.skip(PREFETCH_BYTES + 64 * line).prefetch();
            }
        }
        for part in 0..parts {
            let (lane, strip) =
                (part * lanes, if ROWS == 1 { strip } else { std::hint::black_box(strip) });
            let mut inputs = [&*strip; ROWS];
            for (row, input) in inputs.iter_mut().enumerate() {
                *input = &*strip.add(row * group.row_blocks + index);
            }
            let sums = D::sums(quantization, block.skip(packed_position(lane, 0)), &inputs);
            for row in 0..ROWS {
                let scales = D::scales(block.skip(2 * lane), inputs[row].scale);
                let total = totals[row].as_mut_ptr().add(lane).cast::<D::Floats>();
                total.write_unaligned(Vector::fused(sums[row], scales, total.read_unaligned()));
            }
        }
    }
    for (row, totals) in totals.iter().enumerate() {
        let mut values = [[0; 4]; GROUP_ROWS];
        for (total, value) in totals.iter().zip(&mut values) {
            total.write(value);
        }
        let output = group.output.at(first_row + row, 0);
        match group.columns {
            GROUP_ROWS => output.store(values),
            count => slice::from_raw_parts_mut(output.start.cast(), count)
                .copy_from_slice(&values[..count]),
        }
    }
    ROWS
}

impl InputBlock {
    /// Integers `4i..4i + 4`, as one lane.
    #[inline(always)]
    pub(super) unsafe fn four(&self, i: usize) -> i32 {
        self.integers.as_ptr().cast::<i32>().add(i).read_unaligned()
    }
}
