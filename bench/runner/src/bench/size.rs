//! The benches `size` and `build`: the size of the stripped binary, and the time of a clean release
//! build.

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
};
use anyhow::{Context as _, ensure};
use std::{fs, time::Instant};
use xtask_lib::steps::Steps;

/// Measures the size of the binary.
pub(crate) fn run(env: &BenchEnv, _steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let size_bytes = fs::metadata(&env.polity)?.len();
    let figure = Figure::new("the stripped binary").with("", size_bytes as f64, Unit::Bytes);
    Ok(vec![figure.goal("", Goal::AtMost(110e6))])
}

/// Measures a build into an empty target directory. The sources of all dependencies are downloaded
/// before the clock starts.
pub(crate) fn build(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let fetched = steps.cargo("fetch --locked").status().context("cargo fetch")?;
    ensure!(fetched.success(), "cargo fetch: {fetched}");
    let mut build = steps.cargo("build --locked --release --package polity --bin polity");
    build.arg("--target-dir").arg(env.new_dir("target")?);
    let start = Instant::now();
    let status = build.status().context("cargo build")?;
    ensure!(status.success(), "cargo build: {status}");
    let minutes = start.elapsed().as_secs_f64() / 60.0;
    let figure = Figure::new("clean release build").with("", minutes, Unit::Minutes);
    Ok(vec![figure.goal("", Goal::AtMost(12.0))])
}
