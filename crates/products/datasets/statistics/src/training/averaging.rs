//! Federated averaging: each site's change to the model is clipped, and weighted by its rows.
//!
//! A site's counters are its rows, whether it was clipped, whether it has a loss, its weighted loss,
//! and its weighted update. So the weights are as secret as the updates.

use super::{
    Digits, Error, Total, doubles,
    fixed_point::{MAX_WIDE, WIDE, counter, wide},
    refuse,
};
use protocol::datasets::training::MAX_PARAMETERS;

/// Together with [`STEPS`], this fills a counter.
const MAX_ROWS: f64 = (1 << 24) as f64;
/// An update is rounded to this many steps of the clipping bound.
const STEPS: f64 = (1 << 27) as f64;
const HEADER: usize = 3 + WIDE;

/// The input of every site in a round of a script.
#[derive(Clone, Debug, PartialEq)]
pub struct Model {
    /// The maximum Euclidean length of a site's update.
    clip: f64,
    parameters: Vec<f64>,
}

/// The figures that the asker learns in a round, besides the model.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RoundFigures {
    pub rows: u64,
    pub clipped_sites: u64,
    /// The weighted mean, if every site reported a finite loss.
    pub loss: Option<f64>,
}

impl Model {
    pub fn new(parameters: Vec<f64>, clip: f64) -> Result<Self, Error> {
        if !(1e-9..=1e9).contains(&clip) {
            return refuse("the clipping bound must be between 1e-9 and 1e9");
        }
        if !(1..=MAX_PARAMETERS).contains(&parameters.len()) {
            return refuse(format!("a model must have 1 to {MAX_PARAMETERS} numbers"));
        }
        if !parameters.iter().all(|parameter| parameter.is_finite()) {
            return refuse("the model contains NaN or infinity");
        }
        Ok(Self { clip, parameters })
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        match doubles(bytes).as_deref() {
            Some([clip, parameters @ ..]) => Self::new(parameters.to_vec(), *clip),
            _ => refuse("the model is not a list of numbers"),
        }
    }

    /// The clipping bound and the parameters, as little-endian doubles.
    pub fn encode(&self) -> Vec<u8> {
        [&self.clip.to_le_bytes()[..], &self.parameter_bytes()].concat()
    }

    pub fn parameter_bytes(&self) -> Vec<u8> {
        self.parameters.iter().flat_map(|parameter| parameter.to_le_bytes()).collect()
    }

    pub fn clip(&self) -> f64 {
        self.clip
    }

    pub fn parameters(&self) -> &[f64] {
        &self.parameters
    }

    pub fn counters(&self) -> usize {
        HEADER + self.parameters.len()
    }

    /// A site's counters, from the doubles that its script returned: rows, loss and parameters.
    ///
    /// # Errors
    /// If they are unusable. The site must then stay out: if it sent zeros, the total would come
    /// from fewer sites than the others agreed to.
    pub fn update(&self, returned: &[u8]) -> Result<Vec<u64>, Error> {
        let returned = doubles(returned).filter(|it| it.len() == 2 + self.parameters.len());
        let Some([rows, loss, trained @ ..]) = returned.as_deref() else {
            return refuse("train() returned a model of another size");
        };
        if !(1.0..=MAX_ROWS).contains(rows) || rows.fract() != 0.0 {
            return refuse(format!("train() must return 1 to {MAX_ROWS} whole rows"));
        }
        let change: Vec<_> = trained.iter().zip(&self.parameters).map(|(a, b)| a - b).collect();
        let length = norm(&change);
        if !length.is_finite() {
            return refuse(
                "train() returned NaN or infinity; handle missing values, or lower the learning rate",
            );
        }
        let loss = (!loss.is_nan()).then_some(loss * rows);
        if loss.is_some_and(|loss| loss.abs() >= MAX_WIDE) {
            return refuse("train() returned a huge loss; lower the learning rate");
        }
        let header = [*rows, f64::from(length > self.clip), f64::from(loss.is_some())];
        let scale = rows * STEPS / length.max(self.clip);
        let mut counters = header.map(counter).to_vec();
        counters.extend(wide(loss.unwrap_or(0.0)));
        counters.extend(change.iter().map(|change| counter(change * scale)));
        Ok(counters)
    }

    /// Adds the mean update.
    ///
    /// # Errors
    /// If honest sites cannot have produced the total. The model is then unchanged.
    pub fn apply(&mut self, total: &Total) -> Result<RoundFigures, Error> {
        let values = total.values(self.counters())?;
        let (header, update) = values.split_at(HEADER);
        let update: Vec<_> = update.iter().map(|value| *value as f64).collect();
        let [rows, clipped, with_loss] =
            [header[0], header[1], header[2]].map(|count| count as f64);
        let sites = total.sites as f64;
        // Rounding can lengthen an update slightly.
        let is_possible = (sites..=sites * MAX_ROWS).contains(&rows)
            && (0.0..=sites).contains(&clipped)
            && norm(&update) < 1.001 * rows * STEPS;
        if !is_possible {
            return Err(Error::ImpossibleTotal);
        }
        for (parameter, update) in self.parameters.iter_mut().zip(update) {
            *parameter += update / (rows * STEPS) * self.clip;
        }
        let loss = (with_loss == sites).then(|| Digits::Plain.read(&header[3..]) / rows);
        Ok(RoundFigures { rows: rows as u64, clipped_sites: clipped as u64, loss })
    }
}

fn norm(vector: &[f64]) -> f64 {
    vector.iter().fold(0.0, |length, value| libm::hypot(*value, length))
}
