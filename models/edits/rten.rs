//! The module `rten::hooks`, through which the ONNX program takes over softmax and activations.

use crate::ops::unary_elementwise::UnaryKernel;
use rten_tensor::TensorView;
use std::{
    arch::wasm32::{f32x4_extract_lane, f32x4_pmax, f32x4_splat},
    mem::MaybeUninit,
    sync::OnceLock,
};

pub static HOOKS: OnceLock<Hooks> = OnceLock::new();

pub struct Hooks {
    pub gelu: Activation,
    pub silu: Activation,
    /// The mask has the shape of the rows, and is added first.
    pub softmax: fn(rows: &mut [f32], width: usize, mask: Option<TensorView>, nan_to_zero: bool),
}

pub(crate) fn get() -> &'static Hooks {
    HOOKS.get().expect("the program sets the hooks before it loads a model")
}

#[derive(Clone, Copy)]
pub struct Activation(pub fn(&mut [f32]));

impl UnaryKernel<f32> for Activation {
    fn map<'a>(&self, values: &[f32], out: &'a mut [MaybeUninit<f32>]) -> &'a mut [f32] {
        let out = out.write_copy_of_slice(values);
        self.0(out);
        out
    }

    fn map_mut(&self, values: &mut [f32]) {
        self.0(values);
    }
}

/// Stands in for `rten_vecmath::Softmax`.
pub(crate) struct Softmax<'a> {
    row: &'a mut [f32],
    nan_to_zero: bool,
}

impl<'a> Softmax<'a> {
    pub(crate) fn new_mut(row: &'a mut [f32]) -> Self {
        Self { row, nan_to_zero: false }
    }

    pub(crate) fn flush_nans_to_zero(self, nan_to_zero: bool) -> Self {
        Self { nan_to_zero, ..self }
    }

    pub(crate) fn dispatch(self) {
        (get().softmax)(self.row, self.row.len(), None, self.nan_to_zero);
    }
}

/// A comparison of scalars would become a branch that the processor cannot predict.
#[inline]
pub(crate) fn max(a: f32, b: f32) -> f32 {
    f32x4_extract_lane::<0>(f32x4_pmax(f32x4_splat(a), f32x4_splat(b)))
}
