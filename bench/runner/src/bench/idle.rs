//! The bench `idle`: memory, processor time and disk writes of nodes without work.

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    local_network::{LocalNetwork, Node},
    sweep,
};
use anyhow::{Context as _, ensure};
use std::{
    fs, io,
    path::Path,
    thread,
    time::{Duration, Instant},
};
use xtask_lib::steps::Steps;

/// How long nodes are idle before the measurement starts.
const SETTLE: Duration = Duration::from_secs(10);
/// Clock ticks of processor time in a second, the same for every process on Linux.
const TICKS_PER_S: f64 = 100.0;
const DAY_S: f64 = 86_400.0;

/// The resources that a node has used up to one moment.
struct NodeUsage {
    at: Instant,
    resident_bytes: f64,
    cpu_s: f64,
    chain_bytes: u64,
    engine_bytes: u64,
}

/// Measures new nodes, and again after a sweep.
pub(crate) fn run(env: &BenchEnv, _steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let window = Duration::from_secs(env.full_or_quick(180, 60));
    let network = LocalNetwork::start(env, 5, 4)?;
    let mut figures = measure(&network, window, "idle node")?;
    let tasks = env.full_or_quick(2_000, 200);
    sweep::run_load(env, &network, tasks)?;
    let title = format!("idle node, after a sweep of {tasks}");
    figures.extend(measure(&network, Duration::from_secs(60), &title)?.into_iter().take(2));
    Ok(figures)
}

/// Measures idle nodes for the time `window`. Each figure is that of the node with the highest
/// value.
fn measure(network: &LocalNetwork, window: Duration, title: &str) -> anyhow::Result<Vec<Figure>> {
    thread::sleep(SETTLE);
    let before = usage_of_all(network)?;
    thread::sleep(window);
    let after = usage_of_all(network)?;
    let highest = |value: &dyn Fn(&NodeUsage, &NodeUsage) -> f64| {
        before.iter().zip(&after).map(|(a, b)| value(a, b)).fold(0.0, f64::max)
    };
    let seconds = |a: &NodeUsage, b: &NodeUsage| b.at.duration_since(a.at).as_secs_f64();
    let resident = highest(&|_, b| b.resident_bytes);
    let cpu = highest(&|a, b| (b.cpu_s - a.cpu_s) / seconds(a, b) * 100.0);
    let per_day = |bytes: u64, seconds: f64| bytes as f64 / seconds * DAY_S;
    let chain =
        highest(&|a, b| per_day(b.chain_bytes.saturating_sub(a.chain_bytes), seconds(a, b)));
    let engine =
        highest(&|a, b| per_day(b.engine_bytes.saturating_sub(a.engine_bytes), seconds(a, b)));
    let name = |part: &str| format!("{title}, {part}");
    let note = format!("extrapolated from {} s", window.as_secs());
    Ok(vec![
        Figure::new(name("resident"))
            .with("", resident, Unit::Memory)
            .goal("", Goal::AtMost(f64::from(60 << 20)))
            .note("the largest of five"),
        Figure::new(name("of a core"))
            .with("", cpu, Unit::Percent)
            .goal("", Goal::AtMost(1.0))
            .note("the busiest of five"),
        Figure::new(name("chain growth a day"))
            .with("", chain, Unit::Bytes)
            .goal("", Goal::AtMost(5e6))
            .note(note.clone()),
        Figure::new(name("growth a day of the engine's files, before they are pruned"))
            .with("", engine, Unit::Bytes)
            .note(note),
    ])
}

fn usage_of_all(network: &LocalNetwork) -> anyhow::Result<Vec<NodeUsage>> {
    network.nodes.iter().map(usage_of).collect()
}

fn usage_of(node: &Node) -> anyhow::Result<NodeUsage> {
    Ok(NodeUsage {
        at: Instant::now(),
        resident_bytes: memory_bytes(&node.proc_file("status")?, "VmRSS")?,
        cpu_s: node.cpu_seconds()?,
        chain_bytes: size_of(&node.data.join("chain"))?,
        engine_bytes: size_of(&node.data.join("consensus"))?,
    })
}

