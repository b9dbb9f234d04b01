//! The bench `epochs`: a network after a year, and while its validators change.

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    idle::size_of,
    ledger,
    local_network::{LocalNetwork, Node},
    process, receipt, trivial,
};
use anyhow::Context as _;
use std::{
    fs,
    path::PathBuf,
    process::Command,
    time::{Duration, Instant},
};
use xtask_lib::steps::Steps;

/// How long it may take to generate the ledger of a year, or to read it.
const LIMIT: Duration = Duration::from_secs(1_800);
/// One block a minute.
const IDLE_BLOCKS: u64 = 525_600;
/// Blocks after which the engine's files no longer grow: those that it keeps, and one section more.
const ENGINE_BLOCKS: u64 = 16_384 + 4_096;
const TXS_PER_BLOCK: u64 = 20;
/// Changes of the validators in the busy year.
const CHANGES: u64 = 100;

pub(crate) fn run(env: &BenchEnv, _steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let mut figures = busy_year(env)?;
    figures.push(ledger::with_change(env, "one of four validators replaced", 4)?);
    figures.push(ledger::with_change(env, "one of seven validators replaced", 7)?);
    figures.push(idle_year(env)?);
    Ok(figures)
}

/// A validator that has read the ledger of a year.
struct OldNetwork {
    network: LocalNetwork,
    /// The size of all blocks of the year.
    size_bytes: f64,
    /// How long the validator took to check them.
    replay: Duration,
}

impl OldNetwork {
    /// `year` holds the numbers that `ledger_load year` takes.
    fn start(env: &BenchEnv, year: [u64; 4]) -> anyhow::Result<Self> {
        let dir = env.new_dir("year")?;
        let mut write = Command::new(env.example(ledger::EXAMPLE.1)?);
        write.arg("year").arg(&dir).args(year.map(|number| number.to_string()));
        let size_bytes = process::run(&env.scratch, &mut write, LIMIT)?.stdout.trim().parse()?;
        let (genesis, start) = (dir.join("genesis.polity"), Instant::now());
        let mut node = Node::start_founded(&env.polity, &dir.join("owner-1"), &genesis)?;
        process::until("the validator to read its ledger", LIMIT, || {
            node.check_running()?;
            Ok(node.data.join("api.json").exists().then_some(()))
        })?;
        let network = LocalNetwork { nodes: vec![node], genesis };
        Ok(Self { network, size_bytes, replay: start.elapsed() })
    }
}

/// Lets a new owner join after many transactions and changes of the validators, and verifies the
/// receipt of its first job.
fn busy_year(env: &BenchEnv) -> anyhow::Result<Vec<Figure>> {
    let txs = env.full_or_quick(1_000_000, 50_000);
    let old = OldNetwork::start(env, [txs / TXS_PER_BLOCK, TXS_PER_BLOCK, CHANGES, 60_000])?;
    let (start, before_bytes) = (Instant::now(), loopback_bytes()?);
    let out = run_job(env, &old.network.start_guest(env)?)?;
    let (took, received_bytes) = (start.elapsed(), loopback_bytes()? - before_bytes);
    let whole = Figure::new("all blocks, read from a local disk")
        .with("time", old.replay.as_secs_f64() * 1e3, Unit::Ms)
        .with("received", old.size_bytes, Unit::Bytes);
    let newcomer = Figure::new(format!("newcomer after {txs} transactions, to its first receipt"))
        .with("time", took.as_secs_f64() * 1e3, Unit::Ms)
        .with("received", received_bytes, Unit::Bytes)
        .goal("time", Goal::AtMost(10_000.0))
        .goal("received", Goal::AtMost(50e6))
        .compared_with(&whole);
    let young = LocalNetwork::start(env, 1, 1)?;
    let unchanged = receipt::verify(env, &run_job(env, young.home())?, &young.genesis, 20)?;
    let verified = Figure::new(format!("`polity verify` across {CHANGES} changes of validators"))
        .with_times(&receipt::verify(env, &out, &old.network.genesis, 20)?)
        .goal("p50", Goal::AtMost(100.0))
        .compared_with(&Figure::new("without a change").with_times(&unchanged));
    Ok(vec![newcomer, verified])
}

/// Measures the ledger of a year without transactions. The validator then makes blocks as fast as it
/// can, until its engine has deleted the first ones.
fn idle_year(env: &BenchEnv) -> anyhow::Result<Figure> {
    let blocks = env.full_or_quick(IDLE_BLOCKS, 10_000);
    let old = OldNetwork::start(env, [blocks, 0, 1, 12])?;
    let node = old.network.home();
    let chain_bytes = size_of(&node.data.join("chain"))?;
    let last = blocks + env.full_or_quick(ENGINE_BLOCKS, 500);
    process::until("the blocks of the engine", LIMIT, || {
        Ok((node.query(env, &["ledger", "head"])?["height"].as_u64() >= Some(last)).then_some(()))
    })?;
    Ok(Figure::new(format!("disk of an idle validator after a year of {blocks} blocks"))
        .with("ledger", chain_bytes as f64, Unit::Bytes)
        .with("engine", size_of(&node.data.join("consensus"))? as f64, Unit::Bytes)
        .compared_with(&Figure::new("all blocks").with("ledger", old.size_bytes, Unit::Bytes)))
}

/// Runs one trivial task, and returns the directory with its receipt.
fn run_job(env: &BenchEnv, node: &Node) -> anyhow::Result<PathBuf> {
    let (dir, out) = (env.new_dir("job")?, env.unused_path("out"));
    let program = trivial::write_program(&dir)?;
    trivial::write_inputs(&dir, 0..1)?;
    let mut run = node.polity(&["run", "--verify", "single", "--arg", "{}"]);
    run.arg(program).arg("--each").arg(dir.join("*.bin")).arg("-o").arg(&out);
    process::run(&env.scratch, &mut run, LIMIT)?;
    Ok(out)
}

/// All bytes that processes of this machine have sent each other over loopback, with their headers.
fn loopback_bytes() -> anyhow::Result<f64> {
    let path = "/sys/class/net/lo/statistics/rx_bytes";
    Ok(fs::read_to_string(path).context(path)?.trim().parse()?)
}
