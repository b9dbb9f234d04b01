//! The parts that measure `polity record`.

use super::{
    compare,
    script_dir::{SHELL_SCRIPT, ScriptDir, interpreter},
};
use crate::bench::{
    bench_env::BenchEnv,
    figure::{Figure, Goal},
    large::start_node,
    local_network::Node,
    sample::{Sample, geometric_mean},
};
use std::{
    fs::{self, File},
    process::Command,
};
use xtask_lib::steps::Steps;

const UNREAD_FILE_BYTES: u64 = 200_000;
const FILES_PER_DIR: u64 = 100;

pub(super) fn first(
    env: &BenchEnv,
    _steps: &Steps,
    size: Option<u64>,
) -> anyhow::Result<Vec<Figure>> {
    let dir = ScriptDir::with_programs(env, size)?.installed()?;
    let network = start_node(env)?;
    let node = network.home();
    let mut traced_ms = Vec::new();
    let mut declared_ms = Vec::new();
    let mut plain_ms = Vec::new();
    for script in &dir.scripts {
        // Afterwards both sides have their packages in memory.
        dir.task_ms(node, script)?;
        dir.plain_ms(script)?;
        // The name of the result is signed, so the node cannot reuse the earlier task.
        let traced = ["--stdout", &format!("{script}.traced.txt")];
        let declared = ["--stdout", &format!("{script}.declared.txt"), "--input", script];
        traced_ms.push(dir.time_ms(&mut record(node, script, &traced))?);
        plain_ms.push(dir.plain_ms(script)?);
        declared_ms.push(dir.time_ms(&mut record(node, script, &declared))?);
    }
    let plain = ("the plain command", geometric_mean(&plain_ms));
    let figures = [
        compare("a first recording", geometric_mean(&traced_ms), plain, 2.3),
        compare(
            "a first recording with declared inputs",
            geometric_mean(&declared_ms),
            plain,
            1.15,
        ),
    ];
    let note = format!("geometric mean of {} scripts", dir.scripts.len());
    Ok(figures.map(|figure| figure.note(&note)).into())
}

pub(super) fn unchanged(
    env: &BenchEnv,
    _steps: &Steps,
    size: Option<u64>,
) -> anyhow::Result<Vec<Figure>> {
    let files = size.unwrap_or(env.full_or_quick(100_000, 1_000));
    let dir = ScriptDir::with_shell_script(env, "cksum data/0/0 > sum\n")?.installed()?;
    for number in 0..=files {
        let parent = dir.path.join(format!("data/{}", number / FILES_PER_DIR));
        fs::create_dir_all(&parent)?;
        File::create(parent.join(number.to_string()))?.set_len(UNREAD_FILE_BYTES)?;
    }
    let network = start_node(env)?;
    let mut step = record(network.home(), SHELL_SCRIPT, &[]);
    dir.run(&mut step)?;
    let mut ours_ms = Vec::new();
    let mut find_ms = Vec::new();
    for _ in 0..env.full_or_quick(20, 3) {
        ours_ms.push(dir.time_ms(&mut step)?);
        find_ms.push(dir.time_ms(Command::new("find").args(["data", "-newer", "sum"]))?);
    }
    let size_mb = files * UNREAD_FILE_BYTES / 1_000_000;
    let figure = Figure::new(format!("an unchanged step beside {files} files with {size_mb} MB"))
        .with_times(&Sample::new(ours_ms)?)
        .goal("p50", Goal::AtMost(1_000.0))
        .compared_with(&Figure::new("`find -newer`").with_times(&Sample::new(find_ms)?));
    Ok(vec![figure])
}

fn record(node: &Node, script: &str, options: &[&str]) -> Command {
    let mut command = node.polity(&["record", "--yes", "--root", "."]);
    command.args(options).args(["--", interpreter(script), script]);
    command
}
