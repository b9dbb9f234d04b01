//! The bench `verdict`: the time from a wrong result until the ledger has sanctioned its owner.

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    local_network::{LocalNetwork, Node},
    process,
    sample::Sample,
    trivial,
};
use anyhow::{Context as _, bail, ensure};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use xtask_lib::steps::Steps;

const LIMIT: Duration = Duration::from_secs(120);
/// The liar gets about every fourth task, and lies about the first.
const MAX_TASKS: usize = 500;

pub(super) fn run(env: &BenchEnv, _steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let lies = env.full_or_quick(5, 1);
    let times = Sample::new((0..lies).map(|_| measure_ms(env)).collect::<anyhow::Result<_>>()?)?;
    let figure = Figure::new(format!("from a lie to its verdict, {lies} times"))
        .with("p50", times.median(), Unit::Ms)
        .with("slowest", times.percentile(100), Unit::Ms);
    Ok(vec![figure.goal("slowest", Goal::AtMost(5_000.0))])
}

/// Uses a new network, because a sanctioned owner gets no more tasks.
fn measure_ms(env: &BenchEnv) -> anyhow::Result<f64> {
    let (homes, genesis) = LocalNetwork::found_demonstration(env, 5, 4)?;
    Node::misbehave(&homes[4], "wrong-result")?;
    let network = LocalNetwork::start_founded(env, &homes, genesis)?;
    let liar = network.nodes[4].query(env, &["node", "describe"])?;
    let program = trivial::write_empty_program(&env.new_dir("program")?)?;
    for _ in 0..MAX_TASKS {
        let mut run = network.home().polity(&["run", "--fresh", "--verify", "2of3"]);
        process::run(&env.scratch, run.arg(&program).arg("-o").arg(env.unused_path("out")), LIMIT)?;
        let sanctions = network.home().query(env, &["ledger", "sanctions"])?;
        let seen_ms = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs_f64() * 1e3;
        let Some(first) = sanctions.get(0) else { continue };
        let finding = &first["sanction"]["finding"];
        ensure!(finding["node"] == liar["node"], "an honest node is sanctioned: {first}");
        let job = finding["cause"]["refuted"]["job"].as_str();
        let job = job.with_context(|| format!("the sanction names no job: {first}"))?;
        // The lie is the first commitment of this job, or a later one.
        let described = network.home().query(env, &["job", "describe", job])?;
        let lied_ms = described["times"]["first_commit"].as_f64();
        return Ok(seen_ms - lied_ms.context("polity job describe: no times.first_commit")?);
    }
    bail!("the lying node has no sanction after {MAX_TASKS} tasks")
}
