//! The bench `lending`: Linux tasks under gVisor at four lenders, beside the same tasks at home.

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    local_network::LocalNetwork,
    process,
    sample::Sample,
};
use anyhow::Context as _;
use std::{fs, path::PathBuf, process::Command, time::Duration};
use xtask_lib::steps::Steps;

const LIMIT: Duration = Duration::from_secs(1_200);
const LENDERS: usize = 4;
const SLOTS: u64 = 2;
const TASKS: u64 = 20;
const STARTS: usize = 9;

/// An interpreted loop that allocates, as most statistics in R do.
const COMPUTE: (&str, &str) = (
    "compute.R",
    "observed <- rnorm(50, mean = 3)
     log_density <- function(centre) -sum((observed - centre)^2) / 2
     current <- 0
     for (step in seq_len(as.numeric(Sys.getenv('steps')))) {
       proposed <- current + rnorm(1, sd = 0.3)
       if (log(runif(1)) < log_density(proposed) - log_density(current)) current <- proposed
     }
     print(current)",
);
const WAIT: (&str, &str) = ("wait.sh", "sleep $seconds");

/// Each script has a project of its own, so that only one lender must install R.
fn project(env: &BenchEnv, (name, text): (&str, &str)) -> anyhow::Result<PathBuf> {
    let dir = env.cache.join("lending").join(name).with_extension("");
    fs::create_dir_all(&dir)?;
    fs::write(dir.join(name), text)?;
    // This file also marks the top of the project.
    let package = if name.ends_with(".R") { "r-base" } else { "coreutils" };
    fs::write(dir.join("environment.yml"), format!("dependencies: [{package}]\n"))?;
    let mut install = Command::new(&env.polity);
    process::run(&env.scratch, install.args(["install", "environment"]).current_dir(&dir), LIMIT)?;
    Ok(dir)
}

pub(super) fn prepare(env: &BenchEnv, _steps: &Steps) -> anyhow::Result<()> {
    [COMPUTE, WAIT].into_iter().try_for_each(|script| project(env, script).map(drop))
}

pub(super) fn run(env: &BenchEnv, _steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let network = LocalNetwork::start(env, 1 + LENDERS, 4)?;
    let mut owners = Vec::new();
    for node in &network.nodes {
        let described = node.query(env, &["node", "describe"])?;
        owners.push(described["owner"].as_str().context("a node has no owner")?.to_string());
    }
    for lender in &network.nodes[1..] {
        lender.query(env, &["lend", &owners[0], "--yes", &format!("--cores={SLOTS}")])?;
    }
    let lenders: Vec<_> = owners[1..].iter().map(|owner| format!("--owner={owner}")).collect();
    let [compute, wait] = [project(env, COMPUTE)?, project(env, WAIT)?];
    let time = |dir: &PathBuf, words: &str, owners: &[String]| {
        let mut run = network.home().polity(&["run", "--fresh"]);
        run.args(words.split(' ')).args(owners).arg("-o").arg(env.unused_path("out"));
        anyhow::Ok(process::run(&env.scratch, run.current_dir(dir), LIMIT)?.took)
    };
    let at_home = |took| Figure::of_time("at home, in the plain box", took);

    // The first runs install the packages.
    let idle = "wait.sh --env=seconds=0";
    for owners in lenders.chunks(1).chain([&[][..]]) {
        time(&wait, idle, owners)?;
    }
    for owners in [&lenders[..1], &[]] {
        time(&compute, "compute.R --env=steps=1", owners)?;
    }

    let long = format!("compute.R --env=steps={}", env.full_or_quick(14_000_000, 100_000));
    let computation = Figure::of_time("a long loop in R", time(&compute, &long, &lenders[..1])?)
        .compared_with(&at_home(time(&compute, &long, &[])?))
        .ratio_goal("", Goal::AtMost(1.25))
        .printed();

    let median_ms = |owners| {
        let times = (0..STARTS).map(|_| time(&wait, idle, owners));
        anyhow::Ok(Sample::of_times(&times.collect::<anyhow::Result<Vec<_>>>()?)?.median())
    };
    let [lent_ms, own_ms] = [median_ms(&lenders[..1])?, median_ms(&[])?];
    let start = Figure::new("an empty shell task, from the command to the receipt")
        .with("", lent_ms, Unit::Ms)
        .with("longer by", lent_ms - own_ms, Unit::Ms)
        .goal("longer by", Goal::AtMost(2_000.0))
        .compared_with(&at_home(Duration::from_secs_f64(own_ms / 1e3)))
        .printed();

    let seconds = env.full_or_quick(60, 1);
    let sweep = format!("wait.sh --env=seconds={seconds} --array={TASKS} --verify=2of3");
    let took = time(&wait, &sweep, &lenders)?;
    let ideal = Duration::from_secs(TASKS * 2 * seconds / (LENDERS as u64 * SLOTS));
    let rate = Figure::of_time(format!("{TASKS} tasks that wait {seconds} s, 2of3"), took)
        .with("share of the ideal rate", ideal.as_secs_f64() / took.as_secs_f64(), Unit::Ratio)
        .goal("share of the ideal rate", Goal::AtLeast(0.8))
        .compared_with(&Figure::of_time("if no slot were ever idle", ideal))
        .printed();
    Ok(vec![computation, start, rate])
}
