//! Generalises and suppresses the rows of a table until each shares its quasi-identifiers with
//! others.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod date;
mod dimension;
mod error;
mod options;
mod partition;
mod pseudonym;
mod ranking;
mod release;
mod report;
mod table;
#[cfg(test)]
mod tests;
mod texts;

pub use error::Error;
pub use options::{Kind, Options, QuasiIdentifier};
pub use release::{Release, anonymize};
pub use report::{ColumnLoss, ReleaseReport};
