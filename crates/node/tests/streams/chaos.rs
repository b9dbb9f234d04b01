//! A flow from a broker to PostgreSQL, on a cluster whose machines are killed and cut off.
//!
//! `POLITY_CHAOS_SECONDS=3600` lets it run for an hour.

use super::{mosquitto::Mosquitto, postgres::Postgres};
use crate::{
    cluster::test_cluster::{Location, TestCluster},
    test_network::{POLITY, namespace::Namespace, until},
};
use serde_json::Value;
use std::{
    env, fs,
    io::Write,
    path::Path,
    process::Stdio,
    time::{Duration, Instant},
};

/// Lines that the broker and a client each get between two faults.
const LINES: u64 = 200;
/// The ports of the second and the third machine, in the test's own network.
const PORTS: [u16; 2] = [4871, 4872];

/// The broker delivers at least once, so `dedup` follows it. Lines of clients need no such help. The
/// state of `count` shows a step that counted twice or not at all.
fn flow_file(broker: &Mosquitto, database: &Postgres) -> String {
    let (socket, port) = (database.path().display(), database.port());
    format!(
        "order = '1m'
        source.broker.from = '{}'
        source.client.from = 'http'
        stage.once = {{ run = 'dedup', in = 'broker', key = 'id', shards = 2, with = {{ last = 20000 }}, verify = '2of2' }}
        stage.count = {{ run = 'aggregate', in = 'client', verify = '2of2', with = {{ compute = ['count', 'last(id)'] }} }}
        sink.messages = {{ in = 'once', to = 'postgres://postgres@/postgres?host={socket}&port={port}' }}
        sink.counts = {{ in = 'count', to = 'postgres://postgres@/postgres?host={socket}&port={port}' }}",
        broker.url("readings")
    )
}

struct Chaos {
    cluster: TestCluster,
    broker: Mosquitto,
    database: Postgres,
    network: Namespace,
    sent: u64,
}

impl Chaos {
    fn start(dir: &Path) -> Self {
        let network = Namespace::network();
        let at = |port: u16| Location {
            prefix: network.prefix().clone(),
            address: format!("/ip4/127.0.0.1/udp/{port}/quic-v1"),
        };
        let mut cluster = TestCluster::at(dir, ("127.0.0.1", [at(0), at(PORTS[0]), at(PORTS[1])]));
        let broker = Mosquitto::start_durable_in(&network.prefix().command("env"));
        // Every machine reaches the database by its socket file, also one that is cut off.
        let database = Postgres::start();
        fs::write(dir.join("test.toml"), flow_file(&broker, &database)).unwrap();
        cluster.node(0).polity(&["stream", "run", "test.toml", "--detach"]).ok();
        broker.await_subscription("readings");
        Self { cluster, broker, database, network, sent: 0 }
    }

    fn next_lines(&self) -> String {
        (self.sent..self.sent + LINES).map(|id| format!("{{\"id\":{id}}}\n")).collect()
    }

    /// Sends further lines both ways. The client talks to this machine.
    fn send(&mut self, machine: usize) {
        let lines = self.next_lines();
        self.broker.publish("readings", &lines);
        fs::write(self.cluster.dir.join("lines"), lines).unwrap();
        self.cluster
            .node(machine)
            .polity(&["stream", "send", "test", "--source", "client", "lines"])
            .ok();
        self.sent += LINES;
    }

    fn rows(&self, table: &str) -> u64 {
        // The table does not exist before the first line.
        let count = self.database.try_query(&format!("SELECT count(*) FROM {table}"));
        count.map_or(0, |count| count.parse().unwrap())
    }

    fn await_rows(&self, fault: &str) {
        until(&format!("{} rows after {fault}", self.sent), || {
            let rows = ["messages", "counts"].map(|table| self.rows(table));
            assert!(rows.iter().all(|rows| *rows <= self.sent), "{rows:?} of {}", self.sent);
            (rows == [self.sent; 2]).then_some(())
        });
    }

