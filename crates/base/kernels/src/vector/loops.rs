//! The inner loops of the float product, for any vector type.
//!
//! They use no closures, which would be compiled without the caller's processor features.

use super::{Gather, Vector, View};
use crate::{
    number::{Element, Number},
    scalar,
};
use std::slice;

/// The rows whose sums stay in registers together.
pub(super) const STRIP_ROWS: usize = 6;

/// Continues `rows`×`columns` sums by `depth` terms. `a` has the type of the sums.
pub(super) struct Step {
    pub(super) a: View,
    pub(super) b: View,
    /// The distance between two panels of `b`.
    pub(super) next_panel_bytes: usize,
    /// Contiguous rows, padded to whole panels.
    pub(super) sums: View,
    pub(super) rows: usize,
    pub(super) columns: usize,
    pub(super) depth: usize,
    /// Whether the sums begin at zero.
    pub(super) is_first: bool,
}

/// Repeats `$body` for each type that `$view` can have, so that its loops know the type.
macro_rules! for_element {
    ($number:ty, $view:ident, $body:expr) => {
        match (<$number>::ELEMENT, $view.element) {
            (Element::F32, Element::F16) => {
                let $view = View { element: Element::F16, ..$view };
                $body
            }
            (Element::F32, Element::Bf16) => {
                let $view = View { element: Element::Bf16, ..$view };
                $body
            }
            (element, _) => {
                let $view = View { element, ..$view };
                $body
            }
        }
    };
}

/// Multiplies a strip by whole panels, which are `N` vectors wide.
#[inline(always)]
pub(super) unsafe fn multiply<V: Vector, const N: usize>(step: &Step) {
    match step.rows {
        1 => multiply_strip::<V, N, 1>(step),
        2 => multiply_strip::<V, N, 2>(step),
        3 => multiply_strip::<V, N, 3>(step),
        4 => multiply_strip::<V, N, 4>(step),
        5 => multiply_strip::<V, N, 5>(step),
        _ => multiply_strip::<V, N, STRIP_ROWS>(step),
    }
}

#[inline(always)]
unsafe fn multiply_strip<V: Vector, const N: usize, const ROWS: usize>(step: &Step) {
    for panel in 0..step.columns.div_ceil(N * V::LANES) {
        let (mut a, mut b) = (step.a, step.b.skip(panel * step.next_panel_bytes));
        let stored = step.sums.skip(panel * size_of::<[V; N]>());
        let mut sums = [[V::splat(V::Number::default()); N]; ROWS];
        if !step.is_first {
            for (row, sums) in sums.iter_mut().enumerate() {
                for (i, sum) in sums.iter_mut().enumerate() {
                    *sum = stored.at(row, 0).skip(i * size_of::<V>()).load();
                }
                stored.at(row, N * V::LANES).prefetch();
            }
        }
        for _ in 0..step.depth {
            for (row, sums) in sums.iter_mut().enumerate() {
                let factor = V::splat(a.at(row, 0).load());
                for (i, sum) in sums.iter_mut().enumerate() {
                    *sum = V::fused(factor, b.skip(i * size_of::<V>()).load(), *sum);
                }
            }
            (a, b) = (a.at(0, 1), b.at(1, 0));
        }
        for (row, sums) in sums.iter().enumerate() {
            for (i, sum) in sums.iter().enumerate() {
                stored.at(row, 0).skip(i * size_of::<V>()).store(*sum);
            }
        }
    }
}

