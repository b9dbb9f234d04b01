//! Fits a regression by Newton's method, one step for each total. The result equals the fit of the
//! pooled rows, whatever the scale of the features.

use super::{Design, Error, Family, Regression, Total, dot, refuse, sums::Sums};

/// The fit ends when a step would improve the objective by less than this; in a linear model, by
/// less than this fraction.
const TOLERANCE: f64 = 1e-10;
/// The squared relative error that rounding leaves in a perfect linear fit.
const ROUNDING: f64 = 1e-24;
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
    /// The rows and events of the first round, for the families that have no counter of events.
    first_counts: Option<(u64, u64)>,
}

/// The start of the last step.
struct Point {
    coefficients: Vec<f64>,
    objective: f64,
    rows: f64,
    /// Whether the objective had settled, but the step was still large.
    is_drifting: bool,
}

impl Newton {
    /// `l2` is scikit-learn's `alpha` of `Ridge`, and `1 / C` of `LogisticRegression`.
    pub fn new(design: Design, l2: f64) -> Result<Self, Error> {
        design.check()?;
        if !(0.0..f64::INFINITY).contains(&l2) {
            return refuse("the penalty must be 0 or a positive number");
        }
        let coefficients = vec![0.0; design.width()];
        Ok(Self {
            design,
            l2,
            coefficients,
            scales: Vec::new(),
            previous: None,
            first_counts: None,
        })
    }

    /// The input of every site in the next round.
    pub fn model(&self) -> Vec<u8> {
        self.design.encode(&self.coefficients)
    }

    /// Takes the total for [`Self::model`], and returns the regression once it has converged.
    pub fn step(&mut self, total: &Total) -> Result<Option<Regression>, Error> {
        let mut sums = Sums::of_total(&self.design, total)?;
        let objective = self.penalise(&mut sums);
        let is_linear = self.design.family == Family::Linear;
        if self.scales.is_empty() && self.start(&sums)? {
            return Ok(None);
        }
        // After a site has dropped out, objectives cannot be compared.
        let previous = self.previous.as_ref().filter(|previous| previous.rows == sums.rows);
        let slack = TOLERANCE * (objective + sums.events.unwrap_or(0.0));
        if !is_linear && previous.is_some_and(|previous| objective > previous.objective + slack) {
            self.shorten_step(0.5);
            return Ok(None);
        }
        let factor = match Cholesky::of(&sums.information) {
            Ok(factor) => factor,
            Err(_) if !is_linear && previous.is_some() => return refuse(SEPARATION),
            Err(term) => return refuse(self.why_singular(term, &sums)),
        };
        let step = factor.solve(sums.score.clone());
        let has_converged = previous.is_some() && self.is_optimal(&sums, objective, &step);
        let is_drifting = has_converged && !is_linear && self.is_large(&step, &self.scales);
        if has_converged && !is_drifting && self.has_settled(&step) {
            let mut regression = self.conclude(self.coefficients.clone(), total)?;
            if let Some((_, events)) =
                self.first_counts.filter(|(rows, _)| *rows == regression.rows)
            {
                regression.events = Some(events);
            }
            return Ok(Some(regression));
        }
        // With correlated features one such step is normal, and the next one is tiny.
        if is_drifting && previous.is_some_and(|previous| previous.is_drifting) {
            return refuse(SEPARATION);
        }
        let next = self.after(&step);
        let coefficients = std::mem::replace(&mut self.coefficients, next);
        self.previous = Some(Point { coefficients, objective, rows: sums.rows, is_drifting });
        // Exponential models overshoot, so a typical row's predictor moves by at most 1.
        let length = sums.events.map_or(0.0, |events| (dot(&step, &sums.score) / events).sqrt());
        if length > 1.0 {
            self.shorten_step(length.recip());
        }
        Ok(None)
    }

    /// Keeps only this fraction of the last step.
    pub fn shorten_step(&mut self, fraction: f64) {
        let start = self.previous.iter().flat_map(|previous| &previous.coefficients);
        for (coefficient, before) in self.coefficients.iter_mut().zip(start) {
            *coefficient = before + fraction * (*coefficient - before);
        }
    }

