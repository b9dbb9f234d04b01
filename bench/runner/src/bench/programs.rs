//! The bench `programs`: the scripts of `bench/programs` through a warm node, and how much longer their
//! work takes than in the Python of this machine.

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    local_network::{LocalNetwork, Node},
    process::{self, CommandOutput},
    python::interpreter_with,
    sample::geometric_mean,
};
use anyhow::Context as _;
use std::{
    ffi::OsStr,
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};
use xtask_lib::{included::entries, project::Project, steps::Steps};

const LIMIT: Duration = Duration::from_secs(600);
/// The packages of the Python beside it. Its version decides which releases of them there are.
const PACKAGES: &str = "pandas scipy scikit-learn matplotlib";

struct Scripts<'a> {
    env: &'a BenchEnv,
    node: &'a Node,
    native: PathBuf,
    /// The working directory of both sides.
    directory: PathBuf,
}

pub(super) fn prepare(env: &BenchEnv, steps: &Steps) -> anyhow::Result<()> {
    interpreter_with(env, steps, PACKAGES).map(drop)
}

pub(super) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    env.require_python()?;
    let native = interpreter_with(env, steps, PACKAGES)?;
    let network = LocalNetwork::start(env, 1, 1)?;
    Scripts { env, node: network.home(), native, directory: env.new_dir("work")? }.compare_all()
}

impl Scripts<'_> {
    /// A row for each script, and one for all together.
    fn compare_all(&self) -> anyhow::Result<Vec<Figure>> {
        let mut figures = Vec::new();
        let (mut ours, mut natives) = (Vec::new(), Vec::new());
        for script in entries(&Project::find()?.root.join("bench/programs"))? {
            let (title, [own, native]) = self.measure(&script)?;
            ours.push(own.as_secs_f64() * 1e3);
            natives.push(native.as_secs_f64() * 1e3);
            let native = Figure::of_time("`python3`", native);
            let figure = Figure::of_time(title, own).compared_with(&native);
            figures.push(figure.ratio_goal("", Goal::AtMost(3.0)).printed());
        }
        let version = self.python(&["--version".as_ref()])?.stdout;
        let native = Figure::new(version.trim()).with("", geometric_mean(&natives), Unit::Ms);
        let title = format!("all {} scripts, geometric mean", ours.len());
        let mean = Figure::new(title).with("", geometric_mean(&ours), Unit::Ms);
        figures.push(mean.compared_with(&native).ratio_goal("", Goal::AtMost(1.7)));
        Ok(figures)
    }

    /// A script's title, and its times in Polity and natively, each without the time of its imports.
    fn measure(&self, script: &Path) -> anyhow::Result<(String, [Duration; 2])> {
        let source = fs::read_to_string(script).with_context(|| script.display().to_string())?;
        let title = source.lines().next().unwrap_or_default().trim_matches('"');
        let is_import = |line: &&str| line.starts_with("import ") || line.contains(" import");
        let imports: Vec<_> = source.lines().filter(is_import).collect();
        let idle = self.write("idle.py", &imports.join("\n"))?;
        // Afterwards both sides have their files in memory.
        self.run(&idle)?;
        self.run_natively(&idle)?;
        let ours = self.run(script)?.saturating_sub(self.run(&idle)?);
        let native = self.run_natively(script)?.saturating_sub(self.run_natively(&idle)?);
        Ok((title.into(), [ours, native]))
    }

    fn write(&self, name: &str, source: &str) -> anyhow::Result<PathBuf> {
        let script = self.env.new_dir("script")?.join(name);
        fs::write(&script, source).with_context(|| script.display().to_string())?;
        Ok(script)
    }

    /// Runs a script with a new argument, so that the node cannot reuse an earlier result.
    fn run(&self, script: &Path) -> anyhow::Result<Duration> {
        let mut command = self.node.polity(&["run", "--verify", "single"]);
        command.arg(script).current_dir(&self.directory);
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
