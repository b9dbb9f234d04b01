//! Following a job from its first event to its receipt.

pub mod compilation;
pub mod downloads;
pub mod follow;
pub mod job_progress;
pub mod names;
pub mod receipt;
pub mod runs;
