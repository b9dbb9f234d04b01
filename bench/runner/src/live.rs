//! The command `live`: runs nodes of many owners for a long time under mixed load and faults.
//! Records what they use of the machine, which warnings they log, and whether any result is lost or
//! wrong.

mod chart;
mod faults;
mod load;
mod usage;

use crate::bench::{
    bench_env::{self, BenchEnv},
    local_network::{LocalNetwork, Node},
    process::until,
    trivial,
};
use anyhow::{Context as _, bail, ensure};
use fastrand::Rng;
use faults::FaultStatistics;
use load::{Client, LoadStatistics, Workload};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError, atomic::Ordering},
    thread,
    time::{Duration, Instant, SystemTime},
};
use usage::Snapshot;
use xtask_lib::{project::Project, steps::Steps};

/// Time between two snapshots.
const SNAPSHOT_INTERVAL: Duration = Duration::from_secs(10);
/// How long each node may take at the end to complete its jobs.
const MAX_COMPLETION: Duration = Duration::from_secs(300);
/// Number of validators: four tolerate that one of them is down.
const VALIDATORS: usize = 4;
/// The workloads of the clients, which all run at the same time.
const WORKLOADS: [Workload; 4] =
    [Workload::Sweep, Workload::Sweep, Workload::Single, Workload::Files];
/// Settings of the nodes. The quota is so small that the nodes must often delete unused blocks.
const SETTINGS: &str = "\
[storage]
quota_bytes = 536870912
pack_bytes = 67108864

[maintenance]
repair_pause_ms = 30000
grace_ms = 120000
";

#[derive(Debug, PartialEq, Eq)]
struct Options {
    minutes: u64,
    nodes: usize,
    /// The seed of all random choices; the current time if none is given.
    seed: Option<u64>,
    build: bool,
    dir: PathBuf,
}

impl Options {
    fn parse(args: &[String]) -> anyhow::Result<Self> {
        let dir = std::env::temp_dir();
        let mut options = Self { minutes: 60, nodes: 10, seed: None, build: true, dir };
        let mut args = args.iter();
        while let Some(name) = args.next() {
            if name == "--no-build" {
                options.build = false;
                continue;
            }
            let value = args.next().with_context(|| format!("{name} needs a value"))?;
            let number =
                || value.parse().with_context(|| format!("{name} {value} is not a number"));
            match name.as_str() {
                "--minutes" => options.minutes = number()?,
                "--nodes" => options.nodes = number()? as usize,
                "--seed" => options.seed = Some(number()?),
                "--dir" => options.dir = value.into(),
                other => bail!(
                    "live takes --minutes N, --nodes N, --seed S, --no-build and --dir DIR, not {other}"
                ),
            }
        }
        ensure!(options.minutes > 0, "--minutes must be 1 or more");
        ensure!(options.nodes >= VALIDATORS, "--nodes must be {VALIDATORS} or more");
        Ok(options)
    }
}

/// Runs nodes, load and faults, and writes the report to `live/SEED` in the target directory.
pub(crate) fn run(project: &Project, steps: &mut Steps, args: &[String]) -> anyhow::Result<()> {
    let options = Options::parse(args)?;
    if options.build {
        bench_env::build_binaries(steps, std::iter::empty())?;
    }
    let seed = match options.seed {
        Some(seed) => seed,
        None => SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?.as_secs(),
    };
    let env = BenchEnv::new(project, &options.dir, false)?;
    let report_dir = project.target.join(format!("live/{seed}"));
    fs::create_dir_all(&report_dir).with_context(|| report_dir.display().to_string())?;
    eprintln!("seed {seed}; the report will be in {}", report_dir.display());
    let (homes, genesis) = LocalNetwork::found(&env, options.nodes, VALIDATORS)?;
    for home in &homes {
        let file = home.join("config.toml");
        fs::write(&file, SETTINGS).with_context(|| file.display().to_string())?;
    }
    let network = LocalNetwork::start_founded(&env, &homes, genesis)?;
    let end = Instant::now() + Duration::from_secs(options.minutes * 60);
    let (report, result) = run_network(&env, network, (seed, end))?;
    // The report is written even after a failure, when it is needed most.
    report.write_to(&report_dir)?;
    result?;
    report.print_and_check()
}

