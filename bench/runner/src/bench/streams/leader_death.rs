//! How long a flow stalls when the leader of its cluster dies.

use super::{LIMIT, stage, write_flow};
use crate::bench::{
    bench_env::BenchEnv,
    cluster::OwnerCluster,
    figure::{Figure, Goal},
    local_network::Node,
    process::{self, until},
    sample::Sample,
};
use anyhow::{Context as _, ensure};
use std::{fs, time::Instant};

/// Kills the leader several times. Measures until a client reads the result of a later line.
pub(super) fn run(env: &BenchEnv) -> anyhow::Result<Figure> {
    let mut cluster = OwnerCluster::start(env, 2, 3)?;
    let line = env.unused_path("line");
    fs::write(&line, "{}\n")?;
    let stages = [stage("result", "aggregate", "\"events\"", r#"compute = ["count"]"#)];
    let flow = write_flow(env, ("http", "api"), &stages, "verify = \"single\"")?;
    let name = flow.file_stem().context("the flow has no name")?;
    let mut start = cluster.machines[0].polity(&["stream", "run", "--detach"]);
    process::run(&env.scratch, start.arg(&flow), LIMIT)?;

    let mut expected = String::new();
    let mut pass_line = |machine: &Node| {
        process::run(
            &env.scratch,
            machine.polity(&["stream", "send"]).arg(name).arg(&line),
            LIMIT,
        )?;
        expected = format!("{expected}{{\"count\":{}}}\n", expected.lines().count() + 1);
        until("a result", LIMIT, || {
            let mut read = machine.polity(&["stream", "read"]);
            let found = process::run(&env.scratch, read.arg(name), LIMIT)?.stdout;
            ensure!(expected.starts_with(&found), "the stream has {found:?}, not {expected:?}");
            Ok((found == expected).then_some(()))
        })
    };
    pass_line(&cluster.machines[0])?;
    let mut took = Vec::new();
    for _ in 0..env.full_or_quick(10, 2) {
        let (dead, _) = cluster.leader()?;
        let killed_at = Instant::now();
        cluster.machines[dead].kill()?;
        pass_line(&cluster.machines[(dead + 1) % 3])?;
        took.push(killed_at.elapsed());
        cluster.start_again(dead)?;
    }
    let figure = Figure::new("leader killed: to the result of the next line");
    Ok(figure.with_times(&Sample::of_times(&took)?).goal("p95", Goal::AtMost(3_000.0)))
}
