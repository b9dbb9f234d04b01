//! Divides the float product into tiles for threads, and into blocks that fit the caches.

use super::{
    Routines, View,
    loops::{STRIP_ROWS, Step},
};
use crate::{Stopped, call::Product, number::Element, processor::Context};
use std::cell::RefCell;

const TILE_ROWS: usize = 86 * STRIP_ROWS;
/// The width of a tile: a multiple of every form's panel.
const TILE_BYTES: usize = 768;
/// Terms of one step. A strip of A then fits the L1 cache, and a block of B the L2 cache.
const DEPTH: usize = 384;
/// Rows of A that are copied together: whole strips and whole vectors.
const COPIED_ROWS: usize = 4 * STRIP_ROWS;
/// The width of a tile, and the terms of a step, if the product has a single row.
const ROW_TILE_BYTES: usize = 8192;
const ROW_DEPTH: usize = 4096;

// The parts of a thread's buffer.
const A_BYTES: usize = COPIED_ROWS * DEPTH * size_of::<f64>();
const B_BYTES: usize = DEPTH * TILE_BYTES;
const SUMS_BYTES: usize = TILE_ROWS * TILE_BYTES;
const CACHE_LINE_BYTES: usize = 64;
const _: () = assert!(ROW_DEPTH * size_of::<f64>() <= A_BYTES && ROW_TILE_BYTES <= SUMS_BYTES);

thread_local! {
    static BUFFER: RefCell<Vec<u8>> =
        RefCell::new(vec![0; CACHE_LINE_BYTES + A_BYTES + B_BYTES + SUMS_BYTES]);
}

/// The functions of [`super::loops`] for one type and form.
pub(super) struct FloatRoutines {
    pub(super) panel_bytes: usize,
    pub(super) multiply: unsafe fn(&Step),
    pub(super) multiply_row: unsafe fn(&Step),
    pub(super) copy: unsafe fn(View, View, [usize; 2]),
    pub(super) store: unsafe fn(View, View, [usize; 2], [f64; 2]),
}

/// The outputs that one thread computes together.
struct Tile<'a> {
    routines: &'a FloatRoutines,
    context: &'a Context<'a>,
    a: View,
    b: View,
    c: View,
    rows: usize,
    columns: usize,
    k: usize,
    factors: [f64; 2],
}

impl Routines {
    /// `product` must have outputs, and must have been checked against `memory`.
    pub(crate) fn product(
        &self,
        product: &Product,
        memory: &mut [u8],
        context: &Context,
    ) -> Result<(), Stopped> {
        let Product { a, b, c, alpha, beta } = oriented(*product);
        let routines = if c.element == Element::F64 { &self.double } else { &self.single };
        let ([m, n, batches], size) = (c.counts, c.element.size_bytes());
        // With several tiles for each thread, a slow thread delays the call less.
        let parts = if context.threads > 1 { (2 * context.threads).div_ceil(batches) } else { 1 };
        let height = even_share(m, TILE_ROWS, 1).next_multiple_of(STRIP_ROWS);
        let down = m.div_ceil(height);
        let max_width = if m == 1 { ROW_TILE_BYTES } else { TILE_BYTES } / size;
        let width = even_share(n, max_width, parts.div_ceil(down))
            .next_multiple_of(routines.panel_bytes / size);
        let across = n.div_ceil(width);
        let memory = memory.as_mut_ptr();
        let views = [a, b, c].map(|matrix| (View::of(&matrix, memory), matrix.strides[2]));
        let k = a.counts[1];
        context.for_each_tile(batches * down * across, &|index| {
            let (row, column) = (index / across % down * height, index % across * width);
            let [a, b, c] = views.map(|(view, stride)| view.skip(index / across / down * stride));
            let (a, b, c) = (a.at(row, 0), b.at(0, column), c.at(row, column));
            let (rows, columns) = (height.min(m - row), width.min(n - column));
            let tile =
                Tile { routines, context, a, b, c, rows, columns, k, factors: [alpha, beta] };
            BUFFER.with_borrow_mut(|buffer| {
                let buffer = View { start: buffer.as_mut_ptr(), column_bytes: size, ..c };
                let buffer = buffer.skip(buffer.start.addr().wrapping_neg() % CACHE_LINE_BYTES);
                // SAFETY: the tile lies inside the checked matrices, and its size fits the buffer.
                unsafe { if rows == 1 { tile.single_row(buffer) } else { tile.blocks(buffer) } }
            })
        })
    }
}

