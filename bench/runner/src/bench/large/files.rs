//! The parts `lines` and `table`: the scripts of `bench/large` on a table of gigabytes.

use super::{start_node, usage::Usage};
use crate::bench::{
    baselines::interpreter_with,
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    local_network::LocalNetwork,
    process::{self, CommandOutput},
};
use anyhow::ensure;
use std::{fs, path::PathBuf, process::Command, time::Duration};
use xtask_lib::steps::Steps;

const LIMIT: Duration = Duration::from_secs(3 * 3_600);
const TABLE: &str = "trips.csv";

/// A new node, and a directory with the table.
struct TableBench<'a> {
    env: &'a BenchEnv,
    network: LocalNetwork,
    python: PathBuf,
    dir: PathBuf,
}

pub(super) fn lines(
    env: &BenchEnv,
    _steps: &Steps,
    size: Option<u64>,
) -> anyhow::Result<Vec<Figure>> {
    let size_mb = size.unwrap_or(env.full_or_quick(10_000, 100));
    let bench = TableBench::new(env, "python3".into(), size_mb)?;
    // The first run stores the table. The second takes what every run needs besides its script.
    fs::write(bench.dir.join("first.py"), "print(1)\n")?;
    fs::write(bench.dir.join("second.py"), "print(2)\n")?;
    let first = bench.run("first", TABLE)?;
    let idle = bench.run("second", TABLE)?;
    let [ours, native] = bench.compare("read_lines", TABLE)?;
    let script_ms = ms(&ours) - ms(&idle);
    let node = Usage::of_node(bench.network.home())?;
    let figure = Figure::new(format!("a script reads {size_mb} MB line by line"))
        .with("node", node.peak_bytes, Unit::Memory)
        .with("over native", script_ms / ms(&native), Unit::Ratio)
        .with("script", script_ms, Unit::Ms)
        .with("whole command", ms(&ours), Unit::Ms)
        .with("storing the file once", ms(&first) - ms(&idle), Unit::Ms)
        .goal("node", Goal::AtMost(f64::from(600 << 20)))
        .goal("over native", Goal::AtMost(2.5))
        .note("one replica; the command also hashes the file");
    bench.remove()?;
    Ok(vec![figure])
}

pub(super) fn table(
    env: &BenchEnv,
    steps: &Steps,
    size: Option<u64>,
) -> anyhow::Result<Vec<Figure>> {
    let size_mb = size.unwrap_or(env.full_or_quick(2_200, 30));
    let bench = TableBench::new(env, interpreter_with(env, steps, "pandas pyarrow")?, size_mb)?;
    let chunks = bench.compare("csv_chunks", TABLE)?;
    // Both sides of the next step read the Parquet files that Polity wrote.
    fs::remove_dir_all(bench.dir.join("parts"))?;
    let columns = bench.compare("parquet_columns", "csv_chunks")?;
    ensure!(chunks[0].stdout == columns[0].stdout, "CSV and Parquet give different sums");
    let node = Usage::of_node(bench.network.home())?;
    let mut figures = Vec::new();
    for (name, title, [ours, native]) in [
        ("csv_chunks", format!("pandas turns {size_mb} MB of CSV into Parquet, in chunks"), chunks),
        ("parquet_columns", "pandas reads two columns of those files".into(), columns),
    ] {
        let mut verify = bench.network.home().polity(&["verify"]);
        verify.arg(bench.dir.join(name)).args(["--rerun", "--inputs"]).arg(&bench.dir);
        let figure = Figure::new(title)
            .with("whole command", ms(&ours), Unit::Ms)
            .with("native", ms(&native), Unit::Ms)
            .with("node", node.peak_bytes, Unit::Memory)
            .with("verify --rerun", Usage::of_command(env, &verify)?.peak_bytes, Unit::Memory);
        figures.push(figure.note("equal to native, and verified"));
    }
    bench.remove()?;
    Ok(figures)
}

impl<'a> TableBench<'a> {
    fn new(env: &'a BenchEnv, python: PathBuf, size_mb: u64) -> anyhow::Result<Self> {
        let bench = Self { env, network: start_node(env)?, python, dir: env.new_dir("table")? };
        bench.run_natively("make_trips", &[&format!("{size_mb}000000")])?;
        Ok(bench)
    }

    /// Runs a script in Polity and natively. Both must print the same.
    fn compare(&self, name: &str, input: &str) -> anyhow::Result<[CommandOutput; 2]> {
        let native = self.run_natively(name, &[])?;
        let ours = self.run(name, input)?;
        ensure!(
            ours.stdout == native.stdout,
            "{name}: {} is natively {}",
            ours.stdout,
            native.stdout
        );
        Ok([ours, native])
    }

    /// The directory of results gets the name of the script.
    fn run(&self, name: &str, input: &str) -> anyhow::Result<CommandOutput> {
        let mut run = self.network.home().polity(&["run", "--verify", "single"]);
        run.arg(format!("{name}.py")).args(["--input", input, "-o", name]);
        process::run(&self.env.scratch, run.current_dir(&self.dir), LIMIT)
    }

    /// Copies a script of `bench/large` beside the table, and runs it.
    fn run_natively(&self, name: &str, args: &[&str]) -> anyhow::Result<CommandOutput> {
        let script = format!("{name}.py");
        fs::copy(self.env.scripts.with_file_name("large").join(&script), self.dir.join(&script))?;
        let mut python = Command::new(&self.python);
        process::run(&self.env.scratch, python.arg(script).args(args).current_dir(&self.dir), LIMIT)
    }

    fn remove(self) -> anyhow::Result<()> {
        let data = self.network.home().data.clone();
        drop(self.network);
        fs::remove_dir_all(data)?;
        Ok(fs::remove_dir_all(self.dir)?)
    }
}

fn ms(output: &CommandOutput) -> f64 {
    output.took.as_secs_f64() * 1e3
}
