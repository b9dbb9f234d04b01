//! Fits a regression by Newton's method, one step for each total. The result equals the fit of the
//! pooled rows, whatever the scale of the features.

use super::{Design, Error, Family, Total, design::Sums, dot, refuse};
use serde::Serialize;

/// The fit ends when a step would improve the objective by less than this fraction.
const TOLERANCE: f64 = 1e-10;
/// A term is collinear if earlier terms explain all but this fraction of its sum of squares.
const MIN_PIVOT: f64 = 1e-12;
const SEPARATION: &str = "the features predict the outcome of some rows perfectly, so the \
    coefficients grow without limit; add a penalty with --l2 1, or use fewer features";

pub struct Newton {
    design: Design,
    /// The penalty on the squares of all coefficients but the intercept.
    l2: f64,
    coefficients: Vec<f64>,
    /// The root mean square of each term, from the first round.
    scales: Vec<f64>,
    previous: Option<Point>,
}

/// The start of the last step.
struct Point {
    coefficients: Vec<f64>,
    objective: f64,
    rows: f64,
    /// Whether the objective had settled, but the step was still large.
    is_drifting: bool,
}

#[derive(Clone, Debug, Serialize)]
pub struct Regression {
    pub coefficients: Vec<Coefficient>,
    pub rows: u64,
    pub incomplete_rows: u64,
    /// For a linear regression, the residual sum of squares.
    pub deviance: f64,
}

/// An estimate with its 95% confidence interval. A penalised estimate is biased, and has neither
/// standard error nor interval.
#[derive(Clone, Debug, Serialize)]
pub struct Coefficient {
    pub term: String,
    pub estimate: f64,
    pub std_error: Option<f64>,
    pub low: Option<f64>,
    pub high: Option<f64>,
}

impl Newton {
    /// `l2` is scikit-learn's `alpha` of `Ridge`, and `1 / C` of `LogisticRegression`.
    pub fn new(design: Design, l2: f64) -> Result<Self, Error> {
        design.check()?;
        if !(0.0..f64::INFINITY).contains(&l2) {
            return refuse("the penalty must be 0 or a positive number");
        }
        let coefficients = vec![0.0; design.terms().len()];
        Ok(Self { design, l2, coefficients, scales: Vec::new(), previous: None })
    }

    /// The input of every site in the next round.
    pub fn model(&self) -> Vec<u8> {
        self.design.encode(&self.coefficients)
    }

    /// Takes the total for [`Self::model`], and returns the regression once it has converged.
    pub fn step(&mut self, total: &Total) -> Result<Option<Regression>, Error> {
        let mut sums = Sums::of_total(&self.design, total)?;
        let objective = self.penalise(&mut sums);
        let is_logistic = self.design.family == Family::Logistic;
        // After a site has dropped out, objectives cannot be compared.
        let previous = self.previous.as_ref().filter(|previous| previous.rows == sums.rows);
        if let Some(previous) = previous
            && is_logistic
            && objective > previous.objective * (1.0 + TOLERANCE)
        {
            for (coefficient, before) in self.coefficients.iter_mut().zip(&previous.coefficients) {
                *coefficient = coefficient.midpoint(*before);
            }
            return Ok(None);
        }
        let factor = match Cholesky::of(&sums.information) {
            Ok(factor) => factor,
            Err(_) if is_logistic && previous.is_some() => return refuse(SEPARATION),
            Err(term) => {
                return refuse(format!(
                    "'{}' is constant, or collinear with earlier features; leave it out, or subtract its \
                     offset if it has huge, nearly equal values",
                    self.design.terms()[term]
                ));
            }
        };
        if self.scales.is_empty() {
            let diagonal = sums.information.iter().filter_map(|row| row.last());
            self.scales = diagonal.map(|it| (it / sums.information[0][0]).sqrt()).collect();
        }
        let step = factor.solve(sums.score.clone());
        // A linear fit needs its second round for the residuals.
        let has_converged = previous.is_some()
            && (!is_logistic || dot(&step, &sums.score) < TOLERANCE * (objective + 0.1));
        let was_drifting = previous.is_some_and(|previous| previous.is_drifting);
        let next = self.coefficients.iter().zip(&step).map(|(value, step)| value + step).collect();
        let coefficients = std::mem::replace(&mut self.coefficients, next);
        let is_drifting = has_converged && is_logistic && self.is_large(&step);
        self.previous = Some(Point { coefficients, objective, rows: sums.rows, is_drifting });
        // With correlated features one such step is normal, and the next one is tiny.
        if is_drifting {
            return if was_drifting { refuse(SEPARATION) } else { Ok(None) };
        }
        Ok(has_converged.then(|| self.regression(&sums, &factor)))
    }

