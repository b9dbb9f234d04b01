//! Real numbers as the bounded counters that a secure sum adds.

use super::Error;
use protocol::datasets::training::MAX_ROUND_COUNTER;

/// The counter for 0, so that negative numbers fit.
const ZERO: i64 = (MAX_ROUND_COUNTER / 2) as i64;
/// The powers of two of a wide number's digits. They reach from 10⁻³¹ to 10³¹, so that the products
/// of unscaled features keep their precision.
const EXPONENTS: [i32; WIDE] = [52, 0, -52, -104];
/// The number of counters of a wide number.
pub(super) const WIDE: usize = 4;

/// The nearest counter.
pub(super) fn counter(value: f64) -> u64 {
    ((value.round() as i64).clamp(-ZERO, ZERO) + ZERO).unsigned_abs()
}

/// `None` if the value is too large, or NaN.
pub(super) fn wide(mut value: f64) -> Option<[u64; WIDE]> {
    (value.abs() < 1e31).then(|| {
        EXPONENTS.map(|exponent| {
            let unit = 2f64.powi(exponent);
            let digit = (value / unit).round();
            value -= digit * unit;
            counter(digit)
        })
    })
}

pub(super) fn from_wide(digits: &[f64]) -> f64 {
    digits.iter().zip(EXPONENTS).map(|(digit, exponent)| digit * 2f64.powi(exponent)).sum()
}

/// The sum of the counters of several sites.
#[derive(Clone, Debug)]
pub struct Total {
    pub counters: Vec<i128>,
    pub sites: usize,
}

impl Total {
    pub fn of_one_site(counters: &[u64]) -> Self {
        Self { counters: counters.iter().copied().map(i128::from).collect(), sites: 1 }
    }

    pub(super) fn values(&self, length: usize) -> Result<Vec<f64>, Error> {
        let zero = i128::from(ZERO) * self.sites as i128;
        let is_possible = |counter| (0..=2 * zero).contains(counter);
        if self.counters.len() != length || !self.counters.iter().all(is_possible) {
            return Err(Error::ImpossibleTotal);
        }
        Ok(self.counters.iter().map(|counter| (counter - zero) as f64).collect())
    }
}
