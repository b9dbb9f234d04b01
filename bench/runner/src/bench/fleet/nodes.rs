//! Commands to nodes that are real processes.

use super::LIMIT;
use crate::bench::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    local_network::{LocalNetwork, Node},
    process::{self, until},
    sample::Sample,
    trivial,
};
use anyhow::{Context as _, ensure};
use serde_json::Value;
use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

const PROCESSES: usize = 10;
const EXECUTORS: usize = 20;
const MISSED_COMMANDS: u64 = 5;

/// Times `polity run --all-nodes`, which ends when it has checked and stored the receipt.
pub(super) fn measure_executors(env: &BenchEnv) -> anyhow::Result<Figure> {
    let network = LocalNetwork::start_alone(env, PROCESSES, &format!("executors = {EXECUTORS}"))?;
    let (home, devices) = (network.home(), PROCESSES * EXECUTORS);
    wait_for_devices(env, home, devices)?;
    let time_of = |options: &[&str], devices: usize| {
        let times = (0..env.full_or_quick(20, 3)).map(|_| run_command(env, home, options, devices));
        Sample::of_times(&times.collect::<anyhow::Result<Vec<_>>>()?)
    };
    let all = time_of(&[], devices)?;
    let status = home.query(env, &["node", "describe"])?;
    let one = time_of(&["--node", status["node"].as_str().context("no key")?], 1)?;
    let title = format!("{devices} executors in {PROCESSES} processes, order to stored receipt");
    Ok(Figure::new(title)
        .with_times(&all)
        .goal("p95", Goal::AtMost(5_000.0))
        .note("one validator; a new program each time")
        .compared_with(&Figure::new("one executor").with_times(&one)))
}

/// Times from the start of a node's process to the last record of the commands that it has missed.
pub(super) fn measure_return(env: &BenchEnv) -> anyhow::Result<Figure> {
    let network = LocalNetwork::start(env, 4, 4)?;
    let mut device = network.start_device(env)?;
    let (home, status) = (network.home(), device.query(env, &["node", "describe"])?);
    let key = status["node"].as_str().context("no key")?;
    wait_for_devices(env, home, 2)?;
    let (mut times, mut starts) = (Vec::new(), Vec::new());
    for _ in 0..env.full_or_quick(5, 1) {
        device.kill()?;
        let give = |_| {
            let program = new_program(env)?.to_string_lossy().into_owned();
            let given =
                home.query(env, &["run", &program, "--all-nodes", "--node", key, "--detach"])?;
            Ok(given["job"].as_str().context("no job")?.to_string())
        };
        let jobs = (0..MISSED_COMMANDS).map(give).collect::<anyhow::Result<Vec<_>>>()?;
        let start = Instant::now();
        device.start_again()?;
        device.wait_until_ready(env, 1)?;
        starts.push(start.elapsed());
        for job in &jobs {
            until("the record of a device that has returned", LIMIT, || {
                Ok((completed(&home.query(env, &["job", "describe", job])?) == 1).then_some(()))
            })?;
        }
        times.push(start.elapsed());
    }
    let figure = |title: String, times: &[Duration]| {
        let sample = Sample::of_times(times)?;
        let figure = Figure::new(title).with("p50", sample.median(), Unit::Ms);
        anyhow::Ok(figure.with("slowest", sample.percentile(100), Unit::Ms))
    };
    let title =
        format!("a killed node starts, and has run the {MISSED_COMMANDS} commands it missed");
    Ok(figure(title, &times)?
        .goal("slowest", Goal::AtMost(10_000.0))
        .note("4 validators")
        .compared_with(&figure("its start alone".into(), &starts)?))
}

pub(in crate::bench) fn wait_for_devices(
    env: &BenchEnv,
    home: &Node,
    count: usize,
) -> anyhow::Result<()> {
    let program = new_program(env)?.to_string_lossy().into_owned();
    until("the devices to be admitted", LIMIT, || {
        let plan = home.query(env, &["run", &program, "--all-nodes", "--dry-run"])?;
        Ok((plan["devices"].as_array().map(Vec::len) == Some(count)).then_some(()))
    })
}

pub(in crate::bench) fn run_command(
    env: &BenchEnv,
    home: &Node,
    options: &[&str],
    devices: usize,
) -> anyhow::Result<Duration> {
    let mut run = home.polity(&["run", "--all-nodes", "--json"]);
    run.arg(new_program(env)?).args(options).arg("-o").arg(env.unused_path("results"));
    // Each node applies the transactions of all others, and all share the cores.
    let limit = LIMIT + Duration::from_secs(devices as u64);
    let output = process::run(&env.scratch, &mut run, limit)?;
    let done = completed(&serde_json::from_str(&output.stdout)?);
    ensure!(done == devices as u64, "{done} of {devices} devices have completed");
    Ok(output.took)
}

fn completed(command: &Value) -> u64 {
    command["counts"]["completed"].as_u64().unwrap_or_default()
}

/// A program that no node has seen. It prints random bytes, so each device has an output of its own.
fn new_program(env: &BenchEnv) -> anyhow::Result<PathBuf> {
    let number = env.unused_numbers(1).start;
    let text = format!(
        r#"(module
          (import "wasi_snapshot_preview1" "random_get" (func $random (param i32 i32) (result i32)))
          (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
          (memory (export "memory") 1)
          (data (i32.const 0) "\10\00\00\00\20\00\00\00")
          (data (i32.const 64) "{number}")
          (func (export "_start")
            (drop (call $random (i32.const 16) (i32.const 32)))
            (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))))"#
    );
    trivial::write_wasm(&env.new_dir("program")?, "random", &text)
}
