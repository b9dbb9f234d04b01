//! Percentiles of repeated measurements.

use anyhow::ensure;
use std::time::Duration;

/// Sorted measurements of one quantity.
pub(crate) struct Sample(Vec<f64>);

impl Sample {
    /// Takes at least one measurement, in any order.
    pub(crate) fn new(mut values: Vec<f64>) -> anyhow::Result<Self> {
        ensure!(!values.is_empty(), "there are no measurements");
        ensure!(values.iter().all(|value| value.is_finite()), "a measurement is not a number");
        values.sort_by(f64::total_cmp);
        Ok(Self(values))
    }

    /// Converts times to milliseconds.
    pub(crate) fn of_times(times: &[Duration]) -> anyhow::Result<Self> {
        Self::new(times.iter().map(|time| time.as_secs_f64() * 1e3).collect())
    }

    /// The smallest measurement such that at least `percent` percent of all measurements are not
    /// larger (nearest rank).
    pub(crate) fn percentile(&self, percent: usize) -> f64 {
        let rank = (self.0.len() * percent).div_ceil(100).max(1);
        self.0[rank.min(self.0.len()) - 1]
    }

    pub(crate) fn median(&self) -> f64 {
        self.percentile(50)
    }

    pub(crate) fn p95(&self) -> f64 {
        self.percentile(95)
    }
}

pub(super) fn geometric_mean(values: &[f64]) -> f64 {
    (values.iter().map(|value| value.ln()).sum::<f64>() / values.len() as f64).exp()
}

#[cfg(test)]
mod tests {
    use super::Sample;

    #[test]
    fn every_percentile_is_one_of_the_measurements() {
        let sample = Sample::new((1..=100).rev().map(f64::from).collect()).expect("numbers");
        assert_eq!((sample.median(), sample.p95(), sample.percentile(100)), (50.0, 95.0, 100.0));
        let one = Sample::new(vec![7.0]).expect("a number");
        assert_eq!((one.median(), one.p95()), (7.0, 7.0));
        assert!(Sample::new(Vec::new()).is_err());
        assert!(Sample::new(vec![f64::NAN]).is_err());
    }
}
