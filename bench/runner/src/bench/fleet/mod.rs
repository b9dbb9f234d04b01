//! The bench `fleet`: commands to executors, to a device that returns, to simulated nodes, and to edge
//! devices.

mod edge_devices;
pub(super) mod nodes;

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Unit},
    process,
};
use anyhow::Context as _;
use serde_json::Value;
use std::{process::Command, time::Duration};
use xtask_lib::steps::Steps;

pub(super) const EXAMPLE: (&str, &str) = ("sim", "fleet_bench");
const LIMIT: Duration = Duration::from_secs(120);

pub(super) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let mut figures = vec![nodes::measure_executors(env)?, nodes::measure_return(env)?];
    let (usual, tenfold) = (simulate(env, 1_000)?, simulate(env, 10_000)?);
    figures.push(usual.compared_with(&tenfold));
    figures.extend(edge_devices::run(env, steps)?);
    Ok(figures)
}

/// The cost of one command per node, in a simulated network of this size.
fn simulate(env: &BenchEnv, nodes: u32) -> anyhow::Result<Figure> {
    let mut command = Command::new(env.example(EXAMPLE.1)?);
    let output = process::run(&env.scratch, command.arg(nodes.to_string()), LIMIT)?;
    let costs: Value = serde_json::from_str(&output.stdout)?;
    let cost = |name: &str| {
        costs[format!("{name}_per_device")].as_f64().with_context(|| format!("no figure {name}"))
    };
    Ok(Figure::new(format!("one command to {nodes} simulated nodes, for each of them"))
        .with("transactions", cost("submissions")?, Unit::Count)
        .with("messages", cost("messages")?, Unit::Count)
        .with("ledger", cost("ledger_bytes")?, Unit::Bytes)
        .with("receipt", cost("receipt_bytes")?, Unit::Bytes)
        .with("checking", cost("ledger_us")? / 1e3, Unit::Ms))
}
