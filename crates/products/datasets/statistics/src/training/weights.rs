//! Finds coefficients that would let a few rows stand for a site, or one site for all.
//!
//! A site refuses such a round. Clipping its terms instead would give the asker a threshold with
//! which to select rows.

use super::Family;

/// Each limit lies between these two values, by the site's secret leniency.
type Limit = [f64; 2];

/// The share of a site's weight that its two heaviest rows may have.
const MAX_SHARE: Limit = [0.7, 0.9];
/// How far the highest log rate or log hazard may be above the mean. A low outlier exposes nobody,
/// so that mean leaves out the lowest row.
const MAX_SPREAD: Limit = [10.0, 20.0];
/// The factor by which a site's weight may differ from its events, or fall below one row.
const MAX_IMBALANCE: Limit = [1e3, 1e4];
/// A linear model reaches this before any other sum overflows.
const MAX_DEVIANCE: Limit = [1e27, 1e31];

/// The weights of a site's rows in the information matrix.
pub(super) struct Weights {
    family: Family,
    leniency: f64,
    /// Without slopes, the asker has no influence on the ratios of the weights.
    has_slopes: bool,
    total: f64,
    heaviest: [f64; 2],
    events: f64,
    rows: f64,
    /// Of all rows but the lowest.
    predictor_sum: f64,
    min_predictor: Option<f64>,
    max_predictor: f64,
}

impl Weights {
    pub(super) fn new(family: Family, coefficients: &[f64], leniency: f64) -> Self {
        Self {
            family,
            leniency,
            has_slopes: coefficients[family.first_slope()..].iter().any(|slope| *slope != 0.0),
            total: 0.0,
            heaviest: [0.0; 2],
            events: 0.0,
            rows: 0.0,
            predictor_sum: 0.0,
            min_predictor: None,
            max_predictor: f64::NEG_INFINITY,
        }
    }

    pub(super) fn add_row(&mut self, predictor: f64, outcome: f64) {
        self.rows += 1.0;
        self.predictor_sum += self.min_predictor.map_or(0.0, |min| min.max(predictor));
        self.min_predictor = Some(self.min_predictor.map_or(predictor, |min| min.min(predictor)));
        self.max_predictor = self.max_predictor.max(predictor);
        self.events += outcome;
    }

    pub(super) fn add_weight(&mut self, weight: f64) {
        let [first, second] = self.heaviest;
        self.heaviest = [first.max(weight), second.max(first.min(weight))];
        self.total += weight;
    }

    /// False for NaN.
    pub(super) fn are_moderate(&self, deviance: f64) -> bool {
        let limit = |[low, high]: Limit| low * (high / low).powf(self.leniency);
        let imbalance = limit(MAX_IMBALANCE);
        let is_shared = !self.has_slopes
            || self.heaviest[0] + self.heaviest[1] <= limit(MAX_SHARE) * self.total
                && self.total >= imbalance.recip();
        let mean = self.predictor_sum / (self.rows - 1.0);
        let is_balanced = self.max_predictor - mean <= limit(MAX_SPREAD)
            && (imbalance.recip()..imbalance).contains(&(self.total / (self.events + 1.0)));
        deviance < limit(MAX_DEVIANCE) && is_shared && (is_balanced || !self.family.counts_events())
    }
}
