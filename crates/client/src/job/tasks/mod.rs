//! The tasks of a job: their arguments, and the local files that they get.

pub mod argument;
pub(super) mod directory;
pub mod earlier_results;
pub mod files;
pub mod inputs;
pub mod path_list;
pub mod pattern;
mod places;
pub mod samples;
pub mod stored;