/// Transposes the product if vectors then run along its outputs. The bits stay the same.
fn oriented(product: Product) -> Product {
    let Product { a, b, c, .. } = product;
    if c.counts[0] > 1 && (c.counts[1] == 1 || c.strides[0] < c.strides[1]) {
        return Product { a: b.transposed(), b: a.transposed(), c: c.transposed(), ..product };
    }
    product
}

/// The size of at least `min_parts` nearly equal parts: from 1 to `max`.
fn even_share(total: usize, max: usize, min_parts: usize) -> usize {
    total.div_ceil(total.div_ceil(max).max(min_parts)).max(1)
}

impl Tile<'_> {
    unsafe fn single_row(&self, buffer: View) -> Result<(), Stopped> {
        let Self { routines, columns, k, .. } = *self;
        let sums = buffer.skip(A_BYTES + B_BYTES);
        for first in (0..k.max(1)).step_by(ROW_DEPTH) {
            let (depth, is_first) = (ROW_DEPTH.min(k - first), first == 0);
            if !is_first {
                self.context.check_stop()?;
            }
            let (a, b) =
                (self.rows_of_a(self.a.at(0, first), [1, depth], buffer), self.b.at(first, 0));
            (routines.multiply_row)(&Step {
                a,
                b,
                next_panel_bytes: 0,
                sums,
                rows: 1,
                columns,
                depth,
                is_first,
            });
        }
        (routines.store)(sums, self.c, [1, columns], self.factors);
        Ok(())
    }

    unsafe fn blocks(&self, buffer: View) -> Result<(), Stopped> {
        let Self { routines, columns, k, .. } = *self;
        let all_sums = View { row_bytes: TILE_BYTES, ..buffer.skip(A_BYTES + B_BYTES) };
        let max_depth = even_share(k, DEPTH, 1).next_multiple_of(8);
        // Without terms, one empty step still sets the sums to zero.
        for first in (0..k.max(1)).step_by(max_depth) {
            let (depth, is_first) = (max_depth.min(k - first), first == 0);
            if !is_first {
                self.context.check_stop()?;
            }
            let (b, next_panel_bytes) =
                self.panels(self.b.at(first, 0), depth, buffer.skip(A_BYTES));
            let mut a = self.a;
            for row in (0..self.rows).step_by(STRIP_ROWS) {
                let left = self.rows - row;
                a = match row % COPIED_ROWS {
                    0 => self.rows_of_a(
                        self.a.at(row, first),
                        [left.min(COPIED_ROWS), depth],
                        buffer,
                    ),
                    _ => a.at(STRIP_ROWS, 0),
                };
                let (rows, sums) =
                    (left.min(STRIP_ROWS), all_sums.at(if depth == k { 0 } else { row }, 0));
                (routines.multiply)(&Step {
                    a,
                    b,
                    next_panel_bytes,
                    sums,
                    rows,
                    columns,
                    depth,
                    is_first,
                });
                if first + depth == k {
                    (routines.store)(sums, self.c.at(row, 0), [rows, columns], self.factors);
                }
            }
        }
        Ok(())
    }

    /// Contiguous rows with the type of the sums, copied if necessary.
    unsafe fn rows_of_a(&self, a: View, counts: [usize; 2], buffer: View) -> View {
        if a.element == buffer.element && a.has_contiguous_rows() {
            return a;
        }
        let copy = View { row_bytes: counts[1] * buffer.column_bytes, ..buffer };
        (self.routines.copy)(a, copy, counts);
        copy
    }

    /// A block of B as whole panels, and the distance between them.
    unsafe fn panels(&self, b: View, depth: usize, buffer: View) -> (View, usize) {
        let panel_bytes = self.routines.panel_bytes;
        let width = panel_bytes / buffer.column_bytes;
        let is_usable = b.element == buffer.element
            && b.has_contiguous_rows()
            && self.columns.is_multiple_of(width);
        if is_usable && self.rows <= STRIP_ROWS && b.row_bytes <= TILE_BYTES {
            return (b, panel_bytes);
        }
        let panels = View { row_bytes: panel_bytes, ..buffer };
        for (index, column) in (0..self.columns).step_by(width).enumerate() {
            let (panel, columns) = (panels.at(index * depth, 0), width.min(self.columns - column));
            if columns < width {
                // Leftovers would reach no output, but subnormal ones are slow.
                panel.start.write_bytes(0, depth * panel_bytes);
            }
            (self.routines.copy)(b.at(0, column), panel, [depth, columns]);
        }
        (panels, depth * panel_bytes)
    }
}
