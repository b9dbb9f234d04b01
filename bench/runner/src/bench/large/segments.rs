//! The part `segments`: what a segment with 10 MB of new state costs, if it computes almost nothing.

use super::start_node;
use crate::bench::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    process, trivial,
};
use anyhow::ensure;
use std::{
    fs,
    time::{Duration, Instant},
};
use xtask_lib::steps::Steps;

const LIMIT: Duration = Duration::from_secs(3_600);

pub(super) fn run(
    env: &BenchEnv,
    _steps: &Steps,
    size: Option<u64>,
) -> anyhow::Result<Vec<Figure>> {
    let segments = size.unwrap_or(env.full_or_quick(50, 10));
    let count = segments.to_string();
    let network = start_node(env)?;
    let dir = env.new_dir("segments")?;
    let text = include_str!("segments.wat").replace("SEGMENTS", &count);
    let mut run = network.home().polity(&["run", "--verify", "2of3", "--segments", &count]);
    run.arg(trivial::write_wasm(&dir, "segments", &text)?).arg("-o").arg(dir.join("out"));
    let (started, cpu_before) = (Instant::now(), network.home().cpu_seconds()?);
    process::run(&env.scratch, &mut run, LIMIT)?;
    let each_ms = |seconds: f64| seconds * 1e3 / segments as f64;
    let figure = Figure::new(format!("each of {segments} segments with 10 MB of state, 2of3"))
        .with("time", each_ms(started.elapsed().as_secs_f64()), Unit::Ms)
        .with("processor", each_ms(network.home().cpu_seconds()? - cpu_before), Unit::Ms)
        .goal("time", Goal::AtMost(500.0));
    let state = fs::read(dir.join("out/state"))?;
    ensure!(state.len() == 10_000_000 && state.starts_with(&segments.to_le_bytes()), "wrong state");
    Ok(vec![figure])
}
