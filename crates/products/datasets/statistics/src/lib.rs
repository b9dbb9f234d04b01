//! Turns a site's rows into bounded counters, and the total of all sites into estimates.

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod training;

mod error;
mod estimates;
mod estimator;
mod formula;
mod layout;
mod measure;
pub mod parse;
#[cfg(test)]
mod query_tests;
mod selector;
mod simulation;
mod sum;
mod tally;
mod verify;

pub use error::Error;
pub use estimates::{Estimate, Estimates, RESULT_FILE};
pub use layout::Layout;
pub use sum::sum_of;
pub use tally::Tally;
pub use verify::check_sum;
