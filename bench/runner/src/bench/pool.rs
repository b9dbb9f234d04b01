//! The bench `pool`: calls of Python functions through an open `polity.Executor` on the node in the
//! background, beside Dask and the processes of Python's own pool. It also times a sweep there.

use super::{
    baselines,
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    idle::cpu_seconds,
    process,
    sample::Sample,
};
use anyhow::{Context as _, ensure};
use std::{
    fs,
    path::PathBuf,
    process::Command,
    time::{Duration, Instant},
};
use xtask_lib::{background_node::BackgroundNode, project::Project, steps::Steps};

const LIMIT: Duration = Duration::from_secs(900);
const CALLS: u64 = 1_000;
/// A `map` with defaults takes under a second, so its figure is the median of several.
const MAPS: u64 = 5;
/// The goal for the node's processor time for one replica of a task with one call.
const REPLICA_MS: f64 = 6.0;

/// A way to verify calls, with its goals as ratios to Dask.
struct Level {
    verify: &'static str,
    replicas: u64,
    call_time: Option<Goal>,
    map_rate: Goal,
}

const LEVELS: [Level; 2] = [
    Level {
        verify: "single",
        replicas: 1,
        call_time: Some(Goal::AtMost(0.9)),
        map_rate: Goal::AtLeast(5.0),
    },
    Level { verify: "2of3", replicas: 2, call_time: None, map_rate: Goal::AtLeast(2.0) },
];

/// Measures one call at a time, a `map` with defaults, and a `map` with a task for each call.
pub(crate) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    ensure!(env.has_python, "there is no interpreter; run: cargo xtask python");
    let times = env.full_or_quick(100, 20);
    let dask_call = baselines::dask_call(env, steps, times)?;
    let dask_map = baselines::dask_in_memory(env, steps, CALLS)?;
    let pool = Pool::start(env)?;
    let taken = pool.measure("processes", "many", CALLS, MAPS)?;
    let processes = per_second("`ProcessPoolExecutor`", &taken)?;
    let mut figures = Vec::new();
    for Level { verify, replicas, call_time, map_rate } in LEVELS {
        let title = format!("one Python call through an open pool, {verify}");
        let sample = Sample::of_times(&pool.measure(verify, "single", 1, times)?)?;
        let call = Figure::new(&title).with_times(&sample).note(format!("{times} times"));
        let call = call.compared_with(&dask_call);
        figures.push(match call_time {
            Some(goal) => call.headline(title, "p50", &dask_call, Some(goal)),
            None => call,
        });

        let title = format!("`map` of {CALLS} small Python calls, {verify}");
        let map = per_second(&title, &pool.measure(verify, "many", CALLS, MAPS)?)?;
        let map = map.note(format!("median of {MAPS}")).compared_with(&processes);
        figures.push(map.compared_with(&dask_map).headline(title, "", &dask_map, Some(map_rate)));
        if !env.summary {
            figures.push(pool.ungrouped(verify, replicas)?.compared_with(&dask_map));
        }
    }
    if !env.summary {
        figures.push(pool.sweep()?);
    }
    Ok(figures)
}

struct Pool<'a> {
    env: &'a BenchEnv,
    node: BackgroundNode,
    /// The caller's `XDG_DATA_HOME`.
    home: PathBuf,
    /// The directory of the Python package.
    package: PathBuf,
}

impl<'a> Pool<'a> {
    /// Starts a background node, which has three executors in one process.
    fn start(env: &'a BenchEnv) -> anyhow::Result<Self> {
        let (home, package) = (env.new_dir("home")?, Project::find()?.root.join("python"));
        let node = BackgroundNode::new(&env.polity, &home);
        process::run(&env.scratch, &mut node.polity(&["job", "list"]), LIMIT)?;
        Ok(Self { env, node, home, package })
    }

    /// The processor time includes the few tasks that open the pool and warm it up.
    fn ungrouped(&self, verify: &str, replicas: u64) -> anyhow::Result<Figure> {
        const NAME: &str = "processor time of a replica";
        let before = cpu_seconds(&self.node.stat()?)?;
        let taken = self.measure(verify, "ungrouped", CALLS, 1)?;
        let cpu_ms = (cpu_seconds(&self.node.stat()?)? - before) * 1e3 / (CALLS * replicas) as f64;
        let title = format!("`map` of {CALLS} small Python calls, {verify}, `chunksize=1`");
        let figure = per_second(&title, &taken)?.with(NAME, cpu_ms, Unit::Ms);
        Ok(figure.goal(NAME, Goal::AtMost(REPLICA_MS)))
    }

    /// The wall time of a CPU-bound sweep at each level of verification.
    fn sweep(&self) -> anyhow::Result<Figure> {
        let script = self.env.new_dir("sweep")?.join("squares.py");
        fs::write(&script, "print(sum(n * n for n in range(1_000_000)))")?;
        let mut figure = Figure::new("16 Python tasks on one machine, defaults over `single`");
        let mut times_ms = Vec::new();
        for verify in [Some("3of3"), Some("single"), None] {
            let mut run = self.node.polity(&["run", "--fresh", "--array", "16", "-o"]);
            run.arg(self.env.new_dir("out")?).arg(&script);
            run.args(verify.map(|level| format!("--verify={level}")));
            let start = Instant::now();
            process::run(&self.env.scratch, &mut run, LIMIT)?;
            let time_ms = start.elapsed().as_secs_f64() * 1e3;
            figure = figure.with(verify.unwrap_or("defaults"), time_ms, Unit::Ms);
            times_ms.push(time_ms);
        }
        Ok(figure
            .with("ratio", times_ms[2] / times_ms[1], Unit::Ratio)
            .goal("ratio", Goal::AtMost(1.1)))
    }

    fn measure(
        &self,
        executor: &str,
        mode: &str,
        count: u64,
        times: u64,
    ) -> anyhow::Result<Vec<Duration>> {
        let script = self.env.new_dir("pool")?.join("pool.py");
        fs::write(&script, include_str!("pool.py"))?;
        let mut command = Command::new("python3");
        command.env("XDG_DATA_HOME", &self.home).env_remove("POLITY_DATA");
        command.env("PYTHONPATH", &self.package).env("PYTHONDONTWRITEBYTECODE", "1");
        command.env("POLITY", &self.env.polity);
        command.arg(script).args([executor, mode]).args([count, times].map(|n| n.to_string()));
        let output = process::run(&self.env.scratch, &mut command, LIMIT)?.stdout;
        let seconds: Vec<f64> = serde_json::from_str(&output).with_context(|| output.clone())?;
        seconds.into_iter().map(|time| Ok(Duration::try_from_secs_f64(time)?)).collect()
    }
}

fn per_second(title: &str, taken: &[Duration]) -> anyhow::Result<Figure> {
    let seconds = Sample::of_times(taken)?.median() / 1e3;
    Ok(Figure::new(title).with("", CALLS as f64 / seconds, Unit::PerS))
}
