//! The bench `programs`: the scripts of `bench/programs` through a warm node, and how much longer their
//! work takes than in the Python of this machine.

use super::{
    baselines::interpreter_with,
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    local_network::{LocalNetwork, Node},
    process::{self, CommandOutput},
    sample::{Sample, geometric_mean},
};
use anyhow::{Context as _, ensure};
use std::{
    ffi::OsStr,
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};
use xtask_lib::{included::entries, steps::Steps};

const LIMIT: Duration = Duration::from_secs(600);
/// The packages of the Python beside it. Its version decides which releases of them there are.
const PACKAGES: &str = "pandas scipy scikit-learn matplotlib";
/// pandas keeps its strings in pyarrow if that is installed, so only the row of Parquet has it.
const PARQUET_PACKAGES: &str = "pandas pyarrow";

/// Title, source and goal in milliseconds of the scripts that do nothing.
const SHORT: [(&str, &str, f64); 2] = [
    ("`polity run hello.py`, warm", "print('hello')\n", 300.0),
    ("the same with numpy and pandas imported", "import numpy, pandas\nprint('hello')\n", 1_000.0),
];

/// The script that reads Parquet. It has its own goal, and is not part of the mean.
pub(super) const READ_TABLE: &str = "read_table.py";
const TABLE: &str = "table.parquet";
const WRITE_TABLE: &str = "\
import sys, numpy, pandas
random, rows = numpy.random.default_rng(1), 2_000_000
pandas.DataFrame({
    'count': random.integers(0, 10**9, rows),
    'value': random.random(rows),
    'sample': [f'sample-{number}' for number in random.integers(0, 10**6, rows)],
    'site': pandas.Categorical(random.choice(['north', 'south', 'east', 'west'], rows)),
    'time': pandas.date_range('2020-01-01', periods=rows, freq='s'),
}).to_parquet(sys.argv[1])
";

struct Scripts<'a> {
    env: &'a BenchEnv,
    node: &'a Node,
    native: PathBuf,
    /// The working directory of both sides.
    directory: PathBuf,
}

/// Measures the short scripts, then the work of the long ones.
pub(crate) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    ensure!(env.has_python, "there is no interpreter; run: cargo xtask python");
    let native = interpreter_with(env, steps, PACKAGES)?;
    let network = LocalNetwork::start(env, 1, 1)?;
    let scripts = Scripts { env, node: network.home(), native, directory: env.new_dir("work")? };
    let times = env.full_or_quick(20, 5);
    let mut figures = Vec::new();
    for (title, source, goal_ms) in SHORT.into_iter().filter(|_| !env.summary) {
        let script = scripts.write("hello.py", source)?;
        scripts.run(&script, &[])?;
        let (mut ours, mut natives) = (Vec::new(), Vec::new());
        for _ in 0..times {
            ours.push(scripts.run(&script, &[])?);
            natives.push(scripts.run_natively(&script)?);
        }
        let (ours, natives) = (Sample::of_times(&ours)?, Sample::of_times(&natives)?);
        let figure = Figure::new(title).with_times(&ours).goal("p50", Goal::AtMost(goal_ms));
        let native = Figure::new("python3").with_times(&natives);
        figures.push(figure.compared_with(&native).note(format!("{times} times")));
    }
    figures.extend(scripts.compare_all()?);
    if !env.summary {
        let native = interpreter_with(env, steps, PARQUET_PACKAGES)?;
        figures.push(Scripts { native, ..scripts }.compare_parquet()?);
    }
    Ok(figures)
}

