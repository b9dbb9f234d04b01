//! An array as the inner loop of a numpy function sees it.

use core::marker::PhantomData;

#[derive(Clone, Copy)]
pub(crate) struct Operand<T> {
    start: *mut u8,
    step_bytes: isize,
    element: PhantomData<T>,
}

impl<T: Copy> Operand<T> {
    /// The operand with this number. Inputs come before the output.
    #[inline(always)]
    pub(crate) unsafe fn new(arrays: *const *mut u8, steps: *const isize, number: usize) -> Self {
        Self { start: *arrays.add(number), step_bytes: *steps.add(number), element: PhantomData }
    }

    pub(crate) fn is_contiguous(self) -> bool {
        self.step_bytes == size_of::<T>() as isize
    }

    pub(crate) fn is_scalar(self) -> bool {
        self.step_bytes == 0
    }

    #[inline(always)]
    pub(crate) fn at(self, index: usize) -> *mut T {
        self.start.wrapping_offset(self.step_bytes.wrapping_mul(index as isize)).cast()
    }

    /// Whether a loop may read ahead of the output that it writes. It may not in `reduce` and
    /// `accumulate`, whose input is the previous output.
    #[inline(always)]
    pub(crate) fn is_independent_of<U: Copy>(self, output: Operand<U>, count: usize) -> bool {
        let is_same = self.start == output.start && self.step_bytes == output.step_bytes;
        let (own, other) = (self.bounds(count), output.bounds(count));
        !output.is_scalar() && (is_same || own.1 <= other.0 || other.1 <= own.0)
    }

    #[inline(always)]
    fn bounds(self, count: usize) -> (usize, usize) {
        let (first, last) = (self.start.addr(), self.at(count.saturating_sub(1)).addr());
        (first.min(last), first.max(last) + size_of::<T>())
    }
}
