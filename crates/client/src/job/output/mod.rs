//! The output directory of a run, and the files in it.

mod changed_results;
mod dir_lock;
pub mod fetch;
pub mod kept;
mod replacement;
pub mod results;
mod written_files;
