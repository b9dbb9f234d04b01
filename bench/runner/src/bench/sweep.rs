//! The bench `sweep`: many trivial tasks in one job, measured from the start of the client's
//! process to its end.

use super::{
    baselines,
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    local_network::{LocalNetwork, Node},
    process, trivial,
};
use protocol::Receipt;
use std::{
    collections::BTreeSet,
    fs,
    ops::Range,
    path::{Path, PathBuf},
    time::Duration,
};
use xtask_lib::steps::Steps;

/// How long one sweep may take.
const LIMIT: Duration = Duration::from_secs(180);

const SINGLE: [&str; 2] = ["--verify", "single"];
const TWO_OF_THREE: [&str; 2] = ["--verify", "2of3"];

pub(super) struct Sweep {
    pub(super) took: Duration,
    out: PathBuf,
    /// With `--wait outcome` the client may end without files, because no other node has confirmed
    /// the first outcomes yet.
    has_files: bool,
    /// For each node; the home comes first.
    pub(super) cpu_seconds: Vec<f64>,
}

impl Sweep {
    /// How many transactions of the receipt carry a commitment, on average.
    pub(super) fn copies_of_a_commitment(&self) -> anyhow::Result<f64> {
        let receipt = Receipt::decode(&fs::read(self.out.join("receipt.polity"))?)?;
        let batches = receipt.body.parts.iter().flat_map(|part| &part.agreements.commits);
        let leaves = batches.flat_map(|batch| &batch.leaves).map(|leaf| (leaf.task, leaf.attempt));
        Ok(leaves.clone().count() as f64 / leaves.collect::<BTreeSet<_>>().len() as f64)
    }
}

/// Measures one sweep for each way to verify and to wait, and the baselines.
pub(crate) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let tasks = env.full_or_quick(10_000, 1_000);
    // The goals are multiples of the fastest peer's rate.
    let cases = [
        ("single, to outcome", SINGLE, "outcome", 3.0),
        ("single, to agreed", SINGLE, "agreed", 3.0),
        ("single, to final", SINGLE, "final", 3.0),
        ("2of3, to agreed", TWO_OF_THREE, "agreed", 1.5),
        ("2of3, with final receipt", TWO_OF_THREE, "final", 1.5),
    ];
    let peer = baselines::fastest_many(env, steps, tasks)?;
    let dask = (!env.summary).then(|| baselines::dask_to_files(env, steps, tasks)).transpose()?;
    let network = LocalNetwork::start(env, 5, 4)?;
    let mut figures = Vec::new();
    for (title, verify, wait, goal) in cases {
        if env.summary && wait != "final" {
            continue;
        }
        let Sweep { took, has_files, .. } = run_sweep(env, &network, tasks, (&verify, wait))?;
        let headline = format!("{} sweep of {tasks} tasks on 5 nodes, with its receipt", verify[1]);
        let mut figure = Figure::new(format!("sweep of {tasks} on 5 nodes, {title}"))
            .with("", rate(tasks, took), Unit::PerS)
            .compared_with(&peer)
            .headline(headline, "", &peer, Some(Goal::AtLeast(goal)));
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

/// What the benches of verification read.
pub(super) struct SweepResult {
    /// The directory with outputs and receipt.
    pub(super) out: PathBuf,
    pub(super) genesis: PathBuf,
    pub(super) tasks: u64,
}

pub(super) fn run_for_receipt(env: &BenchEnv) -> anyhow::Result<SweepResult> {
    let network = LocalNetwork::start(env, 5, 4)?;
    let tasks = env.full_or_quick(10_000, 1_000);
    let out = run_sweep(env, &network, tasks, (&TWO_OF_THREE, "final"))?.out;
    Ok(SweepResult { out, genesis: network.genesis.clone(), tasks })
}

/// Runs a sweep for other benches, which need nodes that have worked.
pub(crate) fn run_load(env: &BenchEnv, network: &LocalNetwork, tasks: u64) -> anyhow::Result<()> {
    run_sweep(env, network, tasks, (&TWO_OF_THREE, "final")).map(drop)
}

/// A 2of3 sweep with its receipt. No wall time expires in it to repair a lost message.
pub(super) fn run_with_long_wall_time(
    env: &BenchEnv,
    network: &LocalNetwork,
    tasks: u64,
) -> anyhow::Result<Sweep> {
    run_sweep(env, network, tasks, (&["--verify", "2of3", "--wall", "1h"], "final"))
}

/// Runs one sweep, and checks its output files after the clock has stopped.
pub(super) fn run_sweep(
    env: &BenchEnv,
    network: &LocalNetwork,
    tasks: u64,
    (verify, wait): (&[&str], &str),
) -> anyhow::Result<Sweep> {
    let program = trivial::write_program(&env.new_dir("program")?)?;
    warm_up(env, network, &program)?;
    let numbers = env.unused_numbers(tasks);
    let (inputs, out) = (env.new_dir("in")?, env.unused_path("out"));
    trivial::write_inputs(&inputs, numbers.clone())?;
    let used = || network.nodes.iter().map(Node::cpu_seconds).collect::<anyhow::Result<Vec<_>>>();
    let before = used()?;
    let took = run_client(env, network, (&program, &inputs, &out), verify, wait)?;
    let cpu_seconds = used()?.iter().zip(before).map(|(after, before)| after - before).collect();
    let has_files = wait != "outcome" || out.join(format!("{}.bin", numbers.start)).exists();
    if has_files {
        trivial::check_outputs(&out, numbers)?;
    }
    Ok(Sweep { took, out, has_files, cpu_seconds })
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
