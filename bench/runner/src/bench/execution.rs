//! The bench `execution`: the overhead of the engine over bare wasmtime, and how soon a restarted
//! node runs a program that it has compiled before.

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    local_network::{LocalNetwork, Node},
    process,
    sample::Sample,
    trivial,
};
use anyhow::{Context as _, ensure};
use serde::Deserialize;
use std::{fmt::Write as _, fs, path::Path, process::Command, time::Duration};
use xtask_lib::steps::Steps;

/// Package and name of the example that measures the engine; see
/// `crates/core/execution/examples/engine_bench.rs`.
pub(crate) const EXAMPLE: (&str, &str) = ("execution", "engine_bench");
const LIMIT: Duration = Duration::from_secs(300);
/// Number of functions of the program that takes long to compile.
const FUNCTIONS: usize = 3_000;

/// The output of the example for `kernel`: repeated times of one program, and its fuel.
#[derive(Deserialize)]
struct KernelTimes {
    engine_ms: Vec<f64>,
    bare_ms: Vec<f64>,
    engine_fuel: u64,
    bare_fuel: u64,
}

/// The output of the example for `once`.
#[derive(Deserialize)]
struct FirstRun {
    start_ms: f64,
    run_ms: f64,
}

/// Measures the engine alone, and in nodes.
pub(crate) fn run(env: &BenchEnv, _steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let mut figures = vec![overhead(env)?];
    let dir = env.new_dir("program")?;
    let program = trivial::write_wasm(&dir, "large", &large_program())?;
    figures.push(first_run_in_engine(env, &program)?);
    figures.push(first_run_in_nodes(env, &program)?);
    Ok(figures)
}

/// Runs the example with some arguments, and parses what it prints.
fn run_example<T: for<'de> Deserialize<'de>>(env: &BenchEnv, args: &[&str]) -> anyhow::Result<T> {
    let mut command = Command::new(env.example(EXAMPLE.1)?);
    let output = process::run(&env.scratch, command.args(args), LIMIT)?.stdout;
    serde_json::from_str(&output).context(output)
}

fn overhead(env: &BenchEnv) -> anyhow::Result<Figure> {
    let count = env.full_or_quick(20, 5);
    let times: KernelTimes = run_example(env, &["kernel", &count.to_string()])?;
    // The example measures both in turn, so the load of the machine is the same for each pair.
    let pairs = times.engine_ms.iter().zip(&times.bare_ms);
    let ratio = Sample::new(pairs.map(|(engine, bare)| engine / bare).collect())?;
    let (engine, bare) = (Sample::new(times.engine_ms)?, Sample::new(times.bare_ms)?);
    let (ours, theirs) = (times.engine_fuel, times.bare_fuel);
    ensure!(ours == theirs, "the configurations differ: fuel of {ours} and {theirs}");
    Ok(Figure::new("kernel of a second in the engine, over bare wasmtime")
        .with("ratio", ratio.median(), Unit::Ratio)
        .with_times(&engine)
        .goal("ratio", Goal::AtMost(1.05))
        .compared_with(&Figure::new("bare wasmtime, in turn").with_times(&bare))
        .note(format!("{count} times")))
}

/// Measures the engine alone, each time in a new process with the same cache of compiled programs.
fn first_run_in_engine(env: &BenchEnv, program: &Path) -> anyhow::Result<Figure> {
    let cache = env.new_dir("cache")?;
    let (cache, program) = (cache.to_string_lossy(), program.to_string_lossy());
    let once = || run_example::<FirstRun>(env, &["once", &cache, &program]);
    let with_compilation = once()?;
    let times = env.full_or_quick(20, 5);
    let (mut started, mut ran) = (Vec::new(), Vec::new());
    for _ in 0..times {
        let FirstRun { start_ms, run_ms } = once()?;
        started.push(start_ms);
        ran.push(run_ms);
    }
    Ok(Figure::new("known program, fresh engine: first run")
        .with_times(&Sample::new(ran)?)
        .goal("p50", Goal::AtMost(50.0))
        .compared_with(&Figure::new("starting the engine").with_times(&Sample::new(started)?))
        .compared_with(&Figure::new("unknown program").with(
            "p50",
            with_compilation.run_ms,
            Unit::Ms,
        ))
        .note(format!("{times} times")))
}

