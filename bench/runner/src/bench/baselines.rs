//! Measures HyperQueue, `xargs` and Dask, which a user could choose instead, on the same machine and in
//! the same run. Their clients run already, and none verifies anything. If one of them cannot be
//! installed, the bench goes on without it.

mod python;

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Unit},
    process,
    sample::Sample,
    trivial,
};
use anyhow::Context as _;
pub(super) use python::interpreter_with;
use std::{fs, thread, time::Duration};
use xtask_lib::steps::Steps;

const LIMIT: Duration = Duration::from_secs(600);

/// A scheduler from PyPI, and the script that measures it.
struct Peer {
    name: &'static str,
    package: &'static str,
    script: &'static str,
    options: &'static [&'static str],
}

const DASK: Peer = Peer {
    name: "Dask",
    package: "distributed==2026.8.0",
    script: include_str!("baselines/dask.py"),
    options: &[],
};

/// Like a pool, it returns its results, writes no files, and runs several maps.
const DASK_POOL: Peer = Peer { options: &["--in-memory", "--repeat"], ..DASK };

/// The package of HyperQueue's makers contains its server and its worker.
const HYPERQUEUE: Peer = Peer {
    name: "HyperQueue",
    package: "hyperqueue==0.27.0",
    script: include_str!("baselines/hyperqueue_tasks.py"),
    options: &[],
};

/// Measures one trivial task at a time.
pub(crate) fn single(env: &BenchEnv, steps: &Steps, times: u64) -> anyhow::Result<Vec<Figure>> {
    // The client of HyperQueue waits a second for each job.
    Ok(vec![HYPERQUEUE.single(env, steps, times.min(20))?, DASK.single(env, steps, times)?])
}

/// Measures many trivial tasks at once.
pub(crate) fn many(env: &BenchEnv, steps: &Steps, count: u64) -> anyhow::Result<Vec<Figure>> {
    Ok(vec![fastest_many(env, steps, count)?, dask_to_files(env, steps, count)?])
}

/// Measures Dask alone with one trivial call at a time.
pub(crate) fn dask_call(env: &BenchEnv, steps: &Steps, times: u64) -> anyhow::Result<Figure> {
    DASK_POOL.single(env, steps, times)
}

/// Measures Dask alone with a `map` of trivial calls.
pub(crate) fn dask_in_memory(env: &BenchEnv, steps: &Steps, count: u64) -> anyhow::Result<Figure> {
    DASK_POOL.many(env, steps, count)
}

/// Measures Dask alone with many trivial tasks at once, whose results go into files.
pub(crate) fn dask_to_files(env: &BenchEnv, steps: &Steps, count: u64) -> anyhow::Result<Figure> {
    DASK.many(env, steps, count)
}

/// The faster of HyperQueue and `xargs` with many trivial tasks at once.
pub(crate) fn fastest_many(env: &BenchEnv, steps: &Steps, count: u64) -> anyhow::Result<Figure> {
    let hyperqueue = HYPERQUEUE.many(env, steps, count)?.printed();
    let xargs = xargs_many(env, steps, count)?.printed();
    let is_faster = hyperqueue.ratio_to("", &xargs).is_some_and(|ratio| ratio > 1.0);
    Ok(if is_faster { hyperqueue } else { xargs })
}

/// Starts `cp` for each task, one for each core at a time.
fn xargs_many(env: &BenchEnv, steps: &Steps, count: u64) -> anyhow::Result<Figure> {
    let (inputs, out) = (env.new_dir("in")?, env.new_dir("out")?);
    trivial::write_inputs(&inputs, 0..count)?;
    let names: Vec<_> = (0..count).map(|number| format!("{number}.bin")).collect();
    fs::write(inputs.join("names"), names.join("\n"))?;
    let parallel = format!("-P{}", thread::available_parallelism()?);
    let mut xargs = steps.command("xargs");
    xargs.args(["-a", "names", "-n1", &parallel, "cp", "-t"]).arg(fs::canonicalize(out)?);
    // Cargo's long search paths, and a locale, would slow the start of each process.
    xargs.current_dir(inputs).env_clear().env("PATH", "/usr/bin:/bin");
    let seconds = process::run(&env.scratch, &mut xargs, LIMIT)?.took.as_secs_f64();
    Ok(Figure::new(format!("`xargs {parallel}`")).with("", count as f64 / seconds, Unit::PerS))
}

impl Peer {
    fn single(&self, env: &BenchEnv, steps: &Steps, times: u64) -> anyhow::Result<Figure> {
        let figure = Figure::new(self.name);
        Ok(match self.measure(env, steps, "single", times)? {
            Some(times_ms) => figure.with_times(&times_ms),
            None => figure,
        })
    }

    fn many(&self, env: &BenchEnv, steps: &Steps, count: u64) -> anyhow::Result<Figure> {
        let figure = Figure::new(self.name);
        Ok(match self.measure(env, steps, "many", count)? {
            Some(time_ms) => figure.with("", count as f64 * 1e3 / time_ms.median(), Unit::PerS),
            None => figure,
        })
    }

    /// The times that the script prints, in milliseconds; `None` if the peer cannot be installed.
    fn measure(
        &self,
        env: &BenchEnv,
        steps: &Steps,
        mode: &str,
        count: u64,
    ) -> anyhow::Result<Option<Sample>> {
        let mut command = match interpreter_with(env, steps, self.package) {
            Ok(interpreter) => steps.command(interpreter),
            Err(error) => {
                eprintln!("{}: {error:#}", self.name);
                return Ok(None);
            }
        };
        command.args(["-c", self.script, mode, &count.to_string()]).arg(env.new_dir(self.name)?);
        command.args(self.options);
        let output = process::run(&env.scratch, &mut command, LIMIT)?.stdout;
        let seconds: Vec<f64> = serde_json::from_str(&output).context(output)?;
        Sample::new(seconds.iter().map(|time| time * 1e3).collect()).map(Some)
    }
}
