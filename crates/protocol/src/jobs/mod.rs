//! Jobs: the order, the nodes that run its tasks, and its progress.

pub(crate) mod addition;
pub(crate) mod checkpoints;
pub mod draw;
pub(crate) mod event;
pub(crate) mod job;
pub(crate) mod job_tables;
pub(crate) mod kind;
pub(crate) mod long_tasks;
pub(crate) mod private;
pub(crate) mod progress;
pub(crate) mod scheduling;
pub(crate) mod segments;
pub(crate) mod size_caps;
