//! A thousand simulated edge devices at one node: the time from `polity run` to the last record.

use super::LIMIT;
use crate::bench::{
    baselines::interpreter_with,
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    idle::memory_bytes,
    local_network::{LocalNetwork, Node},
    process::{self, BackgroundProcess, tail, until},
    sample::Sample,
};
use anyhow::{Context as _, ensure};
use serde_json::Value;
use std::{
    fs,
    net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream},
    path::Path,
    time::Duration,
};
use xtask_lib::steps::Steps;

const DEVICES: usize = 1_000;
const VALIDATORS: usize = 4;
const GOAL_MS: f64 = 10_000.0;
const PACKAGES: &str = "cbor2==6.3.0 cryptography==51.0.1";
const SIMULATOR: &str = include_str!("edge_simulator.py");
/// The usual limit of open files is about as large as the number of devices.
const BROKER: &str = r#"ulimit -n "$(ulimit -Hn)"; PATH="$PATH:/usr/sbin" exec mosquitto -p "$0""#;

pub(super) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let (dir, python) = (env.new_dir("edge")?, interpreter_with(env, steps, PACKAGES)?);
    let (broker, _broker) = start_broker(steps, &dir)?;
    let (homes, genesis) = LocalNetwork::found(env, VALIDATORS, VALIDATORS)?;
    fs::write(homes[0].join("config.toml"), format!("[fleet.mqtt]\nurl = 'mqtt://{broker}'\n"))?;
    let network = LocalNetwork::start_founded(env, &homes, genesis)?;
    let node = network.home();
    let memory_before = memory_bytes(&node.proc_file("status")?, "VmRSS")?;

    let status = node.query(env, &["node", "describe"])?;
    let text = |field: &str| status[field].as_str().with_context(|| format!("no field {field}"));
    let (keys_file, log) = (dir.join("keys"), dir.join("simulator.log"));
    let mut command = steps.command(python);
    command.args(["-c", SIMULATOR, &broker.port().to_string(), text("node")?, text("network")?]);
    let mut simulator =
        BackgroundProcess::start(command.arg(DEVICES.to_string()).arg(&keys_file), &log)?;
    let mut check_simulator = || {
        let ended = simulator.exit_status()?;
        ensure!(ended.is_none(), "the simulator ended:\n{}", tail(&fs::read_to_string(&log)?));
        Ok(())
    };
    let keys = until("the devices to connect", LIMIT, || {
        check_simulator().map(|()| fs::read_to_string(&keys_file).ok())
    })?;
    let mut add = node.polity(&["edge", "add", "--label", "site=bench"]);
    process::run(&env.scratch, add.args(keys.lines()), LIMIT)?;

    let mut times = Vec::new();
    for round in 0..env.full_or_quick(5, 2) {
        let took = run_command(env, node, &dir, round);
        check_simulator()?;
        times.push(took?.as_secs_f64() * 1e3);
    }
    let slowest = times.iter().copied().fold(0.0, f64::max);
    Ok(vec![
        Figure::new("1,000 simulated MQTT devices at one node, order to last record")
            .with("p50", Sample::new(times)?.median(), Unit::Ms)
            .with("slowest", slowest, Unit::Ms)
            .goal("slowest", Goal::AtMost(GOAL_MS))
            .note(format!("{VALIDATORS} validators; the devices run no script")),
        Figure::new("resident memory of that node")
            .with("before", memory_before, Unit::Memory)
            .with("peak", memory_bytes(&node.proc_file("status")?, "VmHWM")?, Unit::Memory),
    ])
}

fn start_broker(steps: &Steps, dir: &Path) -> anyhow::Result<(SocketAddr, BackgroundProcess)> {
    let address = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?;
    let (mut command, log) = (steps.command("sh"), dir.join("broker.log"));
    command.args(["-c", BROKER, &address.port().to_string()]);
    let mut broker = BackgroundProcess::start(&mut command, &log)?;
    until("the broker to listen", LIMIT, || {
        let is_running = broker.exit_status()?.is_none();
        ensure!(is_running, "install mosquitto:\n{}", tail(&fs::read_to_string(&log)?));
        Ok(TcpStream::connect(address).ok())
    })?;
    Ok((address, broker))
}

/// Gives all devices a new script, and checks that each has answered.
fn run_command(env: &BenchEnv, node: &Node, dir: &Path, round: u64) -> anyhow::Result<Duration> {
    fs::write(dir.join("check.py"), format!("print({round})\n"))?;
    let mut run = node.polity(&["run", "check.py", "--all-nodes", "--label", "site=bench"]);
    run.arg("--json").arg("--output").arg(env.unused_path("results")).current_dir(dir);
    let output = process::run(&env.scratch, &mut run, LIMIT)?;
    let result: Value = serde_json::from_str(&output.stdout)?;
    let devices = result["devices"].as_array().context("the result lists no devices")?;
    let has_answered = |it: &&Value| it["line"].as_str().is_some_and(|line| line.contains("nonce"));
    let answers = devices.iter().filter(has_answered).count();
    ensure!(answers == DEVICES, "{answers} of {DEVICES} devices have answered");
    Ok(output.took)
}
