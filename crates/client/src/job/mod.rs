//! Everything between local files and a job: building the order, following the job, and writing its
//! results to files.

pub mod argument;
mod changed_results;
pub mod compilation;
mod csv;
pub mod deadline;
mod dir_lock;
mod directory;
pub(crate) mod duplicate_order;
pub mod eligibility;
pub mod fetch;
pub mod files;
pub mod follow;
pub mod grid;
pub mod inputs;
pub mod interpreter;
pub mod job_progress;
pub mod known;
pub mod names;
pub mod order;
mod param_file;
pub mod param_warnings;
pub mod path_list;
pub mod pattern;
pub mod program;
mod range;
pub mod receipt;
mod replacement;
pub mod requirements;
pub mod reruns;
pub mod results;
pub mod script;
mod stall;
pub mod standing;
pub mod upload;
mod written_files;

pub use offline::{content, layout, manifest};
