//! The arithmetic of federated learning: a site's counters for one round, and the next model from
//! their total.
//!
//! Scripts use [`averaging`]. A regression has a [`Design`], whose sums drive [`Newton`].

pub mod averaging;
mod cox;
mod design;
mod fixed_point;
pub mod model_file;
mod newton;
mod observations;
mod plain_table;
mod regression;
mod replay;
mod sums;
#[cfg(test)]
mod tests;
mod weights;

pub use design::{Design, Family, Transform, Variable};
pub use fixed_point::{Digits, Total};
pub use newton::Newton;
pub use plain_table::plain_table;
pub use regression::{COEFFICIENTS_FILE, Coefficient, Regression};
pub(crate) use replay::replay;
pub use sums::{Compensated, Sums};

/// The minimum number of rows in a site's table and in each of its categories, as in DataSHIELD.
pub const MIN_CELL: u64 = 3;
pub const DEFAULT_MIN_CELL: u64 = 5;
/// Askers recognise these three refusals by their words, so the words never change.
pub const WRONG_MODEL: &str = "the model does not match the round's learner or length";
pub const UNKNOWN_DESIGN: &str = "the model is not a regression that this version can read";
pub const EXTREME: &str = "the coefficients are too extreme";

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Table(#[from] tables::Error),
    /// The text holds no value and no count of a site.
    #[error("{0}")]
    Refused(String),
    #[error(
        "the total is impossible, so a site or an aggregator sent wrong numbers; choose others with \
         --site or --aggregator"
    )]
    ImpossibleTotal,
    #[error(
        "{}: they would single out rows or a site. If a feature has an outlier, use --log or \
         --where, or have its site declare a code for unknown values with --missing. If a feature \
         predicts the outcome perfectly, use --merge, or a penalty with --l2 1",
        EXTREME
    )]
    Extreme,
}

impl Error {
    /// The cause as a site may tell it to the asker.
    pub fn for_others(&self) -> String {
        match self {
            Self::Table(error) => error.for_others(),
            other => other.to_string(),
        }
    }
}

fn refuse<T>(reason: impl Into<String>) -> Result<T, Error> {
    Err(Error::Refused(reason.into()))
}

/// `None` unless the bytes are whole little-endian doubles.
fn doubles(bytes: &[u8]) -> Option<Vec<f64>> {
    let (whole, rest) = bytes.as_chunks();
    rest.is_empty().then(|| whole.iter().copied().map(f64::from_le_bytes).collect())
}

fn dot(left: &[f64], right: &[f64]) -> f64 {
    left.iter().zip(right).map(|(left, right)| left * right).sum()
}
