//! The priority of tasks, which yield to the node's own threads and to the owner's other work.

/// How much nicer than its node a task is. It gets a quarter of a contended core. With less, it
/// would miss its wall time, and keep the node waiting for its locks.
pub const TASK_NICENESS: i32 = 5;
