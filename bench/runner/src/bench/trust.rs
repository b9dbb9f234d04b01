//! The bench `trust`: liars, honest nodes and ranks, in the simulation.

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    process,
    python::interpreter_with,
    sample::Sample,
};
use anyhow::Context as _;
use serde::Deserialize;
use std::{process::Command, time::Duration};
use xtask_lib::steps::Steps;

pub(super) const EXAMPLE: (&str, &str) = ("sim", "trust_bench");
const LIMIT: Duration = Duration::from_secs(900);

/// What the example prints. Counts are sums over all seeds.
#[derive(Deserialize)]
struct Report {
    /// Wrong results without levels in 30, 90 and 365 days.
    wrong_without: [f64; 3],
    wrong_with: [f64; 3],
    /// For each honest node: all minutes, those observed, and those quarantined.
    honest: [[f64; 3]; 3],
    detection_ms: Vec<f64>,
    ranking_ms: Vec<f64>,
    gain: f64,
}

pub(super) fn prepare(env: &BenchEnv, steps: &Steps) -> anyhow::Result<()> {
    interpreter_with(env, steps, "numpy").map(drop)
}

pub(super) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let (seeds, ranks) = (env.full_or_quick(1_000, 20), env.scratch.join("ranks.json"));
    let mut example = Command::new(env.example(EXAMPLE.1)?);
    let output = process::run(&env.scratch, example.arg(seeds.to_string()).arg(&ranks), LIMIT)?;
    let report: Report = serde_json::from_str(&output.stdout).context(EXAMPLE.1)?;
    let mut python = Command::new(interpreter_with(env, steps, "numpy")?);
    python.args(["-c", include_str!("ranks.py")]).arg(&ranks);
    let difference = process::run(&env.scratch, &mut python, LIMIT)?.stdout.trim().parse()?;

    let mut figures = Vec::new();
    for (at, period) in ["30 days", "90 days", "a year"].into_iter().enumerate() {
        let (with, without) = (report.wrong_with[at], report.wrong_without[at]);
        figures.push(
            Figure::new(format!("wrong results in {period}"))
                .with("with levels", with / seeds as f64, Unit::Count)
                .with("without", without / seeds as f64, Unit::Count)
                .with("ratio", with / without, Unit::Ratio)
                .goal("ratio", Goal::AtMost(0.2)),
        );
    }
    for (kind, [all, observed, excluded]) in
        ["slow", "flaky", "given a bad program"].into_iter().zip(report.honest)
    {
        figures.push(
            Figure::new(format!("the first two days of an honest node that is {kind}"))
                .with("observed", 100.0 * observed / all, Unit::Percent)
                .goal("observed", Goal::AtMost(1.0))
                .with("quarantined", 100.0 * excluded / all, Unit::Percent)
                .goal("quarantined", Goal::AtMost(0.0)),
        );
    }
    figures.extend([
        Figure::new("from a job's start until all other nodes quarantine its liar")
            .with("longest", Sample::new(report.detection_ms)?.percentile(100), Unit::Ms)
            .goal("longest", Goal::AtMost(5_000.0)),
        Figure::new("ranks of 1,000 owners with 20 opinions each")
            .with_times(&Sample::new(report.ranking_ms)?)
            .goal("p95", Goal::AtMost(50.0))
            .with("difference from a Python version, in millionths", difference, Unit::Count)
            .goal("difference from a Python version, in millionths", Goal::AtMost(1.0)),
        Figure::new("rank and trust that a party gains by inviting 50 owners who praise it")
            .with("", report.gain, Unit::Count)
            .goal("", Goal::AtMost(0.0)),
    ]);
    Ok(figures)
}
