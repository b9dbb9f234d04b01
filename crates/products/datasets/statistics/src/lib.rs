//! Turns a site's rows into bounded counters, and the total of all sites into estimates.

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod distributions;
pub mod training;

mod comparison;
mod error;
mod estimates;
mod estimator;
mod formula;
mod kaplan_meier;
mod layout;
mod measure;
pub mod parse;
#[cfg(test)]
mod query_tests;
mod selector;
mod significance;
mod simulation;
mod small_cells;
mod spelling;
mod sum;
mod tally;
mod verify;

pub use comparison::MERGED;
pub use error::Error;
pub use estimates::{ALL_GROUPS, Estimate, Estimates, RESULT_FILE};
pub use layout::Layout;
pub use sum::sum_of;
pub use tally::{CLIPPED_NOTE, Tally, UNGROUPED_NOTE, warning_of};
pub use verify::{VERIFIED_FILES, check_sum};