/// Everything that was recorded during the run.
struct Report {
    snapshots: Vec<Snapshot>,
    load: LoadStatistics,
    faults: FaultStatistics,
    logs: Vec<PathBuf>,
}

/// Runs load and faults until `end`, or until a node fails. Returns the report, and whether the
/// nodes worked until the end.
fn run_network(
    env: &BenchEnv,
    network: LocalNetwork,
    (seed, end): (u64, Instant),
) -> anyhow::Result<(Report, anyhow::Result<()>)> {
    let program = trivial::write_empty_program(&env.new_dir("program")?)?;
    let homes: Vec<PathBuf> = network.nodes.iter().map(|node| node.data.clone()).collect();
    let logs = network.nodes.iter().map(|node| node.log_path().to_path_buf()).collect();
    let nodes = Mutex::new(network.nodes);
    let load = LoadStatistics::default();
    let mut seeds = Rng::with_seed(seed);
    let mut clients = Vec::new();
    for workload in WORKLOADS {
        let dir = env.new_dir("client")?;
        let random = Rng::with_seed(seeds.u64(..));
        let (polity, homes, program) = (env.polity.as_path(), &homes, &program);
        clients.push((workload, Client { polity, homes, program, dir, random, statistics: &load }));
    }
    let random = Rng::with_seed(seeds.u64(..));
    let mut faults = FaultStatistics::default();
    let (snapshots, result) = thread::scope(|scope| {
        let recorder = scope.spawn(|| record_usage(&nodes, &load));
        for (workload, client) in clients {
            scope.spawn(move || client.run(workload));
        }
        let result = faults::inject(&nodes, env, random, end, &mut faults);
        load.ended.store(true, Ordering::Relaxed);
        let snapshots = recorder.join();
        let snapshots = snapshots.map_err(|_| anyhow::anyhow!("the recording thread panicked"));
        (snapshots, result)
    });
    let mut nodes = nodes.into_inner().unwrap_or_else(PoisonError::into_inner);
    let result = result.and_then(|()| stop_nodes(env, &mut nodes));
    Ok((Report { snapshots: snapshots??, load, faults, logs }, result))
}

/// Takes snapshots of all nodes until the load ends.
fn record_usage(nodes: &Mutex<Vec<Node>>, load: &LoadStatistics) -> anyhow::Result<Vec<Snapshot>> {
    let (begin, mut snapshots) = (Instant::now(), Vec::new());
    while !load.ended.load(Ordering::Relaxed) {
        let at = begin.elapsed();
        let processes: Vec<(u32, PathBuf)> = {
            let nodes = nodes.lock().unwrap_or_else(PoisonError::into_inner);
            nodes.iter().map(|node| (node.pid(), node.data.clone())).collect()
        };
        let nodes = processes.iter().map(|(pid, data)| usage::usage_of(*pid, data));
        let nodes = nodes.collect::<anyhow::Result<_>>()?;
        snapshots.push(Snapshot { at, nodes, tasks: load.tasks.load(Ordering::Relaxed) });
        thread::sleep(SNAPSHOT_INTERVAL.saturating_sub(begin.elapsed().saturating_sub(at)));
    }
    Ok(snapshots)
}

/// After the last fault: waits until every node answers and has completed its jobs, and stops all
/// nodes.
fn stop_nodes(env: &BenchEnv, nodes: &mut [Node]) -> anyhow::Result<()> {
    for node in &*nodes {
        until("a node to complete its jobs", MAX_COMPLETION, || {
            let status = node.query(env, &["node", "describe"])?;
            Ok((status["totals"]["jobs"] == 0).then_some(()))
        })?;
    }
    nodes.iter_mut().try_for_each(Node::shut_down)
}

