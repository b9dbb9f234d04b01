//! The bench `chain`: the live index of a real Litecoin node that gets a block every 400 ms.

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    process,
    sample::Sample,
};
use anyhow::Context as _;
use serde::Deserialize;
use std::time::Duration;
use xtask_lib::{project::Project, steps::Steps};

const SCRIPT: &str = "python/tests/measure_chain_index.py";
const INTERVAL_MS: u64 = 400;
const TRANSACTIONS_PER_BLOCK: u64 = 1_000;
const LIMIT: Duration = Duration::from_secs(1_800);

/// What the script prints: for each block, the time from when it was due.
#[derive(Deserialize)]
struct Delays {
    /// Until the chain's node has accepted the block and handed it out.
    node_ms: Vec<f64>,
    /// Until the index has its last transaction.
    index_ms: Vec<f64>,
}

pub(super) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let seconds = env.full_or_quick(300, 20);
    let blocks = seconds * 1_000 / INTERVAL_MS;
    let mut script = steps.command("python3");
    script.arg("-B").arg(Project::find()?.root.join(SCRIPT)).arg(env.new_dir("chain")?);
    script.args([blocks, TRANSACTIONS_PER_BLOCK, INTERVAL_MS].map(|number| number.to_string()));
    let output = process::run(&env.scratch, script.env("POLITY", &env.polity), LIMIT)?;
    let delays: Delays = serde_json::from_str(&output.stdout).context(SCRIPT)?;

    let node = figure("the chain's node alone", delays.node_ms)?;
    let title = format!("{blocks} blocks of {TRANSACTIONS_PER_BLOCK} transactions in {seconds} s");
    let index = figure(&title, delays.index_ms)?
        .ratio_goal("rate", Goal::AtLeast(0.99))
        .compared_with(&node);
    Ok(vec![index])
}

/// The rate is that of transactions, from the start until the last block is through.
fn figure(title: &str, delays_ms: Vec<f64>) -> anyhow::Result<Figure> {
    let blocks = delays_ms.len() as u64;
    let last_ms = *delays_ms.last().context("no block was measured")?;
    let seconds = ((blocks * INTERVAL_MS) as f64 + last_ms) / 1e3;
    Ok(Figure::new(title)
        .with("rate", (blocks * TRANSACTIONS_PER_BLOCK) as f64 / seconds, Unit::PerS)
        .with_times(&Sample::new(delays_ms)?)
        .with("last", last_ms, Unit::Ms))
}
