//! Everything between local files and a job: building the order, following the job, and writing its
//! results to files.

pub mod comparison;
pub mod interpreter;
mod local_python;
mod output;
mod parameters;
mod progress;
mod reuse;
pub mod script;
pub mod segments;
mod submission;
mod tasks;

pub use data_dir::job::{engine, task_report};
pub use offline::{content, joined, layout, manifest};
pub use output::{fetch, kept, results};
pub use parameters::{grid, param_warnings};
pub use progress::{compilation, downloads, follow, job_progress, names, receipt, runs};
pub(crate) use reuse::{duplicate_order, stored_run, used_limits};
pub use reuse::{known, reruns, run_history};
pub use script::requirements;
pub use submission::{
    caps, deadline, eligibility, lenders, linux, order, private, program, standing, upload,
};
pub use tasks::{argument, earlier_results, files, inputs, path_list, pattern, samples, stored};
