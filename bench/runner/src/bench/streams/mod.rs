//! The bench `streams`: the processor time and the latency of flows, and their pause after a failure.

mod leader_death;
mod nexmark;

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    idle::{children_cpu_seconds, cpu_seconds},
    process,
    sample::Sample,
};
use anyhow::{Context as _, ensure};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};
use xtask_lib::{background_node::BackgroundNode, steps::Steps};

const LIMIT: Duration = Duration::from_secs(300);
const LINES_PER_S: u64 = 10_000;

pub(crate) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    if env.summary {
        return nexmark::run(env, steps);
    }
    let mut figures = vec![leader_death::run(env)?];
    figures.extend(nexmark::run(env, steps)?);
    figures.push(latency(env, "source to sink, agreed by 2 of 3", false, 250.0)?);
    figures.push(latency(env, "source to sink, early answer", true, 50.0)?);
    figures.push(http_sink(env)?);
    figures.push(more_keys(env)?);
    Ok(figures)
}

/// A stage in a flow file, without `verify`.
fn stage(name: &str, run: &str, inputs: &str, with: &str) -> String {
    format!("[stage.{name}]\nrun = \"{run}\"\nin = {inputs}\nwith = {{ {with} }}\n")
}

/// Writes a flow that leads from the stream `events` to the stream `result`. Each stage gets `more`.
fn write_flow(
    env: &BenchEnv,
    (from, to): (&str, &str),
    stages: &[String],
    more: &str,
) -> anyhow::Result<PathBuf> {
    let stages: String = stages.iter().map(|stage| format!("{stage}{more}\n")).collect();
    let follow = if from == "http" { "" } else { "follow = false" };
    let text = format!(
        "[source.events]\nfrom = {from:?}\n{follow}\n{stages}[sink.out]\nin = \"result\"\nto = {to:?}\n"
    );
    // The name of the file is the name of the flow.
    let path = env.unused_path("flow").with_extension("toml");
    fs::write(&path, text).with_context(|| path.display().to_string())?;
    Ok(path)
}

/// Starts a node that has compiled the ready-made stages and has seen no input of a measurement.
fn warm_node(env: &BenchEnv, home: &Path) -> anyhow::Result<BackgroundNode> {
    let node = BackgroundNode::new(&env.polity, home);
    let input = env.unused_path("line");
    fs::write(&input, "{}\n")?;
    let stages = [stage("result", "select", "\"events\"", "")];
    let ends = [input, env.unused_path("result")].map(|path| path.display().to_string());
    let flow = write_flow(env, (&ends[0], &ends[1]), &stages, "verify = \"2of3\"")?;
    process::run(&env.scratch, node.polity(&["stream", "run"]).arg(flow), LIMIT)?;
    Ok(node)
}

/// Runs a program, and returns the processor time of it and of the processes that it waited for.
fn cpu_seconds_of(env: &BenchEnv, command: &mut Command) -> anyhow::Result<f64> {
    let before = children_cpu_seconds()?;
    process::run(&env.scratch, command, LIMIT)?;
    Ok(children_cpu_seconds()? - before)
}

/// Runs stages over a file. Returns the processor time of node and command line, and the result.
fn run_flow(
    env: &BenchEnv,
    input: &Path,
    stages: &[String],
    verify: &str,
) -> anyhow::Result<(f64, PathBuf)> {
    let (home, result) = (env.new_dir("home")?, env.unused_path("result"));
    let ends = (&*input.to_string_lossy(), &*result.to_string_lossy());
    let flow = write_flow(env, ends, stages, &format!("verify = {verify:?}"))?;
    let node = warm_node(env, &home)?;
    let before = cpu_seconds(&node.stat()?)?;
    let client = cpu_seconds_of(env, node.polity(&["stream", "run"]).arg(flow))?;
    let seconds = client + cpu_seconds(&node.stat()?)? - before;
    drop(node);
    fs::remove_dir_all(&home).with_context(|| home.display().to_string())?;
    Ok((seconds, result))
}