/// Multiplies one row by a matrix of any type and layout, which it reads once and in place.
#[inline(always)]
pub(super) unsafe fn multiply_row<V: Gather>(step: &Step) {
    let Step { a, b, sums, columns, depth, .. } = *step;
    if step.is_first {
        sums.start.write_bytes(0, columns * sums.column_bytes);
    }
    let (vectors, squares) = (columns / V::LANES, depth / V::LANES);
    for_element!(V::Number, b, {
        let mut vector_columns = vectors * V::LANES;
        if b.has_contiguous_rows() {
            for square in 0..squares {
                let (a, b) = (a.at(0, square * V::LANES), b.at(square * V::LANES, 0));
                for vector in 0..vectors {
                    let column = vector * V::LANES;
                    let mut sum = sums.at(0, column).load();
                    for i in 0..V::LANES {
                        sum = V::fused(V::splat(a.at(0, i).load()), V::widen(b.at(i, column)), sum);
                    }
                    sums.at(0, column).store(sum);
                }
            }
        } else if b.transposed().has_contiguous_rows() {
            for vector in 0..vectors {
                let (sums, b) = (sums.at(0, vector * V::LANES), b.at(0, vector * V::LANES));
                sums.store(dot_columns::<V>(a, b.transposed(), squares, sums.load()));
            }
        } else {
            vector_columns = 0;
        }
        for column in 0..columns {
            let mut sum: V::Number = sums.at(0, column).load();
            for i in if column < vector_columns { squares * V::LANES } else { 0 }..depth {
                sum = a.at(0, i).load::<V::Number>().fused::<true>(b.at(i, column).number(), sum);
            }
            sums.at(0, column).store(sum);
        }
    });
}

/// Continues the dot products of `a` with `LANES` contiguous rows.
#[inline(always)]
unsafe fn dot_columns<V: Gather>(mut a: View, mut rows: View, squares: usize, mut sum: V) -> V {
    // The next rows usually follow directly, but are too short for the hardware prefetcher.
    let mut ahead = rows.at(V::LANES, 0);
    for _ in 0..squares {
        for _ in 0..V::LANES * V::LANES * rows.element.size_bytes() / 64 {
            ahead.prefetch();
            ahead = ahead.skip(64);
        }
        for column in &V::columns(rows)[..V::LANES] {
            sum = V::fused(V::splat(a.load()), *column, sum);
            a = a.skip(size_of::<V::Number>());
        }
        rows = rows.at(0, V::LANES);
    }
    sum
}

/// Copies a matrix of any type and layout into contiguous rows.
#[inline(always)]
pub(super) unsafe fn copy<V: Gather>(from: View, to: View, [rows, columns]: [usize; 2]) {
    let vectors = columns / V::LANES;
    for_element!(V::Number, from, {
        let mut vector_rows = 0;
        if from.has_contiguous_rows() {
            vector_rows = rows;
            for row in 0..rows {
                from.at(row, 0).skip(128).prefetch();
                for vector in 0..vectors {
                    to.at(row, vector * V::LANES).store(V::widen(from.at(row, vector * V::LANES)));
                }
            }
        } else if from.transposed().has_contiguous_rows() {
            vector_rows = rows - rows % V::LANES;
            for vector in 0..vectors {
                for square in 0..rows / V::LANES {
                    let (row, column) = (square * V::LANES, vector * V::LANES);
                    for i in 0..V::LANES / 2 {
                        from.at(row, column + V::LANES + 2 * i + square % 2).prefetch();
                    }
                    let square = V::columns(from.at(row, column).transposed());
                    for (i, vector) in square[..V::LANES].iter().enumerate() {
                        to.at(row + i, column).store(*vector);
                    }
                }
            }
        }
        for column in 0..columns {
            for row in if column < vectors * V::LANES { vector_rows } else { 0 }..rows {
                to.at(row, column).store(from.at(row, column).number::<V::Number>());
            }
        }
    });
}

/// Turns finished sums into outputs.
#[inline(always)]
pub(super) unsafe fn store<T: Number>(
    sums: View,
    to: View,
    [rows, columns]: [usize; 2],
    factors: [f64; 2],
) {
    let ([alpha, beta], size) = (factors.map(T::from_f64), size_of::<T>());
    let run = if to.has_contiguous_rows() { columns } else { 1 };
    for row in 0..rows {
        for column in (0..columns).step_by(run) {
            let (sums, to) = (sums.at(row, column), to.at(row, column));
            for i in 0..run {
                let output = slice::from_raw_parts_mut(to.start.add(i * size), size);
                scalar::store::<T, true>(sums.skip(i * size).load(), alpha, beta, output);
            }
        }
    }
}