/// Measures the first task after a restart of nodes that have compiled the program before.
fn first_run_in_nodes(env: &BenchEnv, program: &Path) -> anyhow::Result<Figure> {
    let times = env.full_or_quick(10, 3);
    let mut network = LocalNetwork::start(env, 5, 4)?;
    let genesis = network.genesis.clone();
    let homes: Vec<_> = network.nodes.iter().map(|node| node.data.clone()).collect();
    let unknown = run_task(env, &network, program)?;
    // Afterwards every node that the draw can choose has compiled the program.
    for _ in 0..20 {
        run_task(env, &network, program)?;
    }
    let (mut running, mut restarted) = (Vec::new(), Vec::new());
    for _ in 0..times {
        running.push(run_task(env, &network, program)?);
    }
    for _ in 0..times {
        network.nodes.into_iter().try_for_each(Node::stop)?;
        network = LocalNetwork::start_founded(env, &homes, genesis.clone())?;
        restarted.push(run_task(env, &network, program)?);
    }
    let title = "known program, restarted nodes: admission to the first outcome";
    let figure = task_figure(title, &restarted)?;
    Ok(figure
        .goal("p50", Goal::AtMost(50.0))
        .compared_with(&task_figure("the same, not restarted", &running)?)
        .compared_with(&task_figure("unknown program", &[unknown])?)
        .note(format!("{times} times")))
}

/// The times of one task.
struct TaskTimes {
    /// From the admission of the job to the first commitment, by the home's clock.
    home_ms: f64,
    /// From the start of the client's process to its end.
    client: Duration,
}

fn task_figure(title: &str, tasks: &[TaskTimes]) -> anyhow::Result<Figure> {
    let home = Sample::new(tasks.iter().map(|task| task.home_ms).collect())?;
    let client = Sample::new(tasks.iter().map(|task| task.client.as_secs_f64() * 1e3).collect())?;
    let figure = Figure::new(title).with_times(&home);
    Ok(figure.with("client's start to exit p50", client.median(), Unit::Ms))
}

fn run_task(env: &BenchEnv, network: &LocalNetwork, program: &Path) -> anyhow::Result<TaskTimes> {
    let dir = env.new_dir("in")?;
    // With a new input the home cannot reuse the result of an earlier task.
    let input = dir.join("input");
    fs::write(&input, trivial::input(env.unused_numbers(1).start))?;
    let mut command = network.home().polity(&["run", "--verify", "single", "--wait", "outcome"]);
    command.arg(program).arg("--input").arg(&input).arg("-o").arg(env.unused_path("out"));
    let client = process::run(&env.scratch, &mut command, LIMIT)?.took;
    let described = network.home().query(env, &["job", "describe", "last"])?;
    let at = |milestone: &str| {
        let time = described["times"][milestone].as_f64();
        time.with_context(|| format!("polity job describe: no times.{milestone}"))
    };
    let home_ms = at("first_commit")? - at("admitted")?;
    Ok(TaskTimes { home_ms, client })
}

/// A program with many functions that it never calls: it takes long to compile, but not to run.
fn large_program() -> String {
    let mut text = String::from("(module (memory (export \"memory\") 1)\n");
    for number in 0..FUNCTIONS {
        writeln!(text, "(func (param $x i64) (param $at i32) (result i64) (local $y i64)")
            .expect("writing to a string cannot fail");
        for step in 0..12 {
            let constant = number * 12 + step + 1;
            writeln!(
                text,
                "(local.set $y (i64.add (i64.load (local.get $at)) (i64.mul (local.get $x) \
                 (i64.const {constant}))))\n(if (i64.eqz (local.get $y)) (then (i64.store \
                 (local.get $at) (local.get $x))))\n(local.set $x (i64.xor (local.get $x) \
                 (i64.rotl (local.get $y) (i64.const {step}))))"
            )
            .expect("writing to a string cannot fail");
        }
        text.push_str("(local.get $x))\n");
    }
    text.push_str("(func (export \"_start\")))");
    text
}

#[cfg(test)]
mod tests {
    use super::large_program;

    #[test]
    fn the_large_program_is_valid_and_large() {
        assert!(wat::parse_str(large_program()).expect("the program is valid").len() > 500_000);
    }
}
