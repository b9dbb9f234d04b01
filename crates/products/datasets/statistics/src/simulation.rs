//! Finds how far noise may have moved the result of a formula, by simulating the noise.
//!
//! This protects nobody: aggregators draw the real noise. The seed is fixed and the arithmetic is
//! basic, so that `polity verify` computes the same intervals on every machine.

use crate::formula::Formula;
use secure_sum::Scale;

const TRIALS: usize = 2000;
/// The trials beyond each end of a 95% interval.
const TAIL: usize = TRIALS / 40;
const SAMPLE_SIZE: usize = 1 << 13;

/// SplitMix64.
pub(crate) struct Generator(pub(crate) u64);

/// Values of the noise that all aggregators together add to one counter.
pub(crate) fn noise_sample(scale: Scale, aggregators: usize) -> Vec<f64> {
    let (mut generator, scale) = (Generator(0), scale.numerator as f64 / scale.denominator as f64);
    // The difference of two geometric variables has the discrete Laplace distribution.
    let mut geometric = || (generator.exponential() * scale).floor();
    let noise = |_| (0..aggregators).map(|_| geometric() - geometric()).sum::<f64>();
    (0..SAMPLE_SIZE).map(noise).flat_map(|noise| [noise, -noise]).collect()
}

/// The 95% interval of each result. `samples` has the noise of each total.
pub(crate) fn intervals(
    formula: &Formula<'_>,
    totals: &[f64],
    samples: &[&[f64]],
) -> Vec<(f64, f64)> {
    let (mut generator, mut trial) = (Generator(1), totals.to_vec());
    let mut results = vec![Vec::new(); formula.apply(totals).len()];
    for _ in 0..TRIALS {
        for ((value, total), sample) in trial.iter_mut().zip(totals).zip(samples) {
            *value = total - sample[generator.below(sample.len())];
        }
        results.iter_mut().zip(formula.apply(&trial)).for_each(|(all, result)| all.extend(result));
    }
    let interval = |mut all: Vec<f64>| {
        // A trial without a result could lie beyond either end.
        let Some(tail) = TAIL.checked_sub(TRIALS - all.len()) else { return formula.range() };
        let last = all.len() - 1;
        let mut nth = |rank| *all.select_nth_unstable_by(rank, f64::total_cmp).1;
        (nth(tail), nth(last - tail))
    };
    results.into_iter().map(interval).collect()
}

impl Generator {
    fn bits(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    pub(crate) fn below(&mut self, limit: usize) -> usize {
        (self.bits() % limit as u64) as usize
    }

    /// Von Neumann's method, which needs no logarithm: it accepts a uniform fraction if that begins
    /// a falling run of odd length, and adds 1 for each rejected fraction.
    fn exponential(&mut self) -> f64 {
        let mut whole = 0.0;
        loop {
            let first = self.bits();
            let (mut last, mut next, mut is_odd) = (first, self.bits(), true);
            while next < last {
                (last, next, is_odd) = (next, self.bits(), !is_odd);
            }
            if is_odd {
                return whole + first as f64 / u64::MAX as f64;
            }
            whole += 1.0;
        }
    }
}