    /// Adds the penalty to score and information, and returns the penalised deviance.
    fn penalise(&self, sums: &mut Sums) -> f64 {
        for (term, coefficient) in self.coefficients.iter().enumerate().skip(1) {
            sums.score[term] -= self.l2 * coefficient;
            sums.information[term][term] += self.l2;
        }
        sums.deviance + self.l2 * dot(&self.coefficients[1..], &self.coefficients[1..])
    }

    /// Under separation the deviance settles, but the steps do not shrink.
    fn is_large(&self, step: &[f64]) -> bool {
        let mut terms = step.iter().zip(&self.coefficients).zip(&self.scales);
        terms.any(|((step, value), scale)| step.abs() > (0.01 * value.abs()).max(0.001 / scale))
    }

    fn regression(&self, sums: &Sums, factor: &Cholesky) -> Regression {
        let terms = self.coefficients.len();
        let freedom = sums.rows - terms as f64;
        let (dispersion, quantile) = match self.design.family {
            Family::Linear => (sums.deviance / freedom, t_quantile(freedom)),
            Family::Logistic => (1.0, t_quantile(f64::INFINITY)),
        };
        let coefficient = |(at, term): (usize, String)| {
            let inverse = factor.solve((0..terms).map(|other| f64::from(other == at)).collect());
            let estimate = self.coefficients[at];
            let std_error = (self.l2 == 0.0).then(|| (dispersion * inverse[at]).sqrt());
            let bound = |sign: f64| std_error.map(|error| estimate + sign * quantile * error);
            Coefficient { term, estimate, std_error, low: bound(-1.0), high: bound(1.0) }
        };
        Regression {
            coefficients: self.design.terms().into_iter().enumerate().map(coefficient).collect(),
            rows: sums.rows as u64,
            incomplete_rows: sums.incomplete_rows as u64,
            deviance: sums.deviance,
        }
    }
}

/// The 97.5% quantile of Student's t (Abramowitz and Stegun, 26.7.5); within 0.001 from 4 degrees
/// of freedom.
fn t_quantile(freedom: f64) -> f64 {
    let series = [1.589_534, 2.555_850, 2.822_499, 2.372_271, 1.959_964];
    series.iter().fold(0.0, |sum, term| sum / freedom + term)
}

/// The lower triangle L of a matrix L·Lᵀ.
struct Cholesky(Vec<Vec<f64>>);

impl Cholesky {
    /// The error is the first row that depends on earlier ones.
    fn of(lower_triangle: &[Vec<f64>]) -> Result<Self, usize> {
        let mut factor = Self(Vec::new());
        for (at, given) in lower_triangle.iter().enumerate() {
            let mut row = factor.forward(given[..at].to_vec());
            let pivot = given[at] - dot(&row, &row);
            if pivot.is_nan() || pivot <= MIN_PIVOT * given[at].abs() {
                return Err(at);
            }
            row.push(pivot.sqrt());
            factor.0.push(row);
        }
        Ok(factor)
    }

    fn forward(&self, mut vector: Vec<f64>) -> Vec<f64> {
        for (at, row) in self.0.iter().enumerate() {
            vector[at] = (vector[at] - dot(&row[..at], &vector)) / row[at];
        }
        vector
    }

    fn solve(&self, vector: Vec<f64>) -> Vec<f64> {
        let mut vector = self.forward(vector);
        for (at, row) in self.0.iter().enumerate().rev() {
            let solved = vector[at] / row[at];
            vector.iter_mut().zip(row).for_each(|(value, cell)| *value -= cell * solved);
            vector[at] = solved;
        }
        vector
    }
}