fn latency(env: &BenchEnv, title: &str, is_early: bool, goal_ms: f64) -> anyhow::Result<Figure> {
    let node = warm_node(env, &env.new_dir("home")?)?;
    let with = r#"by = "sensor", compute = ["count", "line = last(line)"]"#;
    let stages = [stage("result", "aggregate", "\"events\"", with)];
    let more = format!("verify = \"2of3\"\nearly = {is_early}");
    let flow = write_flow(env, ("http", "api"), &stages, &more)?;
    process::run(&env.scratch, node.polity(&["stream", "run", "--detach"]).arg(&flow), LIMIT)?;
    let seconds = env.full_or_quick(10, 2);
    let mut measure = Command::new("python3");
    measure.args(["-c", include_str!("latency.py")]).arg(node.data());
    measure.arg(flow.file_stem().context("the flow has no name")?);
    measure.args([LINES_PER_S, seconds, u64::from(is_early)].map(|number| number.to_string()));
    let output = process::run(&env.scratch, &mut measure, LIMIT)?.stdout;
    let sample = Sample::new(serde_json::from_str(&output).context("the output of latency.py")?)?;
    let figure = Figure::new(title).with_times(&sample).goal("p95", Goal::AtMost(goal_ms));
    Ok(figure.note(format!("{LINES_PER_S} lines a second for {seconds} s")))
}

/// A backlog that grows makes the last lines wait longer than the first ones.
fn http_sink(env: &BenchEnv) -> anyhow::Result<Figure> {
    const ANSWER_MS: u64 = 100;
    let node = warm_node(env, &env.new_dir("home")?)?;
    let (flow, seconds) =
        (env.unused_path("flow").with_extension("toml"), env.full_or_quick(30, 3));
    let mut measure = Command::new("python3");
    measure.args(["-c", include_str!("http_sink.py")]).arg(&flow);
    measure.args([LINES_PER_S, seconds, ANSWER_MS].map(|number| number.to_string()));
    measure.arg(&env.polity).args(["stream", "run", "--detach"]).arg(&flow);
    let output = process::run(&env.scratch, measure.env("POLITY_DATA", node.data()), LIMIT)?.stdout;
    let times: Vec<f64> = serde_json::from_str(&output).context("the output of http_sink.py")?;
    let third = times.len() / 3;
    let first = Sample::new(times[..third].to_vec())?.median();
    let last = Sample::new(times[2 * third..].to_vec())?.median();
    // At best a line waits for the rest of the previous request, and then for its own.
    let bound = Figure::new("bound for one request at a time")
        .with("p50", 1.5 * ANSWER_MS as f64, Unit::Ms)
        .with("p95", 1.95 * ANSWER_MS as f64, Unit::Ms);
    Ok(Figure::new(format!("file to an HTTP receiver that takes {ANSWER_MS} ms"))
        .with_times(&Sample::new(times)?)
        .with("growth", last - first, Unit::Ms)
        .goal("growth", Goal::AtMost(ANSWER_MS as f64))
        .compared_with(&bound)
        .note(format!("{LINES_PER_S} lines a second for {seconds} s"))
        .note("growth of the median delay from the first third to the last"))
}

/// The same number of lines with some keys, and with ten times as many.
fn more_keys(env: &BenchEnv) -> anyhow::Result<Figure> {
    let lines = env.full_or_quick(1_000_000, 20_000);
    let with = r#"by = "key", compute = ["count", "sum(value)"], final = true"#;
    let stages = [stage("result", "aggregate", "\"events\"", with)];
    let measure = |keys: u64| {
        let line =
            |number| format!("{{\"key\":\"k{}\",\"value\":{number}}}\n", number * 7_919 % keys);
        let input = env.unused_path("keys");
        fs::write(&input, (0..lines).map(line).collect::<String>())?;
        let (seconds, result) = run_flow(env, &input, &stages, "single")?;
        let found = fs::read_to_string(result)?.lines().count() as u64;
        ensure!(found == keys, "the flow found {found} of {keys} keys");
        Ok(seconds)
    };
    let (few, many) = (measure(lines / 100)?, measure(lines / 10)?);
    let figure = Figure::new("processor time with ten times the keys");
    let figure = figure.with("", many / few, Unit::Ratio).goal("", Goal::AtMost(10.0));
    Ok(figure.note(format!("{lines} lines with {} and {} keys", lines / 100, lines / 10)))
}
