//! Takes a job from the options of `polity run` to its results: plans, orders and follows it.

pub(crate) mod conclude;
pub(crate) mod image_job;
pub(crate) mod input_options;
pub(crate) mod job;
pub(crate) mod job_plan;
pub(crate) mod linux_job;
pub(crate) mod linux_options;
pub(crate) mod named_files;
pub(crate) mod order_job;
pub(crate) mod private_job;
pub(crate) mod program_args;
pub(crate) mod run_options;
pub(crate) mod saved_job;
pub(crate) mod scheduling_options;
pub(crate) mod sweep;
mod verification;
pub(crate) mod wrong_form;