/// A size in proc_pid_status(5).
pub(super) fn memory_bytes(status: &str, field: &str) -> anyhow::Result<f64> {
    let line = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    let kib = line.with_context(|| format!("no {field}"))?.trim().trim_end_matches("kB").trim();
    Ok(kib.parse::<f64>().with_context(|| field.to_string())? * 1024.0)
}

/// Processor time of all threads of a process so far: proc_pid_stat(5), fields 14 and 15.
pub(crate) fn cpu_seconds(stat: &str) -> anyhow::Result<f64> {
    user_and_system_seconds(stat, 11)
}

/// Processor time of the processes that this program has waited for.
pub(super) fn children_cpu_seconds() -> anyhow::Result<f64> {
    user_and_system_seconds(&fs::read_to_string("/proc/self/stat")?, 13)
}

/// `at` counts the fields after the name of the program.
fn user_and_system_seconds(stat: &str, at: usize) -> anyhow::Result<f64> {
    // The name of the program, in brackets, may contain spaces and brackets.
    let (_, rest) = stat.rsplit_once(')').context("stat")?;
    let fields: Vec<_> = rest.split_whitespace().collect();
    ensure!(fields.len() > at + 1, "stat has {} fields", fields.len());
    let ticks = fields[at].parse::<f64>()? + fields[at + 1].parse::<f64>()?;
    Ok(ticks / TICKS_PER_S)
}

/// Size of all files below a directory; 0 if there is no such directory.
pub(super) fn size_of(dir: &Path) -> anyhow::Result<u64> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
        entries => entries.with_context(|| dir.display().to_string())?,
    };
    let mut size_bytes = 0;
    for entry in entries {
        let entry = entry?;
        size_bytes += match entry.metadata() {
            Ok(found) if found.is_dir() => size_of(&entry.path())?,
            Ok(found) => found.len(),
            // The running node may have removed the file meanwhile.
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            Err(error) => return Err(error).with_context(|| entry.path().display().to_string()),
        };
    }
    Ok(size_bytes)
}

#[cfg(test)]
mod tests {
    use super::{cpu_seconds, memory_bytes, size_of};
    use std::fs;

    #[test]
    fn memory_and_processor_time_are_parsed_from_proc() {
        let status = "Name:\tx\nVmRSS:\t    2048 kB\n";
        assert_eq!(memory_bytes(status, "VmRSS").expect("the text has VmRSS"), 2_097_152.0);
        assert!(memory_bytes("Name:\tx\n", "VmRSS").is_err());
        let stat = "7 (a) b) S 1 1 1 0 -1 4194304 100 0 0 0 150 50 9 9 20 0 12 0 100";
        assert_eq!(cpu_seconds(stat).expect("the text has all fields"), 2.0);
    }

    #[test]
    fn the_peak_memory_is_parsed_from_proc() {
        let status = "VmPeak:\t  900 kB\nVmHWM:\t    2048 kB\nVmRSS:\t 1 kB\n";
        assert_eq!(memory_bytes(status, "VmHWM").expect("the text has VmHWM"), 2_097_152.0);
        assert!(memory_bytes("VmRSS: 1 kB", "VmHWM").is_err());
    }

    #[test]
    fn the_size_of_a_directory_is_that_of_its_files() {
        let dir = tempfile::tempdir().expect("a directory");
        assert_eq!(size_of(&dir.path().join("absent")).expect("no directory has size 0"), 0);
        fs::create_dir(dir.path().join("in")).expect("a directory");
        fs::write(dir.path().join("in/a"), [0; 10]).expect("a file");
        fs::write(dir.path().join("b"), [0; 5]).expect("a file");
        assert_eq!(size_of(dir.path()).expect("files"), 15);
    }
}
