//! The parts that measure `polity run` and its environments.

use super::{
    compare,
    script_dir::{SHELL_SCRIPT, ScriptDir, micromamba_create},
};
use crate::bench::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    large::start_node,
    local_network::Node,
    sample::{Sample, geometric_mean},
};
use anyhow::ensure;
use std::{
    fs::{self, File},
    io::{self, Read as _},
    process::Command,
};
use xtask_lib::steps::Steps;

const PEER: &str = "outside Polity";

pub(super) fn programs(
    env: &BenchEnv,
    _steps: &Steps,
    size: Option<u64>,
) -> anyhow::Result<Vec<Figure>> {
    let dir = ScriptDir::with_programs(env, size)?.installed()?;
    let network = start_node(env)?;
    let mut figures = Vec::new();
    let mut ours_ms = Vec::new();
    let mut plain_ms = Vec::new();
    for script in &dir.scripts {
        let [ours, plain] = alternate(&dir, network.home(), script, env.full_or_quick(3, 1))?;
        let title = format!("`{script}` as a Linux task");
        figures.push(compare(&title, ours.median(), (PEER, plain.median()), 1.1).printed());
        ours_ms.push(ours.median());
        plain_ms.push(plain.median());
    }
    let title = format!("{} scripts as Linux tasks, geometric mean", dir.scripts.len());
    figures.push(compare(&title, geometric_mean(&ours_ms), (PEER, geometric_mean(&plain_ms)), 1.1));
    Ok(figures)
}

pub(super) fn start(
    env: &BenchEnv,
    _steps: &Steps,
    size: Option<u64>,
) -> anyhow::Result<Vec<Figure>> {
    let dir = ScriptDir::with_shell_script(env, "echo hello\n")?.installed()?;
    let network = start_node(env)?;
    let times = size.unwrap_or(env.full_or_quick(50, 5));
    let [ours, plain] = alternate(&dir, network.home(), SHELL_SCRIPT, times)?;
    let figure = Figure::new("a warm Linux task that prints one line")
        .with("beyond the program", ours.median() - plain.median(), Unit::Ms)
        .goal("beyond the program", Goal::AtMost(100.0))
        .with_times(&ours)
        .compared_with(&Figure::new(PEER).with_times(&plain));
    Ok(vec![figure.note(format!("{times} times"))])
}

pub(super) fn environment(
    env: &BenchEnv,
    _steps: &Steps,
    size: Option<u64>,
) -> anyhow::Result<Vec<Figure>> {
    let dir = ScriptDir::with_programs(env, size)?;
    let empty = env.unused_path("environments");
    let measure = |command: &mut Command| -> anyhow::Result<f64> {
        fs::create_dir(&empty)?;
        dir.run(Command::new("sync").args(["--file-system", "."]))?;
        let took_ms = dir.time_ms(command)?;
        fs::remove_dir_all(&empty)?;
        Ok(took_ms)
    };
    let ours_ms = measure(dir.install_command().env("POLITY_ENVIRONMENTS", &empty))?;
    let peer_ms = measure(micromamba_create(&empty).args(dir.locked("require conda ")?))?;
    let figure = compare("a first environment", ours_ms, ("micromamba alone", peer_ms), 1.3);
    Ok(vec![figure.note(format!("{} packages", dir.locked("conda ")?.len()))])
}

pub(super) fn memory(
    env: &BenchEnv,
    _steps: &Steps,
    size: Option<u64>,
) -> anyhow::Result<Vec<Figure>> {
    let input_mb = size.unwrap_or(env.full_or_quick(10_000, 100));
    let output_mb = input_mb.div_ceil(5);
    // The result begins one byte later, so that it shares no chunk with the input.
    let source = format!("cksum input > sum\ntail -c +2 input | head -c {output_mb}MB > result\n");
    let dir = ScriptDir::with_shell_script(env, &source)?.installed()?;
    let mut random = File::open("/dev/urandom")?.take(input_mb * 1_000_000);
    io::copy(&mut random, &mut File::create(dir.path.join("input"))?)?;
    let network = start_node(env)?;
    let node = network.home();
    let idle_bytes = node.peak_memory_bytes()?;
    let ours_ms =
        dir.time_ms(&mut node.polity(&["run", SHELL_SCRIPT, "--input", "input", "-o", "out"]))?;
    let peak_bytes = node.peak_memory_bytes()?;
    for node in network.nodes {
        let data = node.data.clone();
        node.stop()?;
        fs::remove_dir_all(data)?;
    }
    let plain = Figure::new(PEER).with("whole command", dir.plain_ms(SHELL_SCRIPT)?, Unit::Ms);
    let sum = fs::read(dir.path.join("sum"))?;
    ensure!(sum == fs::read(dir.path.join("out/sum"))?, "the task read a different input");
    dir.run(Command::new("cmp").args(["result", "out/result"]))?;
    fs::remove_dir_all(dir.path)?;
    let figure = Figure::new(format!("a Linux task reads {input_mb} MB and writes {output_mb} MB"))
        .with("node", peak_bytes, Unit::Memory)
        .with("before the task", idle_bytes, Unit::Memory)
        .with("whole command", ours_ms, Unit::Ms)
        .goal("node", Goal::AtMost(f64::from(300 << 20)));
    Ok(vec![figure.compared_with(&plain)])
}

/// The times of a script in Polity and outside it, after a first run that warms both sides.
fn alternate(
    dir: &ScriptDir<'_>,
    node: &Node,
    script: &str,
    times: u64,
) -> anyhow::Result<[Sample; 2]> {
    let mut ours_ms = Vec::new();
    let mut plain_ms = Vec::new();
    for _ in 0..=times {
        ours_ms.push(dir.task_ms(node, script)?);
        plain_ms.push(dir.plain_ms(script)?);
    }
    Ok([Sample::new(ours_ms.split_off(1))?, Sample::new(plain_ms.split_off(1))?])
}
