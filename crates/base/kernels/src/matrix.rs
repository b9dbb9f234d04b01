//! Where the elements of a matrix are, and the checks of bounds and overlap.

use crate::{Refusal, number::Element};

/// A batch of matrices that lies inside its file or inside the program's memory.
#[derive(Clone, Copy)]
pub(crate) struct Matrix<'a> {
    /// `None` for the program's memory.
    pub(crate) file: Option<&'a [u8]>,
    pub(crate) element: Element,
    pub(crate) start: usize,
    end: usize,
    /// The numbers of rows, columns and matrices.
    pub(crate) counts: [usize; 3],
    /// In bytes. An axis with one element counts as contiguous.
    pub(crate) strides: [usize; 3],
}

impl<'a> Matrix<'a> {
    /// Checks the bounds. Here `strides` count elements.
    pub(crate) fn new(
        file: Option<&'a [u8]>,
        memory_bytes: usize,
        start: u64,
        element: Element,
        counts: [u64; 3],
        strides: [u64; 3],
    ) -> Result<Self, Refusal> {
        if counts.iter().chain(&strides).any(|&word| word > u32::MAX.into()) {
            return Err(Refusal::Invalid);
        }
        let size = element.size_bytes() as u64;
        let strides =
            [0, 1, 2].map(|axis| if counts[axis] > 1 { strides[axis] * size } else { size });
        let (start, end, strides) = if counts.contains(&0) {
            (0, 0, [0; 3])
        } else {
            let spans = (0..3).map(|axis| (counts[axis] - 1).saturating_mul(strides[axis]));
            (start, spans.fold(start.saturating_add(size), u64::saturating_add), strides)
        };
        if end > file.map_or(memory_bytes, <[u8]>::len) as u64 {
            return Err(Refusal::OutOfBounds);
        }
        let [counts, strides] = [counts, strides].map(|words| words.map(|word| word as usize));
        Ok(Self { file, element, start: start as usize, end: end as usize, counts, strides })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.start == self.end
    }

    pub(crate) fn position(&self, row: usize, column: usize, batch: usize) -> usize {
        self.start + row * self.strides[0] + column * self.strides[1] + batch * self.strides[2]
    }

    pub(crate) fn is_contiguous(&self, axis: usize) -> bool {
        self.strides[axis] == self.element.size_bytes()
    }

    pub(crate) fn transposed(mut self) -> Self {
        self.counts.swap(0, 1);
        self.strides.swap(0, 1);
        self
    }

    /// Refuses an output that may share bytes with itself or with an operand. Its values would depend
    /// on the order of the work.
    pub(crate) fn check_output(&self, operands: [&Self; 2]) -> Result<(), Refusal> {
        let is_separate =
            || self.has_nested_axes() && operands.iter().all(|operand| self.avoids(operand));
        let is_valid = self.file.is_none() && (self.is_empty() || is_separate());
        if is_valid { Ok(()) } else { Err(Refusal::Invalid) }
    }

    /// Whether each stride steps over everything that the smaller strides reach.
    fn has_nested_axes(&self) -> bool {
        let mut axes = [0, 1, 2].map(|axis| (self.strides[axis], self.counts[axis]));
        axes.sort_unstable();
        let mut span = self.element.size_bytes();
        axes.into_iter().all(|(stride, count)| {
            let fits = count == 1 || stride >= span;
            span += (count - 1) * stride;
            fits
        })
    }

    fn avoids(&self, other: &Self) -> bool {
        if other.file.is_some() || other.end <= self.start || self.end <= other.start {
            return true;
        }
        // Rectangles side by side in a larger matrix have different addresses modulo its stride.
        self.strides.iter().chain(&other.strides).filter(|&&period| period > 0).any(|&period| {
            let distance = (other.start % period + period - self.start % period) % period;
            self.span_modulo(period) <= distance && distance + other.span_modulo(period) <= period
        })
    }

    fn span_modulo(&self, period: usize) -> usize {
        let spans = (0..3).map(|axis| (self.counts[axis] - 1) * (self.strides[axis] % period));
        self.element.size_bytes() + spans.sum::<usize>()
    }
}
