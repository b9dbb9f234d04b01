//! The bench `sweep`: many trivial tasks in one job, measured from the start of the client's
//! process to its end.

use super::{
    baselines,
    bench_env::{BenchEnv, SweepResult},
    figure::{Figure, Goal, Unit},
    local_network::LocalNetwork,
    process, trivial,
};
use std::{ops::Range, path::Path, time::Duration};
use xtask_lib::steps::Steps;

/// How long one sweep may take.
const LIMIT: Duration = Duration::from_secs(180);

const SINGLE: [&str; 2] = ["--verify", "single"];
const TWO_OF_THREE: [&str; 2] = ["--verify", "2of3"];

/// Measures one sweep for each way to verify and to wait, and the baselines.
pub(crate) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let tasks = env.full_or_quick(10_000, 1_000);
    // The goals are multiples of HyperQueue's rate.
    let cases = [
        ("single, to outcome", SINGLE, "outcome", 3.5),
        ("single, to agreed", SINGLE, "agreed", 3.5),
        ("single, to final", SINGLE, "final", 3.5),
        ("2of3, to agreed", TWO_OF_THREE, "agreed", 2.0),
        ("2of3, with final receipt", TWO_OF_THREE, "final", 2.0),
    ];
    let hyperqueue = baselines::hyperqueue_many(env, steps, tasks)?;
    let dask = (!env.summary).then(|| baselines::dask_many(env, steps, tasks)).transpose()?;
    let network = LocalNetwork::start(env, 5, 4)?;
    let mut figures = Vec::new();
    for (title, verify, wait, goal) in cases {
        if env.summary && wait != "agreed" {
            continue;
        }
        let (took, has_files) = run_sweep(env, &network, tasks, (&verify, wait))?;
        let headline = format!("{} sweep of {tasks} tasks on 5 nodes", verify[1]);
        let mut figure = Figure::new(format!("sweep of {tasks} on 5 nodes, {title}"))
            .with("", rate(tasks, took), Unit::PerS)
            .compared_with(&hyperqueue)
            .headline(headline, "", &hyperqueue, Some(Goal::AtLeast(goal)));
        if !has_files {
            figure = figure.note("without the outputs on the client's disk");
        }
        figures.push(dask.iter().fold(figure, Figure::compared_with).printed());
    }
    Ok(figures)
}

fn rate(tasks: u64, took: Duration) -> f64 {
    tasks as f64 / took.as_secs_f64()
}

/// Makes sure that there is a sweep with a receipt: the one of the bench `sweep`, or else a new
/// one.
pub(crate) fn ensure_receipt(env: &BenchEnv) -> anyhow::Result<()> {
    if env.sweep_result.borrow().is_none() {
        let network = LocalNetwork::start(env, 5, 4)?;
        run_sweep(env, &network, env.full_or_quick(10_000, 1_000), (&TWO_OF_THREE, "final"))?;
    }
    Ok(())
}

/// Runs a sweep for other benches, which need nodes that have worked.
pub(crate) fn run_load(env: &BenchEnv, network: &LocalNetwork, tasks: u64) -> anyhow::Result<()> {
    run_sweep(env, network, tasks, (&TWO_OF_THREE, "final")).map(drop)
}

/// The time of a 2of3 sweep with its receipt. No wall time expires in it to repair a lost message.
pub(super) fn run_with_long_wall_time(
    env: &BenchEnv,
    network: &LocalNetwork,
    tasks: u64,
) -> anyhow::Result<Duration> {
    Ok(run_sweep(env, network, tasks, (&["--verify", "2of3", "--wall", "1h"], "final"))?.0)
}

/// Runs one sweep. Returns the time, and whether there were output files, which are checked after
/// the clock has stopped. With `--wait outcome` the client may end without files, because no other
/// node has confirmed the first outcomes yet.
pub(super) fn run_sweep(
    env: &BenchEnv,
    network: &LocalNetwork,
    tasks: u64,
    (verify, wait): (&[&str], &str),
) -> anyhow::Result<(Duration, bool)> {
    let program = trivial::write_program(&env.new_dir("program")?)?;
    warm_up(env, network, &program)?;
    let numbers = env.unused_numbers(tasks);
    let (inputs, out) = (env.new_dir("in")?, env.unused_path("out"));
    trivial::write_inputs(&inputs, numbers.clone())?;
    let took = run_client(env, network, (&program, &inputs, &out), verify, wait)?;
    let has_files = wait != "outcome" || out.join(format!("{}.bin", numbers.start)).exists();
    if has_files {
        trivial::check_outputs(&out, numbers)?;
    }
    if wait == "final" && verify == TWO_OF_THREE {
        let genesis = network.genesis.clone();
        env.sweep_result.replace(Some(SweepResult { out, genesis, tasks }));
    }
    Ok((took, has_files))
}

/// Runs a small sweep, in which the nodes compile the program.
fn warm_up(env: &BenchEnv, network: &LocalNetwork, program: &Path) -> anyhow::Result<()> {
    let numbers: Range<u64> = env.unused_numbers((4 * network.nodes.len() as u64).max(50));
    let (inputs, out) = (env.new_dir("in")?, env.unused_path("out"));
    trivial::write_inputs(&inputs, numbers.clone())?;
    run_client(env, network, (program, &inputs, &out), &TWO_OF_THREE, "final")?;
    trivial::check_outputs(&out, numbers)
}

/// Runs `polity run` for all inputs, and returns how long the process took.
fn run_client(
    env: &BenchEnv,
    network: &LocalNetwork,
    (program, inputs, out): (&Path, &Path, &Path),
    verify: &[&str],
    wait: &str,
) -> anyhow::Result<Duration> {
    let mut command = network.home().polity(&["run"]);
    command.arg(program).arg("--each").arg(inputs.join("*.bin")).args(["--arg", "{}"]);
    command.args(verify).args(["--wait", wait]).arg("-o").arg(out);
    Ok(process::run(&env.scratch, &mut command, LIMIT)?.took)
}
