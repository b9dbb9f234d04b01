//! The parameters of a sweep: grids, ranges and tables.

pub(super) mod csv;
pub mod grid;
pub(super) mod param_file;
pub mod param_warnings;
mod range;
