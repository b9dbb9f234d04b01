//! Sends rten's float products, softmax and activations to the node's kernels.
//!
//! The files in `models/edits` add the hooks to rten.

use model_host::{Matrix, Product, Strides};
use rten::hooks::{Activation, HOOKS, Hooks};
use rten_gemm::{GemmInputB, Im2Col, hooks::PRODUCT};
use rten_tensor::{MatrixLayout as _, NdTensorView, TensorView, prelude::*};
use std::{borrow::Cow, cell::RefCell, ops::Range};

/// A convolution copies this many patches at a time, so that they stay in the processor's cache.
const PATCHES: usize = 384;
const ACCEPTED: &str = "the kernels refuse a tensor";

pub(crate) fn install() {
    PRODUCT.get_or_init(|| product);
    HOOKS.get_or_init(|| Hooks {
        gelu: Activation(|values| model_host::gelu(values).expect(ACCEPTED)),
        silu: Activation(|values| model_host::silu(values).expect(ACCEPTED)),
        softmax,
    });
}

fn product(a: NdTensorView<f32, 2>, b: GemmInputB<f32>, alpha: f32, beta: f32, out: &mut [f32]) {
    thread_local!(static BUFFER: RefCell<Vec<f32>> = const { RefCell::new(Vec::new()) });
    let (m, n, k) = (a.rows(), b.cols(), a.cols());
    let mut multiply = |b: Matrix, columns: Range<usize>| {
        Product { alpha: alpha.into(), beta: beta.into(), ..Product::new(m, columns.len(), k) }
            .run(matrix(a), b, &mut out[columns.start..], Strides::row_major(n))
            .expect(ACCEPTED);
    };
    match b {
        GemmInputB::Unpacked(b) => multiply(matrix(b), 0..n),
        GemmInputB::Im2Col(patches) => BUFFER.with_borrow_mut(|buffer| {
            buffer.resize(buffer.len().max(k * n.min(PATCHES)), 0.0);
            for columns in (0..n).step_by(PATCHES).map(|start| start..n.min(start + PATCHES)) {
                let buffer = &mut buffer[..k * columns.len()];
                copy_patches(patches, columns.clone(), buffer);
                multiply(Matrix::in_memory(buffer, Strides::row_major(columns.len())), columns);
            }
        }),
        _ => unreachable!("the hook gets no packed matrices"),
    }
}

fn matrix(view: NdTensorView<'_, f32, 2>) -> Matrix<'_> {
    let strides = Strides { row: view.row_stride(), column: view.col_stride(), batch: 0 };
    Matrix::in_memory(span(view), strides)
}

/// The values from the first of a view to its last, with those in between.
#[expect(unsafe_code)]
fn span<const N: usize>(view: NdTensorView<'_, f32, N>) -> &[f32] {
    // SAFETY: an operator writes its product into another tensor than those that it multiplies.
    unsafe { view.storage().as_slice() }
}

/// Writes a row for each channel and place in the filter, with a column for each patch.
fn copy_patches(patches: &Im2Col<f32>, columns: Range<usize>, out: &mut [f32]) {
    const PADDING: usize = usize::MAX;
    let (image, rows, corners) = (span(patches.image), &patches.row_offsets, &patches.col_offsets);
    let places = patches.n_rows / patches.image.size(0);
    for place in 0..places {
        let source = |column: usize| {
            let (y, x) = (rows.y[place] + corners.y[column], rows.x[place] + corners.x[column]);
            let is_inside =
                (0..=patches.max_y_offset).contains(&y) && (0..=patches.max_x_offset).contains(&x);
            if is_inside { (y + x) as usize } else { PADDING }
        };
        let sources: Vec<_> = columns.clone().map(source).collect();
        let (padded, inside): (Vec<_>, Vec<_>) =
            (0..sources.len()).partition(|column| sources[*column] == PADDING);
        // If the output is as wide as the image, a row is a shifted copy of its channel.
        let shifted = inside.first().copied().zip(inside.last().copied()).filter(|(first, _)| {
            inside.iter().all(|column| sources[*column] == sources[*first] + column - first)
        });
        for (row, channel) in
            out.chunks_mut(sources.len()).zip(&rows.chan).skip(place).step_by(places)
        {
            let channel = &image[*channel as usize..];
            if let Some((first, last)) = shifted {
                row[first..=last].copy_from_slice(&channel[sources[first]..=sources[last]]);
                padded.iter().for_each(|column| row[*column] = 0.0);
            } else {
                for (value, source) in row.iter_mut().zip(&sources) {
                    *value = channel.get(*source).copied().unwrap_or(0.0);
                }
            }
        }
    }
}

fn softmax(rows: &mut [f32], width: usize, mask: Option<TensorView>, nan_to_zero: bool) {
    if rows.is_empty() {
        return;
    }
    if let Some(mask) = mask.filter(|mask| !is_zero(mask.view())) {
        for (row, lane) in rows.chunks_mut(width).zip(mask.lanes(mask.ndim() - 1)) {
            let lane = lane.as_slice().map_or_else(|| lane.copied().collect(), Cow::Borrowed);
            row.iter_mut().zip(lane.iter()).for_each(|(value, mask)| *value += mask);
        }
    }
    model_host::softmax(rows, width).expect(ACCEPTED);
    if nan_to_zero {
        rows.iter_mut().for_each(|value| *value = if value.is_nan() { 0.0 } else { *value });
    }
}

/// The mask of a text without padding is one row of zeros, repeated by strides of 0.
fn is_zero(mut mask: TensorView) -> bool {
    for axis in 0..mask.ndim() {
        if mask.stride(axis) == 0 {
            mask = mask.slice_axis(axis, 0..1);
        }
    }
    mask.iter().all(|value| *value == 0.0)
}
