//! The result of a regression, and its table. Receipts fix every bit of that table, so all
//! functions here come from `libm` and not from the platform.

use super::{Design, Family, sums::Sums};
use crate::distributions::{Z_95, normal_p, t_95, t_p};
use serde::Serialize;

/// The name of [`Regression::to_csv`] in an output directory.
pub const COEFFICIENTS_FILE: &str = "coefficients.csv";

#[derive(Clone, Debug, Serialize)]
pub struct Regression {
    pub coefficients: Vec<Coefficient>,
    /// `None` with a penalty.
    pub covariance: Option<Vec<Vec<f64>>>,
    pub rows: u64,
    pub incomplete_rows: u64,
    /// Cox and Poisson regressions count them in every round. Others have them only from the first
    /// round, so not in a receipt, nor after a site has dropped out.
    pub events: Option<u64>,
    /// For a linear regression, the residual sum of squares; for a Cox model, −2 times the log
    /// partial likelihood.
    pub deviance: f64,
}

/// An estimate with its 95% confidence interval and two-sided Wald test. A penalised estimate is
/// biased, and has neither.
#[derive(Clone, Debug, Serialize)]
pub struct Coefficient {
    pub term: String,
    pub estimate: f64,
    pub std_error: Option<f64>,
    pub low: Option<f64>,
    pub high: Option<f64>,
    pub p_value: Option<f64>,
    /// The [`Family::ratio`]. For an intercept, the baseline odds or rate.
    pub ratio: Option<f64>,
    pub ratio_low: Option<f64>,
    pub ratio_high: Option<f64>,
}

impl Regression {
    /// `inverse` is that of the information matrix.
    pub(super) fn new(
        design: &Design,
        estimates: &[f64],
        sums: &Sums,
        inverse: Option<Vec<Vec<f64>>>,
    ) -> Self {
        let is_linear = design.family == Family::Linear;
        let freedom = sums.rows - estimates.len() as f64;
        let quantile = if is_linear { t_95(freedom) } else { Z_95 };
        let mut covariance = inverse;
        if is_linear {
            covariance
                .iter_mut()
                .flatten()
                .flatten()
                .for_each(|cell| *cell *= sums.deviance / freedom);
        }
        let coefficient = |(at, term): (usize, String)| {
            let estimate = estimates[at];
            let std_error = covariance.as_ref().map(|matrix| matrix[at][at].sqrt());
            let [low, high] =
                [-quantile, quantile].map(|times| std_error.map(|error| estimate + times * error));
            let wald = std_error.map(|error| estimate / error).filter(|wald| wald.is_finite());
            let p_value =
                wald.map(|wald| if is_linear { t_p(wald, freedom) } else { normal_p(wald) });
            let [ratio, ratio_low, ratio_high] = [Some(estimate), low, high]
                .map(|value| value.filter(|_| !is_linear).map(libm::exp));
            Coefficient {
                term,
                estimate,
                std_error,
                low,
                high,
                p_value,
                ratio,
                ratio_low,
                ratio_high,
            }
        };
        Self {
            coefficients: design.terms().into_iter().enumerate().map(coefficient).collect(),
            covariance,
            rows: sums.rows as u64,
            incomplete_rows: sums.incomplete_rows as u64,
            events: sums.events.map(|events| events.round() as u64),
            deviance: sums.deviance,
        }
    }

    pub fn to_csv(&self) -> String {
        let mut csv =
            "term,estimate,std_error,low,high,p_value,ratio,ratio_low,ratio_high\n".to_string();
        let format = |value: f64| match value.abs() {
            0.0 | 1e-6..1e16 => value.to_string(),
            _ => format!("{value:e}"),
        };
        for row in &self.coefficients {
            let cells = row.cells(row.estimates().into_iter().chain(row.ratios()), format);
            tables::write_row(cells.iter().map(String::as_str), b',', &mut csv);
        }
        csv
    }
}

impl Coefficient {
    pub fn estimates(&self) -> [Option<f64>; 5] {
        [Some(self.estimate), self.std_error, self.low, self.high, self.p_value]
    }

    pub fn ratios(&self) -> [Option<f64>; 3] {
        [self.ratio, self.ratio_low, self.ratio_high]
    }

    /// A row of a table: the term, and then `numbers`.
    pub fn cells(
        &self,
        numbers: impl IntoIterator<Item = Option<f64>>,
        format: fn(f64) -> String,
    ) -> Vec<String> {
        let numbers = numbers.into_iter().map(|number| number.map(format).unwrap_or_default());
        [self.term.clone()].into_iter().chain(numbers).collect()
    }
}
