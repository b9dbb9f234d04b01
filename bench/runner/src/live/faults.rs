//! Injects faults into running nodes: kills a process, stops it for a while, or restarts it. Only
//! one node fails at a time, which four validators must tolerate.

use crate::bench::{bench_env::BenchEnv, local_network::Node, process::until};
use anyhow::{Context as _, ensure};
use fastrand::Rng;
use std::{
    collections::BTreeMap,
    ops::Range,
    process::Command,
    sync::{Mutex, PoisonError},
    thread,
    time::{Duration, Instant},
};

/// Time between two faults.
const PAUSE_MS: Range<u64> = 10_000..30_000;
/// Duration of a fault.
const DURATION_MS: Range<u64> = 1_000..15_000;
/// How long a node may take to answer after a fault.
const MAX_RECOVERY: Duration = Duration::from_secs(120);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    /// The process is killed, and started again.
    Killed,
    /// The process is suspended with SIGSTOP, and continues.
    Stopped,
    /// The process is shut down in an orderly way, and started again.
    Restarted,
}

const FAULTS: [Fault; 3] = [Fault::Killed, Fault::Stopped, Fault::Restarted];

/// The faults so far.
#[derive(Default)]
pub(super) struct FaultStatistics {
    pub(super) counts: BTreeMap<Fault, u64>,
    /// The longest time that a node took to answer after a fault.
    pub(super) longest_recovery: Duration,
}

/// Injects random faults until `end`, or until a node does not answer after a fault.
pub(super) fn inject(
    nodes: &Mutex<Vec<Node>>,
    env: &BenchEnv,
    mut random: Rng,
    end: Instant,
    statistics: &mut FaultStatistics,
) -> anyhow::Result<()> {
    loop {
        let pause = Duration::from_millis(random.u64(PAUSE_MS));
        if Instant::now() + pause >= end {
            thread::sleep(end.saturating_duration_since(Instant::now()));
            return Ok(());
        }
        thread::sleep(pause);
        let fault = FAULTS[random.usize(..FAULTS.len())];
        let count = nodes.lock().unwrap_or_else(PoisonError::into_inner).len();
        let index = random.usize(..count);
        let duration = Duration::from_millis(random.u64(DURATION_MS));
        eprintln!(
            "{:>8.1} s left: node {index} is {fault:?} for {:.1} s",
            (end - Instant::now()).as_secs_f64(),
            duration.as_secs_f64()
        );
        let with_node = |action: &dyn Fn(&mut Node) -> anyhow::Result<()>| {
            action(&mut nodes.lock().unwrap_or_else(PoisonError::into_inner)[index])
        };
        match fault {
            Fault::Killed => with_node(&Node::kill)?,
            Fault::Restarted => with_node(&Node::shut_down)?,
            Fault::Stopped => with_node(&|node| signal(node, "-STOP"))?,
        }
        thread::sleep(duration);
        match fault {
            Fault::Killed | Fault::Restarted => with_node(&Node::start_again)?,
            Fault::Stopped => with_node(&|node| signal(node, "-CONT"))?,
        }
        let fault_end = Instant::now();
        until("a node to answer again", MAX_RECOVERY, || {
            let mut nodes = nodes.lock().unwrap_or_else(PoisonError::into_inner);
            nodes[index].check_running()?;
            // The command fails until the API of the node is open.
            Ok(nodes[index].query(env, &["node", "describe"]).is_ok().then_some(()))
        })?;
        statistics.longest_recovery = statistics.longest_recovery.max(fault_end.elapsed());
        *statistics.counts.entry(fault).or_default() += 1;
    }
}

fn signal(node: &Node, name: &str) -> anyhow::Result<()> {
    let status = Command::new("sh").arg("-c").arg(format!("kill {name} {}", node.pid())).status();
    ensure!(status.context("kill")?.success(), "kill {name} {} failed", node.pid());
    Ok(())
}
