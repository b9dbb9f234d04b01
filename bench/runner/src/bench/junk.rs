//! The bench `junk`: an honest job and the memory of the nodes, while others flood the validators.

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    idle::memory_bytes,
    ledger,
    local_network::{LocalNetwork, Node},
    process::{self, BackgroundProcess},
    sample::Sample,
    trivial, warm,
};
use anyhow::{Context as _, ensure};
use std::{
    fs,
    path::Path,
    time::{Duration, Instant},
};
use xtask_lib::steps::Steps;

const VALIDATORS: usize = 4;
const LIMIT: Duration = Duration::from_secs(120);
const GROWTH_GOAL_BYTES: f64 = (100 << 20) as f64;
const SLOWDOWN_GOAL: f64 = 2.0;

pub(crate) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let mut figures = measure(env, steps, "all", "a stranger and a member send junk")?;
    // Refused junk slows its sender down, which hides what valid transactions alone can do.
    figures.extend(measure(env, steps, "valid", "a member sends only valid junk")?);
    Ok(figures)
}

/// Measures a new network, first undisturbed and then under the flood `kinds` of `ledger_load junk`.
fn measure(env: &BenchEnv, steps: &Steps, kinds: &str, title: &str) -> anyhow::Result<Vec<Figure>> {
    let (example, dir) = (env.example(ledger::EXAMPLE.1)?, env.new_dir("junk")?);
    let command = |name: &str| {
        let mut command = steps.command(&example);
        command.arg(name).arg(&dir).args([VALIDATORS + 1, VALIDATORS].map(|it| it.to_string()));
        command
    };
    process::run(&env.scratch, &mut command("found"), LIMIT)?;
    let homes: Vec<_> = (1..=VALIDATORS).map(|n| dir.join(format!("owner-{n}"))).collect();
    let network = LocalNetwork::start_founded(env, &homes, dir.join("genesis.polity"))?;
    let program = trivial::write_program(&dir)?;
    // The flooding member runs no tasks. Waiting for it would distort the measurement.
    let owners: Vec<_> = (1..=VALIDATORS).map(|n| format!("--owner=owner {n}")).collect();
    let jobs = |seconds| run_jobs(env, &network, &program, &owners, Duration::from_secs(seconds));
    // Afterwards every node has compiled the program.
    jobs(5)?;
    let calm = jobs(env.full_or_quick(20, 5))?;
    let before = memory(&network, "VmRSS")?;

    let log = dir.join("junk.log");
    let mut flood = BackgroundProcess::start(command("junk").arg(kinds), &log)?;
    let mut counts = || {
        let text = fs::read_to_string(&log)?;
        ensure!(flood.exit_status()?.is_none(), "the flood ended: {}", process::tail(&text));
        Ok(text.lines().last().map(str::to_string))
    };
    process::until("the flood", LIMIT, &mut counts)?;
    let flooded = jobs(env.full_or_quick(60, 25))?;
    let peaks = memory(&network, "VmHWM")?;

    let time = Figure::new(format!("2of3 to final, while {title}"))
        .with_times(&flooded)
        .goal("p50", Goal::AtMost(SLOWDOWN_GOAL * calm.median()))
        .note(counts()?.context("the flood printed nothing")?)
        .compared_with(&Figure::new("without junk").with_times(&calm));
    let memories = (1..).zip(before.into_iter().zip(peaks)).map(|(node, (before, peak))| {
        Figure::new(format!("memory of node {node} meanwhile"))
            .with("before", before, Unit::Memory)
            .with("peak", peak, Unit::Memory)
            .with("growth", peak - before, Unit::Memory)
            .goal("growth", Goal::AtMost(GROWTH_GOAL_BYTES))
    });
    Ok([time].into_iter().chain(memories).collect())
}

/// Runs one job after the other for some time.
fn run_jobs(
    env: &BenchEnv,
    network: &LocalNetwork,
    program: &Path,
    options: &[String],
    duration: Duration,
) -> anyhow::Result<Sample> {
    let (start, mut times) = (Instant::now(), Vec::new());
    while start.elapsed() < duration {
        times.push(warm::run_to_final(env, network, program, options)?);
    }
    Sample::of_times(&times)
}

fn memory(network: &LocalNetwork, field: &str) -> anyhow::Result<Vec<f64>> {
    let of = |node: &Node| memory_bytes(&node.proc_file("status")?, field);
    network.nodes.iter().map(of).collect()
}
