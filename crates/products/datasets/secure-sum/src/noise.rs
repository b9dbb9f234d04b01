//! Discrete Laplace noise: exact samples, and the interval of a sum of samples.

use crate::Error;
use prio::dp::{Rational, distributions::DiscreteLaplace};
use rand::{CryptoRng, distr::Distribution};

/// Keeps all sums of noise far from the limits of `i128` and of Prio3's field.
const MAX_SCALE: u128 = 1 << 96;

/// One row's L1 sensitivity divided by epsilon. Noise `x` has a probability proportional to
/// `exp(-|x| / scale)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scale {
    pub numerator: u128,
    pub denominator: u128,
}

impl Scale {
    /// The variance of one sample.
    pub fn variance(self) -> f64 {
        2.0 * (-self.rate()).exp() / (-self.rate()).exp_m1().powi(2)
    }

    /// Draws one sample with the integer sampler of Canonne, Kamath and Steinke (2020).
    ///
    /// # Errors
    /// If the scale is zero or too large.
    pub fn sample(self, rng: &mut impl CryptoRng) -> Result<i128, Error> {
        self.check()?;
        let laplace = Rational::from_unsigned(self.numerator, self.denominator)
            .and_then(DiscreteLaplace::new)
            .expect("the scale is positive");
        Ok(laplace.sample(rng).try_into().expect("no sample is two billion times its scale"))
    }

    pub(crate) fn check(self) -> Result<(), Error> {
        if self.numerator == 0 || self.denominator == 0 || self.ceil() > MAX_SCALE {
            let reason =
                "the scale of the noise is zero or too large; change epsilon or the bounds";
            return Err(Error::Parameters(reason.into()));
        }
        Ok(())
    }

    pub(crate) fn ceil(self) -> u128 {
        self.numerator.div_ceil(self.denominator)
    }

    fn rate(self) -> f64 {
        self.denominator as f64 / self.numerator as f64
    }
}

/// [`interval`] with a confidence of 95%.
pub fn interval95(scale: Scale, draws: usize) -> u128 {
    interval(scale, draws, 0.95)
}

/// The smallest `w` for which the sum of `draws` samples is in `-w..=w` with at least the probability
/// `confidence`. It comes from the sum's own distribution, not from a normal approximation.
pub fn interval(scale: Scale, draws: usize, confidence: f64) -> u128 {
    let is_too_narrow =
        |width: u128| 2.0 * tail(scale.rate(), draws, width as f64) > 1.0 - confidence;
    let (mut low, mut high) = (0, 1);
    while high < u128::MAX / 2 && is_too_narrow(high) {
        high *= 2;
    }
    while low < high {
        let middle = u128::midpoint(low, high);
        if is_too_narrow(middle) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    low
}

/// The probability that the sum of `draws` samples exceeds `width`.
///
/// The sum is X - Y, where each counts the failures before `draws` successes, and a trial fails with
/// `p = exp(-rate)`. X exceeds `width + Y` if `width + draws + Y` trials have fewer than `draws`
/// successes. The successes in `width + draws` trials are binomial, and those in Y trials are
/// negative binomial with the ratio `p / (1 + p)`.
fn tail(rate: f64, draws: usize, width: f64) -> f64 {
    let (failure, success) = ((-rate).exp(), -(-rate).exp_m1());
    let (trials, ratio) = (width + draws as f64, failure / (1.0 + failure));
    let binomial = |count: usize| {
        let ways: f64 =
            (0..count).map(|i| success * (trials - i as f64) / (i + 1) as f64).product();
        ways * (-rate * (trials - count as f64)).exp()
    };
    let negative_binomial = |count: usize| {
        let ways: f64 = (0..count).map(|i| ratio * (draws + i) as f64 / (i + 1) as f64).product();
        ways * (1.0 - ratio).powi(draws as i32)
    };
    (0..draws)
        .map(|count| binomial(count) * (0..draws - count).map(negative_binomial).sum::<f64>())
        .sum()
}
