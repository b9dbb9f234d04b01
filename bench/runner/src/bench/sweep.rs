//! The bench `sweep`: many trivial tasks in one job, measured from the start of the client's
//! process to its end.

use super::{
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
    process::Command,
    thread,
    time::Duration,
};
use xtask_lib::steps::Steps;

/// How long one sweep may take.
const LIMIT: Duration = Duration::from_secs(180);

const RECEIPT: &str = "receipt.polity";
const SINGLE: [&str; 2] = ["--verify", "single"];
pub(super) const TWO_OF_THREE: [&str; 2] = ["--verify", "2of3"];

pub(super) struct Sweep {
    pub(super) took: Duration,
    out: PathBuf,
    /// For each node; the home comes first.
    pub(super) cpu_seconds: Vec<f64>,
}

impl Sweep {
    /// How many transactions of the receipt carry a commitment, on average.
    pub(super) fn copies_of_a_commitment(&self) -> anyhow::Result<f64> {
        let receipt = Receipt::decode(&fs::read(self.out.join(RECEIPT))?)?;
        let batches = receipt.body.parts.iter().flat_map(|part| &part.agreements.commits);
        let leaves = batches.flat_map(|batch| &batch.leaves).map(|leaf| (leaf.task, leaf.attempt));
        Ok(leaves.clone().count() as f64 / leaves.collect::<BTreeSet<_>>().len() as f64)
    }
}

/// Measures a sweep for each way to verify, and the receipt of the second one.
pub(super) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let tasks = env.full_or_quick(10_000, 1_000);
    let peer = xargs(env, steps, tasks)?;
    let network = LocalNetwork::start(env, 5, 4)?;
    let row = |verify: &str, sweep: &Sweep, goal: f64| {
        rate(&format!("{tasks} tasks, {verify}"), tasks, sweep.took)
            .compared_with(&peer)
            .ratio_goal("", Goal::AtLeast(goal))
    };
    let single = run_sweep(env, &network, tasks, &SINGLE)?;
    let replicated = run_sweep(env, &network, tasks, &TWO_OF_THREE)?;
    let size_bytes = fs::metadata(replicated.out.join(RECEIPT))?.len();
    let receipt = Figure::new("the receipt of the 2of3 sweep")
        .with("size", size_bytes as f64, Unit::Bytes)
        .with_time("`polity verify`", verify(env, &replicated.out, &network.genesis)?)
        .goal("size", Goal::AtMost(4e6))
        .goal("`polity verify`", Goal::AtMost(1_000.0));
    Ok(vec![row("single", &single, 3.0), row("2of3", &replicated, 1.5), receipt])
}

fn rate(title: &str, tasks: u64, took: Duration) -> Figure {
    Figure::new(title).with("", tasks as f64 / took.as_secs_f64(), Unit::PerS)
}

/// Starts `cp` for each task, one for each core at a time.
fn xargs(env: &BenchEnv, steps: &Steps, tasks: u64) -> anyhow::Result<Figure> {
    let (inputs, out) = (env.new_dir("in")?, env.new_dir("out")?);
    trivial::write_inputs(&inputs, 0..tasks)?;
    let names: Vec<_> = (0..tasks).map(|number| format!("{number}.bin")).collect();
    fs::write(inputs.join("names"), names.join("\n"))?;
    let parallel = format!("-P{}", thread::available_parallelism()?);
    let mut xargs = steps.command("xargs");
    xargs.args(["-a", "names", "-n1", &parallel, "cp", "-t"]).arg(fs::canonicalize(out)?);
    // Cargo's long search paths, and a locale, would slow the start of each process.
    xargs.current_dir(inputs).env_clear().env("PATH", "/usr/bin:/bin");
    let took = process::run(&env.scratch, &mut xargs, LIMIT)?.took;
    Ok(rate(&format!("`xargs {parallel}`"), tasks, took))
}

/// Verifies the results in `dir` offline, and returns how long that took.
pub(super) fn verify(env: &BenchEnv, dir: &Path, genesis: &Path) -> anyhow::Result<Duration> {
    let mut command = Command::new(&env.polity);
    command.arg("verify").arg(dir).arg("--genesis").arg(genesis);
    Ok(process::run(&env.scratch, &mut command, LIMIT)?.took)
}

/// A 2of3 sweep with its receipt. No wall time expires in it to repair a lost message.
pub(super) fn run_with_long_wall_time(
    env: &BenchEnv,
    network: &LocalNetwork,
    tasks: u64,
) -> anyhow::Result<Sweep> {
    run_sweep(env, network, tasks, &["--verify", "2of3", "--wall", "1h"])
}

/// Runs one sweep, and checks its output files after the clock has stopped.
pub(super) fn run_sweep(
    env: &BenchEnv,
    network: &LocalNetwork,
    tasks: u64,
    verify: &[&str],
) -> anyhow::Result<Sweep> {
    let program = trivial::write_program(&env.new_dir("program")?)?;
    warm_up(env, network, &program)?;
    let numbers = env.unused_numbers(tasks);
    let (inputs, out) = (env.new_dir("in")?, env.unused_path("out"));
    trivial::write_inputs(&inputs, numbers.clone())?;
    let used = || network.nodes.iter().map(Node::cpu_seconds).collect::<anyhow::Result<Vec<_>>>();
    let before = used()?;
    let took = run_client(env, network, (&program, &inputs, &out), verify)?;
    let cpu_seconds = used()?.iter().zip(before).map(|(after, before)| after - before).collect();
    trivial::check_outputs(&out, numbers)?;
    Ok(Sweep { took, out, cpu_seconds })
}

/// Runs a small sweep, in which the nodes compile the program.
fn warm_up(env: &BenchEnv, network: &LocalNetwork, program: &Path) -> anyhow::Result<()> {
    let numbers: Range<u64> = env.unused_numbers((4 * network.nodes.len() as u64).max(50));
    let (inputs, out) = (env.new_dir("in")?, env.unused_path("out"));
    trivial::write_inputs(&inputs, numbers.clone())?;
    run_client(env, network, (program, &inputs, &out), &TWO_OF_THREE)?;
    trivial::check_outputs(&out, numbers)
}

/// Runs `polity run` for all inputs, and returns how long the process took.
fn run_client(
    env: &BenchEnv,
    network: &LocalNetwork,
    (program, inputs, out): (&Path, &Path, &Path),
    verify: &[&str],
) -> anyhow::Result<Duration> {
    let mut command = network.home().polity(&["run"]);
    command.arg(program).arg("--each").arg(inputs.join("*.bin")).args(["--arg", "{}"]);
    command.args(verify).args(["--wait", "final"]).arg("-o").arg(out);
    Ok(process::run(&env.scratch, &mut command, LIMIT)?.took)
}
