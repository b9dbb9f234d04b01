//! What earlier jobs offer to a new run: their results, or the same tasks that are still running.

pub(crate) mod duplicate_order;
pub mod known;
pub mod reruns;
pub mod run_history;
pub(crate) mod stored_run;
pub(crate) mod used_limits;
