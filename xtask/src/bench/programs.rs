//! The bench `programs`: Python scripts through a warm node, and how much longer their work takes than
//! in the Python of this machine.

use super::{
    baselines::interpreter_with,
    bench_env::BenchEnv,
    figure::{Figure, Goal},
    local_network::{LocalNetwork, Node},
    process,
    sample::Sample,
};
use crate::steps::Steps;
use anyhow::{Context as _, ensure};
use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

const LIMIT: Duration = Duration::from_secs(600);
/// The packages of the Python beside it. Its version decides which releases of them there are.
const PACKAGES: &str = "pandas";

/// Title, source and goal in milliseconds of the scripts that do nothing.
const SHORT: [(&str, &str, f64); 2] = [
    ("`polity run hello.py`, warm", "print('hello')\n", 300.0),
    ("the same with numpy and pandas imported", "import numpy, pandas\nprint('hello')\n", 1_000.0),
];

/// Title, imports and source of the scripts that work for some seconds.
const LONG: [(&str, &str, &str); 3] = [
    (
        "a numeric loop",
        "",
        "total = 0\nfor number in range(2_000_000):\n    total += number * number % 7\nprint(total)\n",
    ),
    (
        "a numpy matrix product",
        "import numpy\n",
        "matrix = numpy.random.default_rng(1).random((500, 500))\n\
         for _ in range(10):\n    matrix = matrix @ matrix / 250\nprint(matrix.sum() > 0)\n",
    ),
    (
        "a pandas group-by",
        "import numpy, pandas\n",
        "random = numpy.random.default_rng(1)\n\
         table = pandas.DataFrame({'key': random.integers(0, 1_000, 500_000), \
         'value': random.random(500_000)})\n\
         for _ in range(10):\n    found = table.groupby('key').value.agg(['mean', 'std'])\n\
         print(len(found))\n",
    ),
];

struct Scripts<'a> {
    env: &'a BenchEnv,
    node: &'a Node,
    native: PathBuf,
}

/// Measures the short scripts, then the work of the long ones.
pub(crate) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    ensure!(env.has_python, "there is no interpreter; run: cargo xtask python");
    let native = interpreter_with(env, steps, PACKAGES)?;
    let network = LocalNetwork::start(env, 1, 1)?;
    let scripts = Scripts { env, node: network.home(), native };
    let times = env.full_or_quick(20, 5);
    let mut figures = Vec::new();
    for (title, source, goal_ms) in SHORT.into_iter().filter(|_| !env.summary) {
        let script = scripts.write("hello.py", source)?;
        scripts.run(&script)?;
        let (mut ours, mut natives) = (Vec::new(), Vec::new());
        for _ in 0..times {
            ours.push(scripts.run(&script)?);
            natives.push(scripts.run_natively(&script)?);
        }
        let (ours, natives) = (Sample::of_times(&ours)?, Sample::of_times(&natives)?);
        let figure = Figure::new(title).with_times(&ours).goal("p50", Goal::AtMost(goal_ms));
        let native = Figure::new("python3").with_times(&natives);
        figures.push(figure.compared_with(&native).note(format!("{times} times")));
    }
    for (title, imports, work) in LONG.into_iter().take(if env.summary { 1 } else { LONG.len() }) {
        let idle = scripts.write("idle.py", imports)?;
        let script = scripts.write("work.py", &format!("{imports}{work}"))?;
        // Afterwards the node has the interpreter's files in memory.
        scripts.run(&idle)?;
        let times = env.full_or_quick(5, 2);
        let (mut ours, mut natives) = (Vec::new(), Vec::new());
        for _ in 0..times {
            ours.push(scripts.run(&script)?.saturating_sub(scripts.run(&idle)?));
            natives
                .push(scripts.run_natively(&script)?.saturating_sub(scripts.run_natively(&idle)?));
        }
        let native = Figure::new("python3 on one core").with_times(&Sample::of_times(&natives)?);
        let figure = Figure::new(title).with_times(&Sample::of_times(&ours)?);
        let figure = figure.compared_with(&native).note(format!("{times} times"));
        figures.push(figure.headline(format!("{title} in Python"), "p50", &native, None));
    }
    Ok(figures)
}

impl Scripts<'_> {
    fn write(&self, name: &str, source: &str) -> anyhow::Result<PathBuf> {
        let script = self.env.new_dir("script")?.join(name);
        fs::write(&script, source).with_context(|| script.display().to_string())?;
        Ok(script)
    }

    /// Runs a script with a new argument, so that the node cannot reuse an earlier result.
    fn run(&self, script: &Path) -> anyhow::Result<Duration> {
        let mut command = self.node.polity(&["run"]);
        command.arg(script);
        command.args(["--arg", &self.env.unused_numbers(1).start.to_string()]);
        command.arg("-o").arg(self.env.unused_path("out"));
        Ok(process::run(&self.env.scratch, &mut command, LIMIT)?.took)
    }

    fn run_natively(&self, script: &Path) -> anyhow::Result<Duration> {
        let mut command = std::process::Command::new(&self.native);
        command.env("OPENBLAS_NUM_THREADS", "1").arg(script);
        Ok(process::run(&self.env.scratch, &mut command, LIMIT)?.took)
    }
}