    /// Kills a machine while lines are on their way, and lets the others go on without it.
    fn kill(&mut self, victim: usize) {
        let other = (victim + 1) % 3;
        self.send(other);
        let data = self.cluster.kill(victim);
        self.send(other);
        self.await_rows("a kill");
        self.cluster.start(victim, &data);
    }

    /// Cuts the leader off from the other nodes, but not from the broker and the database.
    fn partition(&mut self, leader: usize) {
        until("the transfer of the lead", || {
            let key = self.cluster.node(leader).status()?["node"].as_str()?.to_string();
            self.cluster.node(leader).polity(&["cluster", "transfer", &key]);
            (self.cluster.leader() == leader).then_some(())
        });
        self.send(0);
        let port = PORTS[leader - 1];
        let rules = format!("udp dport {port} drop; udp sport {port} drop;");
        let table = format!(
            "table ip cut {{ chain in {{ type filter hook input priority 0; {rules} }}; }}"
        );
        self.network.prefix().shell(&format!("nft '{table}'"));
        self.send(0);
        self.await_rows("a partition");
        self.network.prefix().shell("nft delete table ip cut");
        self.cluster.node(leader).ready(2);
    }

    /// Kills a command that sends lines.
    fn kill_client(&mut self) {
        let lines = self.next_lines();
        self.broker.publish("readings", &lines);
        let mut command = self.network.prefix().command(POLITY);
        command.args(["stream", "send", "test", "--source", "client", "--data"]);
        command.arg(&self.cluster.node(0).data).stdin(Stdio::piped());
        let mut client = command.spawn().unwrap();
        // The line that the kill cuts in the middle never arrives.
        write!(client.stdin.as_mut().unwrap(), "{lines}{{\"id\":").unwrap();
        self.sent += LINES;
        self.await_rows("the lines of a client");
        client.kill().unwrap();
        client.wait().unwrap();
    }

    fn kill_servers(&mut self) {
        self.send(0);
        self.broker.kill();
        self.database.restart();
        self.broker.restart();
        // A broker that is killed can lose what it has just acknowledged, so its senders repeat that.
        self.sent -= LINES;
        self.broker.publish("readings", &self.next_lines());
        self.sent += LINES;
        self.await_rows("the kill of broker and database");
    }

    fn check_rows(&self) {
        let column = |sql: &str| -> Vec<Value> {
            self.database.query(sql).lines().map(|row| serde_json::from_str(row).unwrap()).collect()
        };
        let messages = column("SELECT data FROM messages ORDER BY (data::json->>'id')::bigint");
        assert!(messages.iter().map(|row| row["id"].as_u64().unwrap()).eq(0..self.sent));
        let counts = column("SELECT data FROM counts ORDER BY line");
        assert_eq!(counts.len() as u64, self.sent);
        for (id, row) in (0u64..).zip(counts) {
            assert_eq!((&row["count"], &row["last_id"]), (&(id + 1).into(), &id.into()));
        }
    }
}

#[test]
fn postgres_has_every_input_once_whatever_is_killed_or_cut_off() {
    let seconds = env::var("POLITY_CHAOS_SECONDS").map_or(120, |text| text.parse().unwrap());
    let dir = tempfile::tempdir().unwrap();
    let mut chaos = Chaos::start(dir.path());
    let end = Instant::now() + Duration::from_secs(seconds);
    // A validator listens for a minute before it votes for the rules that have standing orders. The
    // sources lose nothing meanwhile.
    chaos.send(0);
    chaos.await_rows("the start");
    for round in 0.. {
        let leader = chaos.cluster.leader();
        chaos.kill(leader);
        let worker = (chaos.cluster.leader() + 1) % 3;
        chaos.kill(worker);
        chaos.partition(1 + round % 2);
        chaos.kill_client();
        chaos.kill_servers();
        // Each of the two machines with a known port is cut off at least once.
        if round >= 1 && Instant::now() >= end {
            println!("{} rounds of five faults, {} lines each way", round + 1, chaos.sent);
            break;
        }
    }
    chaos.check_rows();
}
