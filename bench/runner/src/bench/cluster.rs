//! The bench `cluster`: the time of a replicated decision, and the interruption after the death of a
//! leader, with three machines of one owner.

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    local_network::{LocalNetwork, Node},
    process::until,
    sample::Sample,
};
use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use std::{
    fs,
    io::{self, ErrorKind, Read as _, Write as _},
    net::TcpStream,
    path::Path,
    time::{Duration, Instant},
};
use xtask_lib::steps::Steps;

/// How long the cluster may take to form, or a node to catch up.
const LIMIT: Duration = Duration::from_secs(900);
/// How long the answer to one request may take.
const MAX_ANSWER: Duration = Duration::from_secs(30);

/// Measures a cluster of three machines.
pub(crate) fn run(env: &BenchEnv, _steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let mut cluster = OwnerCluster::start(env, 2, 3)?;
    let mut figures = vec![cluster.measure_decisions()?];
    figures.extend(cluster.measure_leader_failures()?);
    Ok(figures)
}

/// The machines of one owner, and one node of each other owner. The first node is the only
/// validator.
pub(crate) struct OwnerCluster<'a> {
    env: &'a BenchEnv,
    _others: LocalNetwork,
    pub(crate) machines: Vec<Node>,
}

impl<'a> OwnerCluster<'a> {
    /// Starts a polity with `owners` owners, the last of which has `count` machines. Waits until
    /// all of these are voters of the cluster.
    pub(crate) fn start(env: &'a BenchEnv, owners: usize, count: usize) -> anyhow::Result<Self> {
        let mut network = LocalNetwork::start(env, owners, 1)?;
        let others = (1..count).map(|_| network.start_machine(env));
        let others = others.collect::<anyhow::Result<Vec<_>>>()?;
        let mut machines = vec![network.nodes.pop().context("the network has no nodes")?];
        machines.extend(others);
        let machines = Self { env, _others: network, machines };
        machines.wait_for_voters(count)?;
        Ok(machines)
    }

    pub(crate) fn status(&self, n: usize) -> anyhow::Result<Value> {
        self.machines[n].query(self.env, &["cluster", "status"])
    }

    /// Waits until every machine reports this number of voters, and no change of the membership.
    pub(crate) fn wait_for_voters(&self, count: usize) -> anyhow::Result<()> {
        for n in 0..self.machines.len() {
            until("voters", LIMIT, || {
                let status = self.status(n)?;
                let members = status["members"].as_array().context("members")?;
                let votes = members.iter().filter(|member| member["votes"] == true).count();
                Ok((votes == count && status["at_rest"] == true).then_some(()))
            })?;
        }
        Ok(())
    }

    /// The index of the leader, and its public key.
    pub(crate) fn leader(&self) -> anyhow::Result<(usize, String)> {
        until("a leader", LIMIT, || {
            for n in 0..self.machines.len() {
                let status = self.status(n)?;
                if status["leader"].is_string() && status["leader"] == status["node"] {
                    let key = status["node"].as_str().context("a key")?.to_string();
                    return Ok(Some((n, key)));
                }
            }
            Ok(None)
        })
    }

    /// Measures small decisions, one after the other. Each is durable on two of three machines.
    fn measure_decisions(&self) -> anyhow::Result<Figure> {
        let (leader, key) = self.leader()?;
        let address = api_address(&self.machines[leader].data)?;
        let times = self.env.full_or_quick(1_000, 100);
        let mut took = Vec::new();
        for number in 0..times {
            let change = match number % 2 {
                0 => json!({ "cordon": { "node": key, "reason": "a bench" } }),
                _ => json!({ "uncordon": { "node": key } }),
            };
            let start = Instant::now();
            ensure!(change_cluster(&address, &change)?, "the leader refused a change");
            took.push(start.elapsed());
        }
        let title = "one decision, including its HTTP request";
        let sample = Sample::of_times(&took)?;
        let figure =
            Figure::new(title).with_times(&sample).with("p99", sample.percentile(99), Unit::Ms);
        Ok(figure.goal("p99", Goal::AtMost(10.0)))
    }

    /// Starts a killed machine again, and waits until it has applied the whole log.
    pub(crate) fn start_again(&mut self, dead: usize) -> anyhow::Result<()> {
        self.machines[dead].start_again()?;
        let other = (dead + 1) % self.machines.len();
        let goal = self.status(other)?["committed"].as_u64().context("committed")?;
        until("a node to be current", LIMIT, || {
            // The command fails until the API of the node is open.
            let Ok(status) = self.status(dead) else { return Ok(None) };
            let applied = status["applied"].as_u64().unwrap_or(0);
            Ok((applied >= goal && status["leader"].is_string()).then_some(()))
        })
    }

    /// Kills the leader several times. Measures the time until another machine decides, and the
    /// time that the killed one needs after its start until it has applied the whole log.
    fn measure_leader_failures(&mut self) -> anyhow::Result<Vec<Figure>> {
        let (mut decided, mut current) = (Vec::new(), Vec::new());
        for _ in 0..self.env.full_or_quick(10, 2) {
            let (dead, key) = self.leader()?;
            let other = api_address(&self.machines[(dead + 1) % 3].data)?;
            let start = Instant::now();
            self.machines[dead].kill()?;
            let change = json!({ "uncordon": { "node": key } });
            until("a decision", MAX_ANSWER, || Ok(change_cluster(&other, &change)?.then_some(())))?;
            decided.push(start.elapsed());

            let start = Instant::now();
            self.start_again(dead)?;
            current.push(start.elapsed());
        }
        let figure = |title: &str, took: &[Duration], goal| -> anyhow::Result<Figure> {
            Ok(Figure::new(title)
                .with_times(&Sample::of_times(took)?)
                .goal("p95", Goal::AtMost(goal)))
        };
        Ok(vec![
            figure("from killing the leader to the next decision", &decided, 1_000.0)?,
            figure("from restarting that node until it has caught up", &current, 5_000.0)?,
        ])
    }
}

/// The address and the token of a node's API, from the node's data directory.
pub(crate) fn api_address(data: &Path) -> anyhow::Result<(String, String)> {
    let read = |name: &str| {
        let path = data.join(name);
        fs::read_to_string(&path).with_context(|| path.display().to_string())
    };
    let api: Value = serde_json::from_str(&read("api.json")?)?;
    let addr = api["addr"].as_str().context("api.json: no addr")?;
    Ok((addr.to_string(), read("api.token")?.trim().to_string()))
}

/// Asks a node to change the cluster. Returns whether it did; `false` also if it cannot be reached.
fn change_cluster(api: &(String, String), change: &Value) -> anyhow::Result<bool> {
    match send(api, "POST /v1/cluster", &change.to_string()) {
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => Ok(false),
        answer => Ok(answer?.starts_with("HTTP/1.1 200")),
    }
}

/// Sends one request to a node's API, and returns the whole answer.
pub(super) fn send((addr, token): &(String, String), line: &str, body: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect(addr)?;
    stream.set_read_timeout(Some(MAX_ANSWER))?;
    let request = format!(
        "{line} HTTP/1.1\r\nhost: {addr}\r\nauthorization: Bearer {token}\r\n\
         content-type: application/json\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes())?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(answer)
}