    /// The result, from the last round alone. All objectives are convex, so the way to the optimum
    /// does not matter. Stored receipts depend on every bit of this.
    pub(super) fn conclude(
        &mut self,
        coefficients: Vec<f64>,
        total: &Total,
    ) -> Result<Regression, Error> {
        self.coefficients = coefficients;
        let mut sums = Sums::of_total(&self.design, total)?;
        let objective = self.penalise(&mut sums);
        let factor = Cholesky::of(&sums.information)
            .or_else(|term| refuse(self.why_singular(term, &sums)))?;
        let step = factor.solve(sums.score.clone());
        if !self.is_optimal(&sums, objective, &step) || !self.has_settled(&step) {
            return refuse("the regression had not converged in this round");
        }
        let inverse = (self.l2 == 0.0).then(|| factor.inverse());
        Ok(Regression::new(&self.design, &self.after(&step), &sums, inverse))
    }

    /// Takes the first sums, and returns whether the fit starts again from a better point.
    fn start(&mut self, sums: &Sums) -> Result<bool, Error> {
        let family = self.design.family;
        if sums.events.is_none() && self.design.event_text().is_some() {
            // The intercept's score is the events minus those that zero coefficients predict.
            let predicted = if family == Family::Logistic { sums.rows / 2.0 } else { 0.0 };
            self.first_counts =
                Some((sums.rows as u64, (sums.score[0] + predicted).round() as u64));
        }
        let weight =
            sums.events.filter(|_| family == Family::Cox).unwrap_or(sums.information[0][0]);
        self.scales = diagonal(sums).map(|squares| (squares / weight).sqrt()).collect();
        match sums.events.filter(|_| family == Family::Poisson) {
            Some(events) if events > 0.0 => self.coefficients[0] = (events / weight).ln(),
            Some(_) => return refuse("no row has an event; check --outcome"),
            None => return Ok(false),
        }
        Ok(true)
    }

    fn after(&self, step: &[f64]) -> Vec<f64> {
        self.coefficients.iter().zip(step).map(|(value, step)| value + step).collect()
    }

    /// Adds the penalty to score and information, and returns the penalised deviance.
    fn penalise(&self, sums: &mut Sums) -> f64 {
        let first = self.design.family.first_slope();
        for (term, coefficient) in self.coefficients.iter().enumerate().skip(first) {
            sums.score[term] -= self.l2 * coefficient;
            sums.information[term][term] += self.l2;
        }
        sums.deviance + self.l2 * dot(&self.coefficients[first..], &self.coefficients[first..])
    }

    fn is_optimal(&self, sums: &Sums, objective: f64, step: &[f64]) -> bool {
        let fitted = diagonal(sums).zip(&self.coefficients).map(|(squares, x)| squares * x * x);
        let max_gain = match self.design.family {
            Family::Linear => TOLERANCE * objective + ROUNDING * fitted.sum::<f64>(),
            Family::Logistic | Family::Cox | Family::Poisson => TOLERANCE,
        };
        dot(step, &sums.score) <= max_gain
    }

    /// A receipt lacks the scales of the first round, so this takes them as 1. A fit continues
    /// until it passes.
    fn has_settled(&self, step: &[f64]) -> bool {
        self.design.family == Family::Linear || !self.is_large(step, &vec![1.0; step.len()])
    }

    /// Under separation the deviance settles, but the steps do not shrink.
    fn is_large(&self, step: &[f64], scales: &[f64]) -> bool {
        let mut terms = step.iter().zip(self.after(step)).zip(scales);
        terms.any(|((step, value), scale)| step.abs() > (0.01 * value.abs()).max(0.001 / scale))
    }

    fn why_singular(&self, at: usize, sums: &Sums) -> String {
        let term = self.design.terms().swap_remove(at);
        let feature = self.design.features.iter().find(|feature| feature.terms().contains(&term));
        let reference = feature.and_then(|feature| feature.categories.first());
        match (sums.information[at][at] == 0.0, reference) {
            (true, _) if self.design.family == Family::Cox => {
                format!("'{term}' has no rows, or is constant within each site; leave it out")
            }
            (true, Some(_)) => format!("'{term}' has no rows; leave that category out of the list"),
            (true, None) => format!("'{term}' is 0 in all rows; leave it out"),
            (false, Some(reference)) => format!(
                "the reference '{reference}' has no rows, or '{term}' is collinear with earlier \
                 features; leave out that category or feature"
            ),
            (false, None) => format!(
                "'{term}' is constant, or collinear with earlier features; leave it out, or \
                 subtract its offset if it has huge, nearly equal values"
            ),
        }
    }
}

fn diagonal(sums: &Sums) -> impl Iterator<Item = f64> {
    sums.information.iter().filter_map(|row| row.last().copied())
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

    fn inverse(&self) -> Vec<Vec<f64>> {
        let unit = |at: usize| (0..self.0.len()).map(|other| f64::from(other == at)).collect();
        (0..self.0.len()).map(|at| self.solve(unit(at))).collect()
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
