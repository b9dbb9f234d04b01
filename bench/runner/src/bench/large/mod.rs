//! The bench `large`: jobs that are large in one way each, on a node like the background node.

mod files;
mod segments;
mod shared;
mod tasks;
mod usage;

use super::{bench_env::BenchEnv, figure::Figure, local_network::LocalNetwork, parts::Part};
use xtask_lib::steps::Steps;

pub(super) const PARTS: &[(&str, Part)] = &[
    // The size is that of the table, in MB.
    ("lines", files::lines),
    ("table", files::table),
    // The size is the number of tasks in the smaller of two sweeps.
    ("tasks", tasks::run),
    // The size is the number of tasks that the second sweep adds.
    ("shared", shared::run),
    // The size is the number of segments.
    ("segments", segments::run),
];

pub(super) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    env.large.run(PARTS, env, steps)
}

/// A new polity of one owner, with three executors in one process.
pub(super) fn start_node(env: &BenchEnv) -> anyhow::Result<LocalNetwork> {
    LocalNetwork::start_alone(env, 1, "executors = 3\n")
}
