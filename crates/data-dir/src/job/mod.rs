//! Rules for jobs that are the same whether a client or the node orders them.

pub mod engine;
pub mod interpreter;
pub mod private;
pub mod task_report;