impl Scripts<'_> {
    /// A row for each script, and one for all together.
    fn compare_all(&self) -> anyhow::Result<Vec<Figure>> {
        let mut figures = Vec::new();
        let (mut ours, mut natives) = (Vec::new(), Vec::new());
        for script in entries(&self.env.scripts)?.iter().filter(|it| !it.ends_with(READ_TABLE)) {
            let (title, [own, native]) = self.measure(script, &[])?;
            ours.push(own.median());
            natives.push(native.median());
            let native = Figure::new("python3").with("", native.median(), Unit::Ms);
            let figure = Figure::new(title).with("", own.median(), Unit::Ms).compared_with(&native);
            figures.push(figure.relative_goal("", &native, Goal::AtMost(3.0)).printed());
        }
        let version = self.python(&["--version".as_ref()])?.stdout;
        let native = Figure::new(version.trim()).with("", geometric_mean(&natives), Unit::Ms);
        let title = format!("{} scripts in Python, geometric mean", ours.len());
        let goal = Goal::AtMost(1.7);
        let mean = Figure::new(&title).with("", geometric_mean(&ours), Unit::Ms);
        let mean = mean.compared_with(&native).relative_goal("", &native, goal);
        figures.push(mean.headline(title, "", &native, Some(goal)));
        Ok(figures)
    }

    fn compare_parquet(&self) -> anyhow::Result<Figure> {
        self.python(&["-c", WRITE_TABLE, TABLE].map(OsStr::new))?;
        let script = self.env.scripts.join(READ_TABLE);
        let (title, [ours, native]) = self.measure(&script, &["--input", TABLE])?;
        let native = Figure::new("pyarrow, one thread").with("", native.median(), Unit::Ms);
        let figure = Figure::new(title).with("", ours.median(), Unit::Ms).compared_with(&native);
        Ok(figure.relative_goal("", &native, Goal::AtMost(4.0)))
    }

    /// A script's title, and its times in Polity and natively, each without the time of its imports.
    fn measure(&self, script: &Path, options: &[&str]) -> anyhow::Result<(String, [Sample; 2])> {
        let source = fs::read_to_string(script).with_context(|| script.display().to_string())?;
        let title = source.lines().next().unwrap_or_default().trim_matches('"');
        let is_import = |line: &&str| line.starts_with("import ") || line.contains(" import");
        let imports: Vec<_> = source.lines().filter(is_import).collect();
        let idle = self.write("idle.py", &imports.join("\n"))?;
        // Afterwards both sides have their files in memory.
        self.run(&idle, options)?;
        self.run_natively(&idle)?;
        let (mut ours, mut natives) = (Vec::new(), Vec::new());
        let times = if self.env.summary { 1 } else { self.env.full_or_quick(5, 1) };
        for _ in 0..times {
            ours.push(self.run(script, options)?.saturating_sub(self.run(&idle, options)?));
            natives.push(self.run_natively(script)?.saturating_sub(self.run_natively(&idle)?));
        }
        Ok((title.into(), [Sample::of_times(&ours)?, Sample::of_times(&natives)?]))
    }

    fn write(&self, name: &str, source: &str) -> anyhow::Result<PathBuf> {
        let script = self.env.new_dir("script")?.join(name);
        fs::write(&script, source).with_context(|| script.display().to_string())?;
        Ok(script)
    }

    /// Runs a script with a new argument, so that the node cannot reuse an earlier result.
    fn run(&self, script: &Path, options: &[&str]) -> anyhow::Result<Duration> {
        let mut command = self.node.polity(&["run", "--verify", "single"]);
        command.arg(script).args(options).current_dir(&self.directory);
        command.args(["--arg", &self.env.unused_numbers(1).start.to_string()]);
        command.arg("-o").arg(self.env.unused_path("out"));
        Ok(process::run(&self.env.scratch, &mut command, LIMIT)?.took)
    }

    fn run_natively(&self, script: &Path) -> anyhow::Result<Duration> {
        Ok(self.python(&[script.as_os_str()])?.took)
    }

    fn python(&self, args: &[&OsStr]) -> anyhow::Result<CommandOutput> {
        let mut command = Command::new(&self.native);
        command.envs([("OPENBLAS_NUM_THREADS", "1"), ("OMP_NUM_THREADS", "1")]);
        process::run(&self.env.scratch, command.args(args).current_dir(&self.directory), LIMIT)
    }
}
