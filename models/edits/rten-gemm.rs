//! The module `rten_gemm::hooks`, through which the ONNX program takes over float products.

use crate::{BiasVector, GemmInputB, GemmOutT};
use rten_tensor::{Matrix, MatrixLayout, MatrixMut};
use std::{mem::MaybeUninit, sync::OnceLock};

/// Computes `out = alpha * a * b + beta * out`. No matrix is empty.
pub type Product<A = f32, B = f32, Out = f32> =
    fn(a: Matrix<A>, b: GemmInputB<B>, alpha: f32, beta: Out, out: &mut [Out]);

pub static PRODUCT: OnceLock<Product> = OnceLock::new();

/// Fills a new output with its bias, and returns it with the `beta` that adds that bias.
pub(crate) fn initialise<'a, T: GemmOutT>(
    out: MatrixMut<'a, MaybeUninit<T>>,
    beta: T,
    bias: Option<BiasVector<T>>,
) -> (&'a mut [T], T) {
    let columns = out.cols();
    let out = out.into_slice_mut().expect("the output is contiguous");
    let rows = out.chunks_mut(columns).enumerate();
    match bias {
        Some(BiasVector::Row(bias)) => rows.for_each(|(_, row)| _ = row.write_copy_of_slice(bias)),
        Some(BiasVector::Column(bias)) => {
            rows.for_each(|(index, row)| row.fill(MaybeUninit::new(bias[index])));
        }
        None if beta == T::zero() => out.fill(MaybeUninit::new(T::zero())),
        None => {}
    }
    // SAFETY: every value was just written, unless `beta` is not 0. Then the caller gave the values.
    (unsafe { out.assume_init_mut() }, if bias.is_some() { T::one() } else { beta })
}
