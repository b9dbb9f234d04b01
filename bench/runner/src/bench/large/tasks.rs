//! The part `tasks`: the memory that a sweep needs, and how its processor time grows with its size.

use super::{start_node, usage::Usage};
use crate::bench::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    trivial,
};
use std::fs;
use xtask_lib::steps::Steps;

const MIB: f64 = 1_048_576.0;
/// The second sweep has this many times the tasks of the first.
const FACTOR: u64 = 5;

/// One sweep on a new node.
struct SweepCost {
    tasks: u64,
    node: Usage,
    client: Usage,
    verify: Usage,
}

pub(super) fn run(
    env: &BenchEnv,
    _steps: &Steps,
    size: Option<u64>,
) -> anyhow::Result<Vec<Figure>> {
    let tasks = size.unwrap_or(env.full_or_quick(200_000, 4_000));
    let small = SweepCost::measure(env, tasks)?;
    let memory = small
        .memory()
        .goal("node", Goal::AtMost(600.0 * MIB))
        .goal("client", Goal::AtMost(300.0 * MIB))
        .goal("verify", Goal::AtMost(300.0 * MIB))
        .printed();
    let large = SweepCost::measure(env, tasks * FACTOR)?;
    let growth = Figure::new(format!("processor time of {} tasks over {tasks}", large.tasks))
        .with("together", large.cpu_seconds() / small.cpu_seconds(), Unit::Ratio)
        .with("node", large.node.cpu_seconds / small.node.cpu_seconds, Unit::Ratio)
        .with("client", large.client.cpu_seconds / small.client.cpu_seconds, Unit::Ratio)
        .with("verify", large.verify.cpu_seconds / small.verify.cpu_seconds, Unit::Ratio)
        .with("larger sweep", large.cpu_seconds() * 1e3, Unit::Ms)
        .goal("together", Goal::AtMost(5.5));
    Ok(vec![memory, large.memory(), growth])
}

impl SweepCost {
    fn measure(env: &BenchEnv, tasks: u64) -> anyhow::Result<Self> {
        let network = start_node(env)?;
        let dir = env.new_dir("sweep")?;
        let program = trivial::write_wasm(&dir, "print_env", include_str!("print_env.wat"))?;
        let out = dir.join("out");
        let mut run = network.home().polity(&["run", "--verify", "3of3"]);
        run.arg(program).args(["--array", &tasks.to_string()]).arg("-o").arg(&out);
        let client = Usage::of_command(env, &run)?;
        let mut verify = network.home().polity(&["verify"]);
        let verify = Usage::of_command(env, verify.arg(&out))?;
        // The node still indexes the results after its client has ended.
        let node = Usage::of_node(network.home())?;
        fs::remove_dir_all(dir)?;
        Ok(Self { tasks, node, client, verify })
    }

    fn memory(&self) -> Figure {
        Figure::new(format!("peak memory for {} tasks, 3of3", self.tasks))
            .with("node", self.node.peak_bytes, Unit::Memory)
            .with("client", self.client.peak_bytes, Unit::Memory)
            .with("verify", self.verify.peak_bytes, Unit::Memory)
    }

    fn cpu_seconds(&self) -> f64 {
        self.node.cpu_seconds + self.client.cpu_seconds + self.verify.cpu_seconds
    }
}