impl Report {
    /// Writes the chart, its data, the failures and the logs of the nodes.
    fn write_to(&self, dir: &Path) -> anyhow::Result<()> {
        let write = |name: &str, text: String| {
            let path = dir.join(name);
            fs::write(&path, text).with_context(|| path.display().to_string())
        };
        write("soak.svg", chart::draw(&self.snapshots))?;
        write("usage.csv", usage::csv(&self.snapshots))?;
        write("failures.txt", self.load.failures().join("\n\n"))?;
        for log in &self.logs {
            let name = log.file_name().context("a log file has no name")?;
            fs::copy(log, dir.join(name)).with_context(|| log.display().to_string())?;
        }
        Ok(())
    }

    /// Prints a summary, and fails if a client received wrong content.
    fn print_and_check(&self) -> anyhow::Result<()> {
        for ((workload, succeeded), count) in self.load.counts() {
            println!("{workload:?}: {count} {}", if succeeded { "succeeded" } else { "failed" });
        }
        for (fault, count) in &self.faults.counts {
            println!("{fault:?}: {count} times");
        }
        println!(
            "the slowest node answered again after {:.1} s",
            self.faults.longest_recovery.as_secs_f64()
        );
        for (line, count) in count_warnings(&self.logs)?.into_iter().take(40) {
            println!("{count:>7} × {line}");
        }
        let failures = self.load.failures();
        let wrong =
            failures.iter().find(|failure| failure.contains("came back with other content"));
        if let Some(wrong) = wrong {
            bail!("{wrong}");
        }
        Ok(())
    }
}

/// The warnings and errors in the logs, without their fields, and how often each occurs. The most
/// frequent come first.
fn count_warnings(logs: &[PathBuf]) -> anyhow::Result<Vec<(String, u64)>> {
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    for log in logs {
        let text = fs::read_to_string(log).with_context(|| log.display().to_string())?;
        for line in text.lines() {
            let level = [" WARN ", " ERROR "].into_iter().find(|level| line.contains(level));
            let Some((_, message)) = level.and_then(|level| line.split_once(level)) else {
                continue;
            };
            let words = message.split_whitespace().take_while(|word| !word.contains('='));
            let message = words.collect::<Vec<_>>().join(" ");
            *counts
                .entry(format!("{}{message}", level.unwrap_or_default().trim_start()))
                .or_default() += 1;
        }
    }
    let mut counts: Vec<_> = counts.into_iter().collect();
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    Ok(counts)
}

#[cfg(test)]
mod tests {
    use super::{Options, count_warnings};

    fn parse(line: &str) -> anyhow::Result<Options> {
        Options::parse(&line.split_whitespace().map(str::to_string).collect::<Vec<_>>())
    }

    #[test]
    fn options_have_defaults_and_wrong_values_are_refused() {
        let default = parse("").expect("all options have defaults");
        let values = (default.minutes, default.nodes, default.seed, default.build);
        assert_eq!(values, (60, 10, None, true));
        let line = "--minutes 2 --nodes 4 --seed 7 --no-build";
        let short = parse(line).expect("the options are valid");
        assert_eq!((short.minutes, short.nodes, short.seed, short.build), (2, 4, Some(7), false));
        assert!(parse("--minutes 0").is_err() && parse("--nodes 3").is_err());
        assert!(
            parse("--seed").is_err() && parse("--seed x").is_err() && parse("--hours 1").is_err()
        );
    }

    #[test]
    fn warnings_are_counted_without_their_fields() {
        let log = tempfile::NamedTempFile::new().expect("a temporary file");
        let lines =
            "t  INFO begins job=1\nt  WARN is away node=1\nt  WARN is away node=2\nt ERROR broke\n";
        std::fs::write(log.path(), lines).expect("the file is writable");
        let counts = count_warnings(&[log.path().to_path_buf()]).expect("the log is readable");
        assert_eq!(counts, [("WARN is away".to_string(), 2), ("ERROR broke".to_string(), 1)]);
    }
}
