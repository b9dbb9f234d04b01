//! The parameters of a sweep: grids, ranges and tables.

mod csv;
pub mod grid;
pub(super) mod param_file;
pub mod param_warnings;
mod range;
