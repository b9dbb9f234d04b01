//! The bench `accounts`: what prices and licences cost in speed, and a statement of a million tasks.

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    licensed_call,
    local_network::LocalNetwork,
    process, receipt,
    sample::Sample,
    sweep,
};
use anyhow::{Context as _, ensure};
use std::{fs, process::Command, time::Duration};
use xtask_lib::steps::Steps;

pub(super) const EXAMPLE: (&str, &str) = ("sim", "accounts_bench");
const LIMIT: Duration = Duration::from_secs(600);

pub(super) fn run(env: &BenchEnv, _steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    if env.summary {
        return Ok(vec![priced_sweep(env)?]);
    }
    let mut figures = vec![statement(env, 1_000)?, statement(env, 10)?, priced_sweep(env)?];
    figures.extend(licensed_call::run(env)?);
    Ok(figures)
}

/// Sweeps with and without a price take turns on one network, whose workers all enforce a credit.
fn priced_sweep(env: &BenchEnv) -> anyhow::Result<Figure> {
    let tasks = env.full_or_quick(10_000, 200);
    let rounds = env.full_or_quick(if env.summary { 2 } else { 6 }, 1);
    let network = LocalNetwork::start(env, 5, 4)?;
    let home = network.home();
    let keys = home.query(env, &["key", "show"])?;
    let owner = keys["owner"].as_str().context("polity key show: no owner")?;
    for worker in network.nodes.iter().filter(|node| node.data != home.data) {
        worker.query(env, &["account", "credit", owner, "1000000"])?;
    }
    let options: [&[&str]; 2] = [&["--verify", "2of3"], &["--verify", "2of3", "--price", "20"]];
    let mut rates = [Vec::new(), Vec::new()];
    for at in [0, 1, 1, 0].into_iter().cycle().take(2 * rounds as usize) {
        let took = sweep::run_sweep(env, &network, tasks, (options[at], "final"))?.took;
        rates[at].push(tasks as f64 / took.as_secs_f64());
    }
    let accounts = home.query(env, &["account", "list"])?;
    let balance = accounts[0]["account"]["balance"].as_str();
    ensure!(balance.is_some_and(|it| it.starts_with('-')), "the home owes nothing: {accounts}");
    let [free, priced] = rates.map(Sample::new);
    let (free, priced) = (free?.median(), priced?.median());
    Ok(Figure::new(format!("sweep of {tasks} on 5 nodes, 2of3, with final receipt"))
        .with("with a price", priced, Unit::PerS)
        .with("without", free, Unit::PerS)
        .with("ratio", priced / free, Unit::Ratio)
        .goal("ratio", Goal::AtLeast(0.95))
        .note(format!("medians of {rounds}; both record their usage"))
        .printed())
}

fn statement(env: &BenchEnv, tasks_per_bill: u64) -> anyhow::Result<Figure> {
    let (tasks, dir) = (env.full_or_quick(1_000_000, 10_000), env.new_dir("statement")?);
    let mut example = Command::new(env.example(EXAMPLE.1)?);
    example.args([tasks, tasks_per_bill].map(|it| it.to_string())).arg(&dir);
    let written_ms = process::run(&env.scratch, &mut example, LIMIT)?.stdout.trim().parse()?;
    let verified = receipt::verify(env, &dir, &dir.join("genesis.polity"), 1)?;
    Ok(Figure::new(format!("statement of {tasks} tasks, {tasks_per_bill} in each bill"))
        .with("written", written_ms, Unit::Ms)
        .goal("written", Goal::AtMost(60_000.0))
        .with("`polity verify`", verified.median(), Unit::Ms)
        .goal("`polity verify`", Goal::AtMost(60_000.0))
        .with("size", fs::metadata(dir.join("statement.polity"))?.len() as f64, Unit::Bytes)
        .note("generated bills, written from memory without a node")
        .printed())
}
