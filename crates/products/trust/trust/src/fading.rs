//! Exponential decay in integers.

use protocol::Time;
use serde::{Deserialize, Serialize};

/// 1 and ln 2, with 32 bits after the point.
const ONE: u64 = 1 << 32;
const LN_2: u128 = 2_977_044_472;
/// Stored units in one unit of a [`Fading`], so that frequent updates lose nothing to rounding.
const SCALE: u64 = 1 << 20;

/// What is left of `value` after `age_ms`.
pub(crate) fn fade(value: u64, age_ms: u64, half_life_ms: u64) -> u64 {
    let half_life_ms = half_life_ms.max(1);
    let halvings = age_ms / half_life_ms;
    if value == 0 || halvings >= 64 {
        return 0;
    }
    let exponent = (LN_2 * u128::from(age_ms % half_life_ms) / u128::from(half_life_ms)) as u64;
    // The series of e^-x by Horner's rule. Ten terms give nine digits for x < ln 2.
    let factor = (1..=10).rev().fold(ONE, |rest, term| ONE - exponent * rest / ONE / term);
    (u128::from(value) * u128::from(factor) / u128::from(ONE)) as u64 >> halvings
}

/// A number that halves at regular intervals.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fading {
    scaled: u64,
    since: Time,
}

impl Fading {
    pub(crate) fn new(value: u64, since: Time) -> Self {
        Self { scaled: value.saturating_mul(SCALE), since }
    }

    pub(crate) fn at(&self, now: Time, half_life_ms: u64) -> u64 {
        fade(self.scaled, now.since_ms(self.since), half_life_ms).saturating_add(SCALE / 2) / SCALE
    }

    /// Adds to the number, up to `maximum`.
    pub(crate) fn add(&mut self, amount: u64, maximum: u64, now: Time, half_life_ms: u64) {
        let left = fade(self.scaled, now.since_ms(self.since), half_life_ms);
        let scaled = left.saturating_add(amount.saturating_mul(SCALE));
        *self = Self { scaled: scaled.min(maximum.saturating_mul(SCALE)), since: now };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_halves_in_each_half_life_however_often_it_is_updated() {
        let left = [0, 500, 1_000, 2_500, u64::MAX].map(|age_ms| fade(1_000_000, age_ms, 1_000));
        assert_eq!(left, [1_000_000, 707_106, 500_000, 176_776, 0]);
        let mut value = Fading::new(200, Time(0));
        (1..=10_000).for_each(|ms| value.add(0, 200, Time(ms), 10_000));
        assert_eq!(value.at(Time(10_000), 10_000), 100);
    }
}
