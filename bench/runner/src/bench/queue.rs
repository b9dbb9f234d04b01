//! The bench `queue`: the state machine `work` alone, without disk and network.

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    process,
    sample::Sample,
};
use anyhow::{Context as _, ensure};
use serde::Deserialize;
use std::{process::Command, time::Duration};
use xtask_lib::steps::Steps;

/// Package and name of the example that measures; see `examples/queue_bench.rs` there.
pub(crate) const EXAMPLE: (&str, &str) = ("work", "queue_bench");
const LIMIT: Duration = Duration::from_secs(300);

/// A line that the example prints.
#[derive(Deserialize)]
struct Report {
    what: String,
    ms: Vec<f64>,
    mib: f64,
}

/// Runs the example, and converts its three measurements.
pub(crate) fn run(env: &BenchEnv, _steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let mut command = Command::new(env.example(EXAMPLE.1)?);
    let output = process::run(&env.scratch, &mut command, LIMIT)?.stdout;
    let reports = serde_json::Deserializer::from_str(&output).into_iter::<Report>();
    let reports: Vec<_> = reports.collect::<Result<_, _>>().context("queue_bench")?;
    ensure!(reports.len() == 3, "queue_bench measures three things, not {}", reports.len());
    reports.iter().map(figure).collect()
}

fn figure(report: &Report) -> anyhow::Result<Figure> {
    let sample = Sample::new(report.ms.clone())?;
    let times = report.ms.len();
    if report.what == "admission" {
        let memory_per_job = report.mib * f64::from(1 << 20) / times as f64;
        return Ok(Figure::new("accepting a job of 1,000,000 tasks")
            .with("longest", sample.percentile(100), Unit::Ms)
            .goal("longest", Goal::AtMost(1_000.0))
            .with("memory", memory_per_job, Unit::Memory)
            .goal("memory", Goal::AtMost(f64::from(50 << 20))));
    }
    let title = format!("a decision, {}", report.what);
    Ok(Figure::new(title)
        .with("p50", sample.median(), Unit::Ms)
        .with("p99", sample.percentile(99), Unit::Ms)
        .goal("p99", Goal::AtMost(1.0)))
}
