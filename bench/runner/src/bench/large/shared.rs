//! The part `shared`: the processor time that one more task costs, with few and many shared files.

use super::{start_node, usage::Usage};
use crate::bench::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    trivial,
};
use std::fs;
use xtask_lib::steps::Steps;

/// A sweep of this size measures the cost of the job itself.
const BASE_TASKS: u64 = 20;

pub(super) fn run(
    env: &BenchEnv,
    _steps: &Steps,
    size: Option<u64>,
) -> anyhow::Result<Vec<Figure>> {
    let tasks = size.unwrap_or(env.full_or_quick(2_000, 200));
    let few_ms = task_ms(env, 10, tasks)?;
    let many_ms = task_ms(env, 10_000, tasks)?;
    let figure = Figure::new("processor time of one more task with shared files, 3of3")
        .with("10 files", few_ms, Unit::Ms)
        .with("10,000 files", many_ms, Unit::Ms)
        .with("ratio", many_ms / few_ms, Unit::Ratio)
        .goal("ratio", Goal::AtMost(1.0))
        .note("node, client and verify together");
    Ok(vec![figure])
}

fn task_ms(env: &BenchEnv, files: u32, tasks: u64) -> anyhow::Result<f64> {
    let network = start_node(env)?;
    let node = network.home();
    let dir = env.new_dir("shared")?;
    let program = trivial::write_wasm(&dir, "print_env", include_str!("print_env.wat"))?;
    let shared = dir.join("reference");
    fs::create_dir(&shared)?;
    for number in 0..files {
        fs::write(shared.join(format!("{number}.txt")), number.to_string())?;
    }
    let cpu_seconds = |seed: &str, tasks: u64| -> anyhow::Result<f64> {
        let out = dir.join(seed);
        let before = node.cpu_seconds()?;
        let mut run = node.polity(&["run", "--verify", "3of3", "--seed", seed]);
        run.arg(&program).args(["--array", &tasks.to_string(), "--input"]).arg(&shared);
        let client = Usage::of_command(env, run.arg("-o").arg(&out))?;
        let verify = Usage::of_command(env, node.polity(&["verify"]).arg(&out))?;
        Ok(node.cpu_seconds()? - before + client.cpu_seconds + verify.cpu_seconds)
    };
    cpu_seconds("upload", 1)?;
    let base = cpu_seconds("base", BASE_TASKS)?;
    let larger = cpu_seconds("larger", BASE_TASKS + tasks)?;
    fs::remove_dir_all(dir)?;
    Ok((larger - base) * 1e3 / tasks as f64)
}
