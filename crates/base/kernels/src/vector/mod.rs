//! The tuned forms. Vectors and threads divide the outputs, but never a sum, so the bits stay those
//! of the scalar form.
//!
//! # Safety
//! An output and an operand may be interleaved, so this module uses pointers instead of slices. All
//! its unsafe functions have the same contract: the processor has their instructions, which
//! [`Routines::detect`] checks, and their views cover the given counts and do not overlap an output,
//! which [`crate::Call::decode`] checks. No access needs alignment.
#![allow(unsafe_code, unsafe_op_in_unsafe_fn)]

/// A pointer to a copy of an inlined function that is compiled with these processor features.
macro_rules! compiled {
    ($features:literal, $function:expr, ($($name:ident: $type:ty),*)) => {{
        #[target_feature(enable = $features)]
        unsafe fn compiled($($name: $type),*) {
            $function($($name),*)
        }
        compiled
    }};
}

/// The routines of the float product: `$count` vectors `$wide` span a panel, and `$narrow` serves
/// the loops that wait for memory.
macro_rules! float_routines {
    ($features:literal, $wide:ty, $count:literal, $narrow:ty) => {{
        use super::{View, loops, product::FloatRoutines};
        FloatRoutines {
            panel_bytes: $count * size_of::<$wide>(),
            multiply: compiled!($features, loops::multiply::<$wide, $count>, (step: &loops::Step)),
            multiply_row: compiled!($features, loops::multiply_row::<$narrow>, (step: &loops::Step)),
            copy: compiled!($features, loops::copy::<$narrow>, (from: View, to: View, counts: [usize; 2])),
            store: compiled!($features, loops::store::<<$wide as Vector>::Number>,
                (sums: View, to: View, counts: [usize; 2], factors: [f64; 2])),
        }
    }};
}

macro_rules! quantized_routine {
    ($features:literal, $dot:ty) => {
        compiled!($features, super::quantized::multiply::<$dot>, (group: &super::quantized::Group))
    };
}

macro_rules! routines {
    ($features:literal, $single:expr, $double:expr, $quantized:expr) => {{
        use crate::functions::{self, Function, InputBlock, Value};
        Routines {
            single: $single,
            double: $double,
            quantized: $quantized,
            round_inputs: compiled!($features, functions::round_inputs,
                (values: &[Value], blocks: &mut [InputBlock])),
            apply: compiled!($features, functions::apply::<true>,
                (function: Function, values: &mut [Value], columns: usize, first_row: usize)),
            elementary: compiled!($features, crate::elementary::run,
                (call: &crate::elementary::ElementaryCall, memory: &mut [u8])),
        }
    }};
}

/// Implements [`Vector`] with two intrinsics.
macro_rules! vector {
    ($vector:ty, $number:ty, $splat:ident, |$a:ident, $b:ident, $c:ident| $fused:expr) => {
        impl Vector for $vector {
            type Number = $number;

            #[inline(always)]
            unsafe fn splat(value: $number) -> Self {
                $splat(value)
            }

            #[inline(always)]
            unsafe fn fused($a: Self, $b: Self, $c: Self) -> Self {
                $fused
            }
        }
    };
}

mod loops;
#[cfg(target_arch = "aarch64")]
mod neon;
mod product;
mod quantized;
#[cfg(target_arch = "x86_64")]
mod x86;

use crate::{
    Form,
    elementary::ElementaryCall,
    functions::{Function, InputBlock, Value},
    matrix::Matrix,
    number::{Element, Number},
};

/// The inner loops of one form. Only a processor with their instructions gets such a value.
pub(crate) struct Routines {
    single: product::FloatRoutines,
    double: product::FloatRoutines,
    quantized: unsafe fn(&quantized::Group),
    round_inputs: unsafe fn(&[Value], &mut [InputBlock]),
    apply: unsafe fn(Function, &mut [Value], usize, usize),
    elementary: unsafe fn(&ElementaryCall, &mut [u8]),
}

impl Routines {
    pub(crate) fn detect(form: Form) -> Option<Self> {
        match form {
            #[cfg(target_arch = "x86_64")]
            Form::Avx512 => x86::avx512(),
            #[cfg(target_arch = "x86_64")]
            Form::Avx2 => x86::avx2(),
            #[cfg(target_arch = "aarch64")]
            Form::Neon => Some(neon::routines()),
            _ => None,
        }
    }

    pub(crate) fn apply(
        &self,
        function: Function,
        values: &mut [Value],
        columns: usize,
        first_row: usize,
    ) {
        // SAFETY: this is safe code, compiled for instructions that were detected.
        unsafe { (self.apply)(function, values, columns, first_row) }
    }

    pub(crate) fn elementary(&self, call: &ElementaryCall, memory: &mut [u8]) {
        // SAFETY: this is safe code, compiled for instructions that were detected.
        unsafe { (self.elementary)(call, memory) }
    }
}

trait Vector: Copy {
    type Number: Number;
    const LANES: usize = size_of::<Self>() / size_of::<Self::Number>();

    unsafe fn splat(value: Self::Number) -> Self;
    /// `a·b + c`, rounded once.
    unsafe fn fused(a: Self, b: Self, c: Self) -> Self;
}

/// A vector of at most eight lanes that can read operands in every layout.
trait Gather: Vector {
    unsafe fn widen(from: View) -> Self;
    /// The columns of a square whose rows are contiguous. Only the first `LANES` results count.
    unsafe fn columns(from: View) -> [Self; 8];
}

/// A corner of a matrix.
#[derive(Clone, Copy)]
struct View {
    start: *mut u8,
    element: Element,
    row_bytes: usize,
    column_bytes: usize,
}

// SAFETY: the threads of a call write separate tiles, and read nothing that another one writes.
unsafe impl Sync for View {}

impl View {
    fn of(matrix: &Matrix, memory: *mut u8) -> Self {
        let base = matrix.file.map_or(memory, |file| file.as_ptr().cast_mut());
        let [row_bytes, column_bytes, _] = matrix.strides;
        Self { start: base, element: matrix.element, row_bytes, column_bytes }.skip(matrix.start)
    }

    #[inline(always)]
    fn skip(self, bytes: usize) -> Self {
        Self { start: self.start.wrapping_add(bytes), ..self }
    }

    #[inline(always)]
    fn at(self, row: usize, column: usize) -> Self {
        self.skip(row * self.row_bytes + column * self.column_bytes)
    }

    #[inline(always)]
    fn transposed(self) -> Self {
        Self { row_bytes: self.column_bytes, column_bytes: self.row_bytes, ..self }
    }

    #[inline(always)]
    fn has_contiguous_rows(self) -> bool {
        self.column_bytes == self.element.size_bytes()
    }

    #[inline(always)]
    unsafe fn number<T: Number>(self) -> T {
        T::read(self.element, std::slice::from_raw_parts(self.start, self.element.size_bytes()))
    }

    #[inline(always)]
    unsafe fn load<T>(self) -> T {
        self.start.cast::<T>().read_unaligned()
    }

    #[inline(always)]
    unsafe fn store<T>(self, value: T) {
        self.start.cast::<T>().write_unaligned(value);
    }

    /// Only a hint, so the address may lie outside the matrix.
    #[inline(always)]
    unsafe fn prefetch(self) {
        #[cfg(target_arch = "x86_64")]
        std::arch::x86_64::_mm_prefetch::<{ std::arch::x86_64::_MM_HINT_T0 }>(self.start.cast());
    }
}
