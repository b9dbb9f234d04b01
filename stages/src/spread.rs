//! The standard deviation, by the updates of Welford and Chan. A sum of squares would lose all digits
//! of large values that differ little.

use crate::state::{Decoder, Encoder};

#[derive(Clone, Copy)]
pub(crate) struct Spread {
    count: u64,
    mean: f64,
    /// The sum of the squared distances from the mean.
    squares: f64,
}

impl Spread {
    pub(crate) fn of(value: f64) -> Self {
        Self { count: 1, mean: value, squares: 0.0 }
    }

    pub(crate) fn merge(&mut self, other: Self) {
        let (distance, count) = (other.mean - self.mean, self.count + other.count);
        let shift = distance * other.count as f64 / count as f64;
        self.squares += other.squares + distance * shift * self.count as f64;
        (self.count, self.mean) = (count, self.mean + shift);
    }

    /// That of a sample, so one value has none.
    pub(crate) fn deviation(self) -> Option<f64> {
        (self.count > 1).then(|| (self.squares / (self.count - 1) as f64).sqrt())
    }

    /// Begins with the count, which is never 0.
    pub(crate) fn save(self, state: &mut Encoder) {
        for word in [self.count, self.mean.to_bits(), self.squares.to_bits()] {
            state.unsigned(word);
        }
    }

    pub(crate) fn load(count: u64, state: &mut Decoder) -> Option<Self> {
        let mut float = || state.unsigned().map(f64::from_bits);
        Some(Self { count, mean: float()?, squares: float()? })
    }
}
